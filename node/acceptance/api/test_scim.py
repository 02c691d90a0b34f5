"""Checks SCIM 2.0 users and groups with scim2-tester, and with the requests of Okta and Entra ID."""

import re
import secrets

import pytest
from httpx2 import Client
from scim2_client.engines.httpx2 import SyncSCIMClient
from scim2_tester import Status, check_server

from harness import Node, note

# Patterns of accepted deviations.
KNOWN = [
    # A user is always active or inactive, so `active` is still present after it is removed.
    r"did not remove attribute 'active'",
    # The address is unchanged, but the tester does not expect the read-only sub-attributes that the server sets.
    r"Patched value: \[Emails\((value='[^']+'), type=None, primary=None\)\]\n"
    r"Returned value: \[Emails\(\1, type='work', primary=True\)\]",
]


@pytest.fixture(scope="module")
def http(module_sandbox):
    """An HTTP client of a tenant's SCIM endpoint."""
    node = Node(module_sandbox).start().init()
    tenant, key = node.load_sample_tenant(), secrets.token_hex(32)
    login = {"issuer": "https://login.example", "client_id": "kaiwa", "scim_token": key}
    node.ask("PUT", f"/v1/admin/tenants/{tenant}/login", login)
    with Client(base_url=f"{node.api_url}/scim/v2/{tenant}", headers={"Authorization": f"Bearer {key}"}) as client:
        yield client


def test_group_changes_of_okta_and_entra_id(http):
    def send(method, path, body=None, **params):
        response = http.request(method, path, json=body, params=params)
        assert response.is_success, f"{method} {path}: {response.text}"
        return response.json() if response.content else None

    ann, ben = (send("POST", "/Users", {"userName": f"{name}@example.org"})["id"] for name in ("Ann", "Ben"))
    assert send("GET", "/Users", filter='userName eq "ann@EXAMPLE.org"')["Resources"][0]["id"] == ann
    group = send("POST", "/Groups", {"displayName": "Billing EU", "externalId": "g-1", "members": []})["id"]
    for operation, expected in [
        ({"op": "Add", "path": "members", "value": [{"$ref": None, "value": ann}, {"value": ben}]}, {ann, ben}),
        ({"op": "Remove", "path": "members", "value": [{"$ref": None, "value": ann}]}, {ben}),
        ({"op": "remove", "path": f'members[value eq "{ben}"]'}, set()),
        ({"op": "replace", "path": "members", "value": [{"value": ann, "display": "Ann"}]}, {ann}),
        ({"op": "replace", "value": {"id": group, "displayName": "Finance"}}, {ann}),
    ]:
        members = send("PATCH", f"/Groups/{group}", {"Operations": [operation]}).get("members", [])
        assert {member["value"] for member in members} == expected, operation
    for query in ('displayName eq "finance"', 'externalId eq "g-1"'):
        [found] = send("GET", "/Groups", filter=query, excludedAttributes="members")["Resources"]
        assert found["id"] == group and "members" not in found, found
    assert send("GET", f"/Users/{ann}")["groups"] == [{"value": group, "display": "Finance"}]
    send("DELETE", f"/Groups/{group}")
    assert "groups" not in send("GET", f"/Users/{ann}")


def test_conformance(http):
    directory = SyncSCIMClient(http)
    directory.discover()
    results = check_server(directory, raise_exceptions=False)
    note(f"{len(results)} checks")
    failures = [
        f"{result.title}: {result.reason}"
        for result in results
        if result.status not in (Status.SUCCESS, Status.SKIPPED)
        and not any(re.search(known, result.reason or "") for known in KNOWN)
    ]
    assert results and not failures, "\n".join(failures)
