"""Checks both API listeners against the OpenAPI description with Schemathesis, using the sample tenant.

A test fails if a response does not match the description, or if the node rejects a valid request for a reason that
schemathesis_hooks.py does not list. The parameter `cases` is the number of random requests per operation. The parameter
`paths` is a regular expression that limits the run to the matching paths.
"""

import re
import secrets

import pytest

from harness import ROOT, Node, note, request, run

pytestmark = pytest.mark.timeout(2 * 3600)

# Excluded because these operations disrupt the node under test or change cluster membership. `backup-object` takes
# objects from a backup's catalog, so it reports a generated one as a failure of the archive. So does
# `backup-index-chunk` with a generated lease.
NOT_ASKED = r"^/v1/admin/(cluster/(backup-index|backup-object|init|nodes|shards|version)|node/drain|failpoints)"

# These run with an owner's session cookie, because a supervisor's token has no session and lacks their permissions.
WITH_SESSION = (
    "/v1/(session|holds|(contact|view)-export|me/(account|passkeys|password|recovery-codes|sessions|sso|totp)"
    "|(contacts|conversations)/.*/(export|hold|redact)$)"
)
# This ends the session, so it runs after them.
LOGOUT = r"/v1/logout"

# Each of these gets a tenant of its own, because it would make the other operations fail.
WITH_OWN_TENANT = ["DELETE /v1/admin/tenants/{tenant}", "PUT /v1/admin/tenants/{tenant}/quotas"]


@pytest.fixture(scope="module")
def node(module_sandbox):
    module_sandbox.lift_rate_limits()
    node = Node(module_sandbox)
    node.environment["SECRET"] = secrets.token_hex(32)
    return node.start().init()


@pytest.fixture(scope="module")
def tenant(node):
    tenant = node.load_sample_tenant('\n[[key]]\nkid = "check"\nalgorithm = "HS256"\nsecret_env = "SECRET"\n')
    (node.folder / "schemathesis.toml").write_text(configuration(node, tenant))
    return tenant


@pytest.fixture(scope="module")
def session_options(node, tenant):
    """The options that authenticate requests with the session of an invited owner."""
    invitation = {"name": "owner", "email": "owner@example.com", "role": "owner", "send_email": False}
    link = node.ask("POST", f"/v1/admin/tenants/{tenant}/invitations", invitation)["url"]
    body = {"token": re.split("[#=]", link)[-1], "password": secrets.token_urlsafe()}
    cookie = node.call("POST", "/v1/invitations/accept", body=body).require().headers["Set-Cookie"].split(";")[0]
    csrf_token = node.call("GET", "/v1/session", headers={"Cookie": cookie})["csrf_token"]
    headers = [f"--header=Cookie: {cookie}", f"--header=X-CSRF-Token: {csrf_token}"]
    # A generated `Authorization` header would take precedence over the cookie.
    return [*headers, "--generation-with-security-parameters=false"]


def configuration(node, tenant):
    """Returns the Schemathesis configuration, which assigns a tenant to each operation."""
    text = f'[parameters]\n"path.tenant" = "{tenant}"\n'
    for number, operation in enumerate(WITH_OWN_TENANT):
        name = f"spare-{number}"
        node.load_tenant(f'[tenant]\nname = "{name}"\n')
        own = next(one["id"] for one in node.ask("GET", "/v1/admin/tenants")["tenants"] if one["name"] == name)
        text += f"""
[[operations]]
include-name = "{operation}"
parameters = {{ "path.tenant" = "{own}", "query.confirm" = "{name}" }}
"""
    return f"""{text}
# The defaults, and 413, with which the node rejects a value that is too long.
[checks.negative_data_rejection]
expected-statuses = ["400", "401", "403", "404", "405", "406", "409", "413", "415", "422", "428", "429", "5xx"]
# An import reports invalid lines, and a connection invalid frames, in a successful response.
[[operations]]
include-path-regex = "/import/(companies|contacts|conversations)$|^/v1/connections"
generation.mode = "positive"
# A generated speech provider is unreachable.
[[operations]]
include-path-regex = "/speech/try$"
checks.not_a_server_error.expected-statuses = ["2xx", "4xx", "502"]
"""


@pytest.fixture
def check(node, tenant, seed, parameter):
    """A function that runs Schemathesis with `options` on the operations at `url` whose paths match `paths`."""
    hooks = {"SCHEMATHESIS_HOOKS": "api.schemathesis_hooks", "PYTHONPATH": str(ROOT / "node/acceptance")}
    only = parameter("paths", "")

    def check(url, paths, *options):
        selected = f"^(?=.*(?:{only})){paths}"
        if only and not any(re.search(selected, path) for path in request("GET", f"{url}/openapi.json")["paths"]):
            return
        command = ["schemathesis", "run", f"{url}/openapi.json?strict=true", "--url", url]
        command += ["--include-path-regex", selected, "--max-examples", parameter("cases", 20), "--seed", seed]
        command += ["--phases", "coverage,fuzzing", "--checks", "all", "--exclude-checks", "ignored_auth"]
        command += ["--continue-on-failure", "--warnings", "off", *options]
        note(run(*command, name="schemathesis", env=node.environment | hooks, cwd=node.folder))

    return check


def test_public_api_with_a_token(check, node, tenant):
    supervisor = ["--role", "supervisor", "--sub", "hana", "--kid", "check", "--secret-env", "SECRET"]
    token = node.run("token", "issue", "--tenant", tenant, *supervisor).strip()
    # Workspace administration has the same handlers on both ports, so only the admin port is checked.
    check(node.api_url, f"(?!{WITH_SESSION}|{LOGOUT})/v1/(?!admin)", f"--header=Authorization: Bearer {token}")


def test_public_api_with_a_session(check, node, session_options):
    check(node.api_url, WITH_SESSION, *session_options)


def test_logout(check, node, session_options):
    check(node.api_url, LOGOUT, *session_options)


def test_admin_api(check, node):
    check(node.admin_url, f"(?!{NOT_ASKED})/v1/admin", f"--header=X-Api-Key: {node.key}")
