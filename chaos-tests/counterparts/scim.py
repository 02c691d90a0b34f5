#!/usr/bin/env python3
"""Checks SCIM 2.0 users and groups with the scim2-tester conformance suite, and with the requests of Okta and Entra ID.

    cargo xtask suite api scim

Exits with code 1 if a check fails for a reason that is not listed in `KNOWN`.
"""

import argparse
import re
import secrets
import sys
import tempfile
from pathlib import Path

from httpx2 import Client
from node import ROOT, Node
from scim2_client.engines.httpx2 import SyncSCIMClient
from scim2_tester import Status, check_server

# Patterns of accepted deviations.
KNOWN = [
    # A user is always active or inactive, so `active` is still present after it is removed.
    r"did not remove attribute 'active'",
    # The address comes back unchanged, but the tester does not expect the read-only sub-attributes that the server sets.
    r"Patched value: \[Emails\((value='[^']+'), type=None, primary=None\)\]\nReturned value: \[Emails\(\1, type='work', primary=True\)\]",
]


def check_provider_requests(http):
    """Changes a group in the forms that Okta and Entra ID use. Raises `AssertionError` on a wrong response."""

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


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder, Node(given.kaiwa, folder).running() as node:
        tenant, key = node.with_the_demo(), secrets.token_hex(32)
        login = {"issuer": "https://login.example", "client_id": "kaiwa", "scim_token": key}
        node.ask("PUT", f"/v1/admin/tenants/{tenant}/login", login)
        base = f"http://127.0.0.1:{node.api}/scim/v2/{tenant}"
        http = Client(base_url=base, headers={"Authorization": f"Bearer {key}"})
        check_provider_requests(http)
        directory = SyncSCIMClient(http)
        directory.discover()
        results = check_server(directory, raise_exceptions=False)
    wrong = [result for result in results if result.status not in (Status.SUCCESS, Status.SKIPPED)]
    wrong = [result for result in wrong if not any(re.search(known, result.reason or "") for known in KNOWN)]
    for result in wrong:
        print(f"{result.title}: {result.reason}")
    print(f"{len(results)} checks, {len(wrong)} failed")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
