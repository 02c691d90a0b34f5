"""Single sign-on with SAML 2.0, against SimpleSAMLphp."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode
from xml.etree import ElementTree

import pytest

from harness import Cluster, fake_clock, require, run, until
from security.saml_provider import (
    ENTITY_ID,
    SamlProvider,
    edit_request,
    edit_response,
    form_of,
    request_id,
    signed_with,
)
from security.server import Session, Tenant, agent

EVE = {"uid": "user-1", "mail": "eve@example.org"}
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
OTHER_APPLICATION, OTHER_ACS = "urn:example:other", "https://other.example/acs"
ONLY_ASSERTION, ONLY_RESPONSE = {"saml20.sign.response": False}, {"saml20.sign.assertion": False}


@pytest.fixture(scope="module")
def provider(module_sandbox):
    return SamlProvider(module_sandbox)


class Connection:
    """A tenant on `node` that is registered with the provider, and the requests of a browser that signs in to it."""

    def __init__(self, node, tenant, provider):
        self.node, self.tenant, self.provider = node, tenant, provider
        self.login, self.path = f"/v1/admin/tenants/{tenant}/login", f"/v1/login/saml/{tenant}"
        status = self.status()
        self.entity_id, self.acs = status["entity_id"], status["acs_url"]
        self.register()

    def status(self):
        return self.node.ask("GET", f"{self.login}/status")["saml"]

    def register(self, user=EVE, options=None, application=None):
        """Configures the provider. It also serves another application, and either may use the other's address."""
        services = {"AssertionConsumerService": [self.acs, OTHER_ACS]}
        applications = {self.entity_id: services | (application or {}), OTHER_APPLICATION: services}
        self.provider.configure(applications, user, options)

    def settings(self, saml=None, **more):
        saml = saml or {"metadata_xml": self.provider.metadata()}
        return {"issuer": "", "client_id": self.entity_id, "saml": saml, **more}

    def save(self, saml=None, **more):
        """Saves the settings as the operator, by default with the provider's current metadata pasted."""
        self.node.ask("PUT", self.login, self.settings(saml, **more))
        return self

    def begin(self):
        """Returns the provider's sign-in URL and the browser's cookies."""
        return follow(self.node.call("GET", f"/v1/login?workspace={self.tenant}"))

    def post(self, fields, cookies, node=None):
        """Posts the provider's form. Like a browser, it sends no cookie with the request that comes from there."""
        node = node or self.node
        page = node.call("POST", f"{self.path}/acs", body=urlencode(fields).encode(), headers=FORM)
        if page.status != 200:
            return page
        action, relayed = form_of(page)
        return node.call("POST", f"{self.path}/{action}", body=urlencode(relayed).encode(), headers=FORM | cookies)

    def sign_in(self):
        url, cookies = self.begin()
        return self.post(self.provider.answer(url), cookies)


def follow(redirect):
    cookies = "; ".join(f"{name}={value}" for name, value in redirect.cookies().items())
    return redirect.headers["location"], {"Cookie": cookies}


def outcome(response):
    """Returns `ok` if the response starts a session, or else its error code."""
    return "ok" if "kaiwa_session" in response.cookies() else response.headers["location"].split("#error=")[1]


@pytest.fixture
def tenant(server):
    return Tenant(server, agent(EVE["mail"], "general"))


@pytest.fixture
def saml(server, tenant, provider):
    return Connection(server.node, tenant.id, provider).save()


def test_signing_in(server, tenant, saml):
    """A response starts an ordinary, audited session. The account then belongs to that name ID alone."""
    response = saml.sign_in()
    assert (outcome(response), response.headers["location"]) == ("ok", "/inbox")
    session = Session(server, response.cookies()["kaiwa_session"])
    assert tenant.agents[EVE["mail"]] in session.call("GET", "/v1/session").text
    assert f"as user-1 at {ENTITY_ID}" in tenant.audit_log()
    saml.register(EVE | {"uid": "user-2"})
    assert outcome(saml.sign_in()) == "sso_already_linked"
    tenant.admin("DELETE", "/login").require()
    assert session.renew().status == 401


def test_own_metadata(server, saml):
    """The metadata names the ACS, and has no certificate with which a provider would encrypt."""
    root = ElementTree.fromstring(server.call("GET", f"{saml.path}/metadata").require().text)
    assert root.get("entityID") == saml.entity_id
    assert [service.get("Location") for service in root.findall(".//{*}AssertionConsumerService")] == [saml.acs]
    assert not root.findall(".//{*}KeyDescriptor")


@pytest.mark.parametrize("options", [ONLY_ASSERTION, ONLY_RESPONSE], ids=["assertion", "response"])
def test_either_signature_is_enough_and_protects_the_user(saml, options):
    """One signature suffices, and a response that was changed after signing is refused."""
    saml.register(options=options)
    url, cookies = saml.begin()
    fields = saml.provider.answer(url)
    assert outcome(saml.post(edit_response(fields, EVE["mail"], "ann"), cookies)) == "sso_invalid_token"
    assert outcome(saml.post(fields, cookies)) == "ok"


