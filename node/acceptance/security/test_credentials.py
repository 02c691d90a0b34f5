"""Where secrets and keys can end up, and what API keys allow."""

import re
import stat

from harness import require, wait_for, within
from security.server import SHOP_SECRET, WEBHOOK_SECRET, Tenant, found_in, shop, webhook


def test_unencrypted_backup_warns(server):
    """Creating a backup without `KAIWA_BACKUP_KEY` prints a warning, and the backup has no readable signing key."""
    tenant, backup = Tenant(server), server.folder / "unencrypted"
    created = server.cli("backup", "create", backup)
    require(not created.returncode, created.stdout)
    assert re.search("encrypt|BACKUP_KEY", created.stdout.replace(str(backup), "")), f"no warning: {created.stdout}"
    assert not found_in(backup, tenant.secret), "the tenant's token key is readable"


def test_encrypted_backup_is_unreadable(server):
    """An encrypted backup shows neither keys nor names, and another key does not open it."""
    tenant, backup = Tenant(server), server.folder / "encrypted"
    for command in ("create", "verify"):
        result = server.cli("backup", command, backup, KAIWA_BACKUP_KEY="b" * 40)
        require(not result.returncode, result.stdout)
    assert not (found := found_in(backup, tenant.secret, tenant.mailbox)), found
    assert server.cli("backup", "verify", backup, KAIWA_BACKUP_KEY="c" * 40).returncode, "another key opens it"


def test_first_run_keeps_the_admin_key_private(sandbox):
    """`kaiwa start` makes the file with the admin key readable only by its own user."""
    ports = dict(zip(("CLUSTER", "API", "ADMIN"), sandbox.free_ports(3), strict=True))
    sandbox.environment |= {f"KAIWA_NODE__{name}_LISTEN": f"127.0.0.1:{port}" for name, port in ports.items()}
    data = sandbox.folder / "first-run"
    process = sandbox.spawn("first-run", sandbox.kaiwa, "start", "--data", data, umask=0o022)
    wait_for(f"http://127.0.0.1:{ports['ADMIN']}/readyz", 60, process)
    directory, file = (stat.S_IMODE(path.stat().st_mode) for path in (data, data / "node.toml"))
    assert not (directory & 0o011 and file & 0o044), f"the directory has mode {directory:o}, and node.toml {file:o}"


def test_secrets_are_never_shown(server):
    """Secrets and keys appear in no resource, version, export, event, audit record, metric, log line or data file."""
    sso = {"client_secret": "client-secret-value", "scim_token": "scim-token-value-0123456789abcdefghijklm"}
    tenant = Tenant(server, webhook("$WEB/reject/secrets") + shop()).with_sso(**sso)
    api_key = tenant.api_key("reports:read")
    tenant.get(tenant.start(tenant.visitor(), email="a@example.org"), "/integration?name=shop").require()
    paths = ["/login", "/keys", "/api-keys", "/policy", "/webhooks/hook/deliveries"]
    paths += [f"/resources/secret{path}" for path in ("", "/shop", "/shop/versions")]
    shown = {path: tenant.admin("GET", path).require().text for path in paths} | tenant.listings()
    shown |= {
        kind: server.call("GET", f"/v1/resources/{kind}", tenant.sue).text
        for kind in ("secret", "integration", "webhook", "channel")
    }
    shown |= {
        "export": server.node.run("tenant", "export", tenant.name),
        "metrics": server.call_admin("GET", "/metrics").text,
        "log": server.log(),
    }
    values = [SHOP_SECRET, WEBHOOK_SECRET, *sso.values(), tenant.secret, api_key, server.key]
    assert not (found := [name for name, text in shown.items() if any(value in text for value in values)]), found
    assert not (found := found_in(server.data, *values)), f"readable on disk: {found}"


def test_expressions_cannot_print_secrets(server):
    """An integration's cards cannot show a secret, neither directly nor in an error message."""
    for cards in ("[{'title': secrets.token}]", "[{'title': string(int(secrets.token))}]"):
        tenant = Tenant(server, shop(cards=cards), may_fail=True)
        shown = tenant.load_output
        if tenant.is_loaded:
            shown += tenant.get(tenant.start(tenant.visitor(), email="a@example.org"), "/integration?name=shop").text
        assert SHOP_SECRET not in shown + server.log(), f"{cards} prints the secret"


def test_api_keys_are_limited_and_revocable(server):
    """An API key does only what its scopes allow, cannot create a stronger key, and stops working once revoked."""
    tenant = Tenant(server)
    chat = tenant.start(tenant.customer("hana"), "my private matter")
    reader = tenant.api_key("conversations:read", "security:write")
    assert "private matter" in tenant.transcript(chat, reader), "the key cannot read"
    assert tenant.say(chat, reader, "Hello").status == 403, "the key can write"
    stronger = server.call(
        "POST", f"{tenant.path}/api-keys", reader, {"name": "stronger", "scopes": ["conversations:write"]}
    )
    assert stronger.status == 403, stronger
    (key_id,) = set(re.findall(r'"id":"(\w+)"', tenant.admin("GET", "/api-keys").require().text))
    with server.connect(reader) as connection:
        tenant.admin("DELETE", f"/api-keys/{key_id}").require()
        assert tenant.get(chat, token=reader).status == 401, "the revoked key still works"
        assert within(5, lambda: connection.closed), "the WebSocket is still open"
