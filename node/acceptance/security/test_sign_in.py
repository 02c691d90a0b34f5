"""Single sign-on, sessions and deactivation."""

from concurrent.futures import ThreadPoolExecutor

from harness import require, until, within
from security.server import AWAY, Tenant, agent

EVE = {"email": "eve@example.org", "email_verified": True}


def tenant_with_eve(server):
    """Returns a tenant that identifies agents by the default claim, `email`."""
    return Tenant(server, agent(EVE["email"], "general")).with_sso()


def test_strangers_cannot_end_staff_sessions(server):
    """Anonymous sign-in attempts that stall at a provider do not affect an agent's session, in any tenant."""
    tenant, other = Tenant(server).with_sso(agent_claim="name"), Tenant(server).with_sso()
    session, web = tenant.session("ann"), server.web
    for target in (other, tenant):
        cookies, parameters = target.begin_sign_in()
        callback = f"/v1/login/callback?code=stalled&state={parameters['state']}"
        web.stalled = 0
        web.release.clear()
        with ThreadPoolExecutor(40) as pool:
            try:
                attempts = [pool.submit(server.call, "GET", callback, headers=cookies) for _ in range(40)]
                until("an attempt reaches the provider", lambda: web.stalled)
                within(2, lambda: web.stalled + sum(attempt.done() for attempt in attempts) >= 40)
                renewal = session.renew()
            finally:
                web.release.set()
        assert renewal.ok, f"during the attempts: {renewal}"
        assert session.renew().ok, "the session has ended"


def test_signing_out_ends_the_session(server):
    """After signing out, the session's cookie, bearer tokens and WebSockets stop working. Other sessions continue."""
    tenant = Tenant(server).with_sso(agent_claim="name")
    session, elsewhere = tenant.session("ann"), tenant.session("ann")
    token = session.renew()["token"]
    server.call("POST", "/v1/me/sign-in", token, AWAY).require()
    with server.connect(token) as connection:
        session.call("POST", "/v1/logout", {}).require()
        assert session.renew().status == 401, "the cookie still gives a token"
        assert server.call("GET", "/v1/me", token).status == 401, "the token still works"
        assert within(5, lambda: connection.closed), "the WebSocket is still open"
    assert elsewhere.renew().ok, "her other session has ended"


def test_other_sites_cannot_use_the_session_cookie(server):
    """A request with the cookie changes nothing without the session's CSRF token, or from another origin."""
    tenant = Tenant(server).with_sso(agent_claim="name")
    session, other = tenant.session("ann"), tenant.session("bob")
    for headers in (
        session.cookie,
        other.headers | session.cookie,
        session.headers | {"Origin": "https://example.net"},
    ):
        for path in ("/v1/me/sign-in", "/v1/session/token", "/v1/logout"):
            assert server.call("POST", path, body={}, headers=headers).status == 403, (path, list(headers))
    session.renew().require()


def test_sign_in_requires_a_verified_email(server):
    """An ID token that does not state that the email address is verified signs nobody in."""
    tenant = tenant_with_eve(server)
    assert not tenant.sign_in(sub="someone else", email=EVE["email"]), "an unverified address claimed an unused account"
    require(tenant.sign_in(sub="eve", **EVE), "the rightful sign-in fails")
    assert not tenant.sign_in(sub="someone else", email=EVE["email"]), "an unverified address signed in as the agent"


def test_sign_in_is_bound_to_the_subject(server):
    """After an agent's first sign-in, another user of the provider cannot sign in with the same verified address."""
    tenant = tenant_with_eve(server)
    require(tenant.sign_in(sub="eve", **EVE), "the rightful sign-in fails")
    assert not tenant.sign_in(sub="someone else", **EVE), "another subject signed in as the agent"


def test_sign_in_validates_the_id_token(server):
    """A wrong state, nonce, audience, issuer or algorithm, an expired token or an unverified address is refused."""
    tenant = tenant_with_eve(server)
    require(tenant.sign_in(**EVE), "the rightful sign-in fails")
    faults = {
        "state": "other",
        "nonce": "other",
        "aud": "other",
        "iss": "https://example.net",
        "alg": "none",
        "exp": 1,
        "email_verified": False,
        "azp": "other",
    }
    accepted = [name for name, value in faults.items() if tenant.sign_in(**EVE | {name: value})]
    assert not accepted, accepted
    require(tenant.sign_in(**EVE), "the attempts were throttled instead of validated")


def test_deactivation_ends_access(server):
    """An agent whom SCIM deactivates loses their session, tokens and WebSockets. Other credentials cannot use SCIM."""
    own, foreign = "0123456789abcdef" * 3, "fedcba9876543210" * 3
    tenant = Tenant(server).with_sso(agent_claim="name", scim_token=own)
    Tenant(server).with_sso(scim_token=foreign)
    session = tenant.session("ann")
    tokens = (session.renew()["token"], tenant.ann)

    def deactivate(key):
        change = {
            "schemas": ["urn:ietf:params:scim:api:messages:2.0:PatchOp"],
            "Operations": [{"op": "replace", "path": "active", "value": False}],
        }
        return server.call("PATCH", f"/scim/v2/{tenant.id}/Users/{tenant.agents['ann']}", key, change)

    with server.connect(tokens[0]) as by_session, server.connect(tokens[1]) as by_token:
        assert [deactivate(key).status for key in (None, foreign, tenant.sue)] == [401] * 3, (
            "SCIM accepts a wrong credential"
        )
        require(not by_session.closed and not by_token.closed, "a WebSocket closed early")
        deactivate(own).require()
        assert within(5, lambda: by_session.closed and by_token.closed), "a WebSocket is still open"
    assert not session.renew().ok, "the cookie still gives a token"
    assert not any(server.call("GET", "/v1/contacts", token).ok for token in tokens), "a token still works"