REFUSED = {
    "unsigned": (ONLY_ASSERTION | ONLY_RESPONSE, "sso_invalid_token"),
    "other_key": (signed_with("second"), "sso_invalid_token"),
    "sha1": ({"signature.algorithm": "http://www.w3.org/2000/09/xmldsig#rsa-sha1"}, "sso_invalid_token"),
    "expired": ({"assertion.lifetime": -600}, "sso_invalid_token"),
    "encrypted": ({"assertion.encryption": True}, "sso_encrypted_assertion"),
    "transient": ({"NameIDFormat": "urn:oasis:names:tc:SAML:2.0:nameid-format:transient"}, "sso_transient_name_id"),
}


@pytest.mark.parametrize("case", REFUSED)
def test_refused_responses(saml, case):
    """Each of these provider settings yields a response that is refused, with a code that says why."""
    options, code = REFUSED[case]
    saml.register(options=options, application={"certificate": "second.crt"})
    assert outcome(saml.sign_in()) == code
    saml.register()
    assert outcome(saml.sign_in()) == "ok"


def test_clock_skew(saml):
    """An assertion that expired a moment ago is accepted, because clocks differ."""
    saml.register(options={"assertion.lifetime": -5})
    assert outcome(saml.sign_in()) == "ok"


def test_wrong_audience(server, saml):
    """An assertion for another application is refused, although it answers kaiwa's request at kaiwa's address."""
    url, cookies = saml.begin()
    fields = saml.provider.answer(edit_request(url, f">{saml.entity_id}<", f">{OTHER_APPLICATION}<"))
    assert outcome(saml.post(fields, cookies)) == "sso_invalid_token"
    until(
        "the log has the reason",
        lambda: f"audience restriction not satisfied: expected {saml.entity_id}" in server.log(),
    )


def test_wrong_recipient(server, saml):
    """An assertion for another address is refused, even if the unsigned response around it names kaiwa's."""
    saml.register(options=ONLY_ASSERTION)
    url, cookies = saml.begin()
    fields = saml.provider.answer(edit_request(url, saml.acs, OTHER_ACS))
    assert outcome(saml.post(fields, cookies)) == "sso_invalid_token"
    assert outcome(saml.post(edit_response(fields, OTHER_ACS, saml.acs), cookies)) == "sso_invalid_token"
    until("the log has the reason", lambda: "subject confirmation is not satisfied: recipient" in server.log())


def test_a_response_works_only_in_its_own_browser(saml):
    """Neither a thief nor a victim of a forged form can use a response, even with its unsigned request ID replaced."""
    saml.register(options=ONLY_ASSERTION)
    (url, cookies), (other_url, other_cookies) = saml.begin(), saml.begin()
    fields = saml.provider.answer(url)
    assert outcome(saml.post(fields, {})) == "sso_invalid_state"
    assert outcome(saml.post(fields, other_cookies)) == "sso_invalid_state"
    redirected = edit_response(fields, request_id(url), request_id(other_url))
    assert outcome(saml.post(redirected, other_cookies)) == "sso_invalid_token"
    assert outcome(saml.post(fields, cookies)) == "ok"


def test_a_response_works_once_in_a_cluster(sandbox, provider):
    """Any node can finish a sign-in. Copies of the response and the cookie fail on all nodes, also after a restart."""
    sandbox.environment["KAIWA_AUTH__PUBLIC_URL"] = "https://kaiwa.example"
    cluster = Cluster(sandbox).start().init()
    first = cluster.nodes[0]
    people = agent(EVE["mail"], "general")
    tenant = first.load_tenant(f'[tenant]\nname = "shop"\n[[queue]]\nname = "general"\n{people}')
    saml = Connection(first, tenant, provider).save()
    url, cookies = saml.begin()
    fields = provider.answer(url)
    for node in cluster.nodes:
        # This also waits for the node's copy of the settings, and of the key that seals the cookie.
        require(node.ask("GET", f"{saml.login}/status")["configured"], "the settings are missing")
    with ThreadPoolExecutor(3) as pool:
        outcomes = pool.map(lambda node: outcome(saml.post(fields, cookies, node)), cluster.nodes)
    assert sorted(outcomes) == ["ok", "sso_replayed", "sso_replayed"]
    first.restart()
    first.wait_ready()
    assert outcome(saml.post(fields, cookies)) == "sso_replayed"


def test_a_sign_in_that_begins_at_the_provider(saml):
    """An unsolicited response signs nobody in. It starts an ordinary sign-in, which stays on this site."""
    for target, expected in [("/live", "/live"), ("https://other.example", "/inbox")]:
        query = urlencode({"spentityid": saml.entity_id, "RelayState": target})
        restart = saml.post(saml.provider.answer(f"{saml.provider.url}/saml2/idp/SSOService.php?{query}"), {})
        assert "kaiwa_session" not in restart.cookies()
        url, cookies = follow(restart)
        response = saml.post(saml.provider.answer(url), cookies)
        assert (outcome(response), response.headers["location"]) == ("ok", expected)


