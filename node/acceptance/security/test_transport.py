"""Encryption between clients and a node."""

import ssl

import pytest

from harness import CommandError, Node, request, responds, run, until


@pytest.mark.profile("https")
def test_an_https_site_sends_hsts(server):
    """With an HTTPS `auth.public_url`, pages and errors tell browsers to use only HTTPS."""
    for path in ("/sign-in", "/v1/me", "/no/such/page"):
        assert request("GET", server.node.api_url + path).headers["strict-transport-security"] == "max-age=31536000", (
            path
        )


def test_responses_are_not_cached_or_sniffed_unless_their_route_allows_it(server):
    """A route that sets no headers gets the safe ones, and the widget's script stays cacheable."""
    headers = server.call("GET", "/openapi.json").require().headers
    assert (headers["cache-control"], headers["x-content-type-options"]) == ("no-store", "nosniff")
    assert "no-store" not in server.call("GET", "/widget.js").require().headers["cache-control"]


def admin_tls(sandbox):
    """Returns the file of a private authority, and the settings for HTTPS on the admin port."""
    authority, certificate, key = (sandbox.folder / name for name in ("ca.pem", "node.pem", "node.key"))
    create = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes"]
    run(*create, "-subj", "/CN=authority", "-out", authority, "-keyout", sandbox.folder / "ca.key")
    run(
        *create,
        *("-subj", "/CN=node", "-out", certificate, "-keyout", key),
        *("-CA", authority, "-CAkey", sandbox.folder / "ca.key"),
        *("-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"),
    )
    return authority, f'[node]\nadmin_tls = true\napi_tls_cert_file = "{certificate}"\napi_tls_key_file = "{key}"'


def test_a_plain_site_sends_no_hsts(server):
    """A site without HTTPS does not ask for it."""
    assert "strict-transport-security" not in server.call("GET", "/sign-in").require().headers


def test_the_admin_port_serves_https(sandbox):
    """The command line reaches the admin port only over HTTPS, and only if it trusts the private authority."""
    authority, config = admin_tls(sandbox)
    node = Node(sandbox, config=config).start(wait=False)
    url = node.admin_url.replace("http:", "https:")
    trust = ssl.create_default_context(cafile=authority)
    until("the admin port serves HTTPS", lambda: responds(f"{url}/livez", tls=trust), 120)
    node.run("cluster", "init", node.peer, KAIWA_ADMIN_URL=url, KAIWA_ADMIN_CA=str(authority))
    with pytest.raises(CommandError):
        node.run("cluster", "status", KAIWA_ADMIN_URL=url)
    assert not responds(f"{node.admin_url}/livez")


def test_a_witness_serves_https(sandbox):
    """A witness serves its metrics only over HTTPS."""
    authority, config = admin_tls(sandbox)
    witness = Node(sandbox, config=config, subcommand="witness").start(wait=False)
    url, trust = witness.admin_url.replace("http:", "https:"), ssl.create_default_context(cafile=authority)
    until("the admin port serves HTTPS", lambda: responds(f"{url}/metrics", tls=trust), 120)
    assert not responds(f"{witness.admin_url}/metrics")
