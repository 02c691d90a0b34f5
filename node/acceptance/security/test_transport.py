"""Encryption between clients and a node."""

import pytest


@pytest.mark.profile("https")
def test_an_https_site_sends_hsts(server):
    """With an HTTPS `auth.public_url`, pages and errors tell browsers to use only HTTPS."""
    for path in ("/sign-in", "/v1/me", "/no/such/page"):
        assert server.call("GET", path).headers["strict-transport-security"] == "max-age=31536000", path


def test_a_plain_site_sends_no_hsts(server):
    """A site without HTTPS does not ask for it."""
    assert "strict-transport-security" not in server.call("GET", "/sign-in").require().headers