def test_groups(tenant, saml):
    """Groups admit users and set roles, as several values or as one with a separator."""
    mapping = {"agents": ["support"], "roles": [{"group": "leads", "role": "supervisor"}]}
    saml.save({"metadata_url": saml.provider.metadata_url, "groups_separator": ","}, **mapping)
    for groups, role in [(["other", "leads"], "supervisor"), (["other, support"], "agent")]:
        saml.register(EVE | {"groups": groups})
        assert outcome(saml.sign_in()) == "ok"
        agents = [one["settings"] for one in tenant.admin("GET", "/agents")["agents"]]
        assert [one.get("role", "agent") for one in agents if one["name"] == EVE["mail"]] == [role]
    saml.register(EVE | {"groups": ["", ",", "supporters"]})
    assert outcome(saml.sign_in()) == "sso_no_access"


def test_rollover_with_a_metadata_url(saml):
    """A new certificate is picked up at its first use, and the withdrawn one then stops working."""
    saml.save({"metadata_url": saml.provider.metadata_url})
    assert outcome(saml.sign_in()) == "ok"
    saml.register(options=signed_with("second"))
    assert outcome(saml.sign_in()) == "ok"
    first = {"signature.privatekey": "first.key", "signature.certificate": "first.crt"}
    saml.register(options=signed_with("second"), application=first)
    assert outcome(saml.sign_in()) == "sso_invalid_token"


def test_rollover_with_pasted_metadata(saml):
    """The status warns until a certificate has a successor. Both then work."""
    saml.register(options=signed_with("expiring"))
    assert saml.save().status()["certificate_expires_soon"]
    assert outcome(saml.sign_in()) == "ok"
    saml.register(options=signed_with("expiring") | {"new_privatekey": "second.key", "new_certificate": "second.crt"})
    assert not saml.save().status()["certificate_expires_soon"]
    for key in ("expiring", "second"):
        saml.register(options=signed_with(key))
        assert outcome(saml.sign_in()) == "ok"


def test_an_expired_certificate_warns_but_works(saml):
    """The metadata vouches for a key, so the end of its certificate locks nobody out."""
    command = "openssl req -x509 -key first.key -subj /CN=expired -days 1 -out expired.crt"
    run(*command.split(), cwd=saml.provider.folder, env=os.environ | fake_clock("-10d"))
    saml.register(options={"certificate": "expired.crt"})
    status = saml.save().status()
    assert status["certificate_expires_soon"]
    assert status["certificate_expires_at_ms"] < time.time() * 1000
    assert outcome(saml.sign_in()) == "ok"


def test_another_certificate_does_not_inherit_links(server, tenant, saml):
    """An administrator who pastes their own certificate under the same entity ID reaches no account above their own."""
    sue = {"uid": "user-9", "name": "sue"}
    saml.register(sue)
    assert outcome(saml.save(agent_claim="name").sign_in()) == "ok"
    key = tenant.api_key("security:write")
    server.call("PUT", saml.login, key, saml.settings(agent_claim="name")).require()
    assert outcome(saml.sign_in()) == "ok", "saving the same certificate ended the link"

    trust_id = tenant.admin("GET", "/login")["saml"]["trust_id"]
    saml.register(sue, signed_with("second"))
    own = saml.settings({"metadata_xml": saml.provider.metadata(), "trust_id": trust_id}, agent_claim="name")
    server.call("PUT", saml.login, key, own).require()
    assert outcome(saml.sign_in()) == "sso_link_required"
    assert outcome(saml.save(agent_claim="name").sign_in()) == "ok", "the operator's settings do not renew the link"


def test_unusable_metadata_is_refused(tenant, saml):
    """The settings are refused with the field at fault."""
    for settings, pointer in [
        (saml.settings({"metadata_xml": "<html/>"}), "/saml/metadata_xml"),
        (saml.settings(issuer="urn:example:another"), "/saml/metadata_xml"),
        (saml.settings({"metadata_url": "http://login.example/metadata"}), "/saml"),
    ]:
        response = tenant.admin("PUT", "/login", settings)
        assert (response.status, response.json["errors"][0]["pointer"]) == (422, pointer)


@pytest.mark.profile("no_egress")
def test_the_metadata_url_cannot_reach_a_private_address(server, provider):
    """The provider runs on loopback, which this node does not allow."""
    tenant = Tenant(server, smtp_host="localhost")
    settings = {"issuer": "", "client_id": "kaiwa", "saml": {"metadata_url": provider.metadata_url}}
    response = tenant.admin("PUT", "/login", settings)
    assert (response.status, response.json["errors"][0]["pointer"]) == (422, "/saml/metadata_url")


def test_the_form_is_limited_and_escaped(server, saml):
    """A valid response that is too large is refused, and the page that relays a form cannot be altered."""
    url, cookies = saml.begin()
    fields = saml.provider.answer(url)
    padded = edit_response(fields, "<samlp:Response", " " * (260 << 10) + "<samlp:Response")
    assert outcome(saml.post(padded, cookies)) == "sso_invalid_token"
    body = urlencode({"SAMLResponse": '"><b>', "RelayState": '"><b>'}).encode()
    assert "<b>" not in server.call("POST", f"{saml.path}/acs", body=body, headers=FORM).require().text
