#!/usr/bin/env python3
"""Checks both API listeners against the OpenAPI description with Schemathesis, using the sample tenant.

    cargo xtask suite api schemathesis [--seed N] [-- --cases N]

Starts and stops its own node on free ports. Exits with code 1 if a response does not match the description, or if the
node rejects a valid request for a reason that is not listed in `RULES`.
"""

import argparse
import json
import re
import secrets
import subprocess
import sys
import tempfile
import urllib.request
from pathlib import Path

from node import ROOT, Node, wait_for

# Excluded because these operations disrupt the node under test or change cluster membership. `backup-object` takes
# objects from a backup's catalog, so it reports a generated one as a failure of the archive.
NOT_ASKED = r"^/v1/admin/(cluster/(backup-object|init|nodes|shards|version)|node/drain|failpoints)"

# These run with an owner's session cookie, because a supervisor's token has no session and lacks their permissions.
WITH_SESSION = r"/v1/(session|holds|contact-export|me/(account|passkeys|password|recovery-codes|sessions|sso|totp)|(contacts|conversations)/.*/(export|hold|redact)$)"
# This ends the session, so it runs after them.
LOGOUT = r"/v1/logout"

# Each of these gets a tenant of its own, because it would make the other operations fail.
WITH_OWN_TENANT = ["DELETE /v1/admin/tenants/{tenant}", "PUT /v1/admin/tenants/{tenant}/quotas"]

# Substrings of the errors for constraints that a schema cannot express, such as those between fields, times and
# settings.
RULES = [
    "the routing rules and the request specify",
    "specify at most one of `queue`, `agent` and `customer`",
    "must be 1 when `auto_accept` is enabled",
    "the time range is empty",
    "`customer` is required when staff start a conversation",
    "the snooze must end in the future",
    "snooze duration in milliseconds",
    "policy_rejected",
    "bad_rule",
    "an EdDSA key must be",
    "an HS256 secret must be at least",
    "cannot group or filter by both queues and agents",
    "must be ordered by their delay",
    "a rule needs at least one part",
    "no_channel_account",
    "cannot be combined",
    "`from_ms` must be before `until_ms`",
    "`text` must contain at least one word",
    "`attributes` must be a JSON object",
    "attribute key:",
    "a contact cannot be merged with itself",
    "a queue cannot move conversations to itself",
    "already_merged",
    "no_translation",
    "no_queue",
    "unknown_version",
    "bad_cursor",
    "the cursor is not valid for this query",
    "destination_not_allowed",
    "team `",
    "is not a known country",
    "or `me` for a person",
    "`day` must be a date",
    "evict_after_ms: must be from one second to one hour",
    "unknown contact field",
    "replay_failed",
    "unknown_driver",
    "weak_password",
    "wrong_password",
    "password_required",
    "wrong_code",
    "confirmation_mismatch",
    "the role `",
    "`email` is required",
    "`name` is required",
    "the expiry time must be in the future",
    "the team does not exist or lists no queues",
    "so it cannot be limited to teams",
    "bytes and no control characters",
    "passkey_rejected",
    "passkeys_unavailable",
    "is not a valid email address",
    "this sign-in has expired",
    "needs a person's credential",
    "unknown time zone",
    "the mailbox does not use OAuth",
    "this must be a path on this site",
    "each priority's accumulation rate must be at least that of the priority below it",
    "invalid filter: ",
    "`conditions` is invalid",
    "cannot test `",
    "a view's name must be one line of text",
    "number of saved views",
    "a company's name must have",
    "a company needs a name",
    "is not a domain such as",
    "a new contact needs a field or an address",
    "a subject must be one line of text",
    "the status `snoozed`",
    "spam must be resolved",
    "a conversation cannot be merged into itself",
    "the answers do not fit the scorecard",
    "each participant must be a different person",
    "this account cannot reach the customer at this address",
    "invalid_csv",
    "is not a valid date; use a date such as",
    "`from` and `to` must span",
    "`to` must not be before `from`",
    "no queue is named",
    "no campaign is named",
    "the adjustment from",
    "expected up to 100 conversation IDs",
    "expected the `next_cursor` of a page",
    "drafts of bots",
    "invalid_phone_number",
    "outbound_unavailable",
    "the report has no comparison period",
    "the workload report can only be grouped",
    "`until_ms` must be after `from_ms`",
    "the image must be",
    "the event's subject must",
    "time off must",
    "the tenant is not moving",
    "the tenant is already on shard",
    "expected a date from 1990 on",
    "this report has no such metric",
    "the series has no such interval",
    "the workload report has no such metric",
    "not a complete iCalendar",
    "the end must be after the start",
    "no node is in zone",
    "there is no tenant shard",
    "enter the client secret again",
    "secret_host_mismatch",
    "is not an event type or a group of types",
    "a CloudEvent attribute must be",
    "you cannot swap a shift with yourself",
    # JSON Schema counts characters.
    "channel length in bytes",
    "skill name length in bytes",
    "resource name length in bytes",
    # JSON Schema counts 1.0 as an integer, but the frame protocol does not.
    "the request body is invalid: invalid type: floating point",
]

# Resources and planning settings have constraints that their schemas do not express: URLs, CEL expressions, time zones, and fields that depend on each other.
RESOURCE_PATHS = r"/(resources|mailboxes|messaging-accounts|automation/dry-run|speech/try|flows/try|ivr-recordings|ai-agents/try|bots|bot-drafts|knowledge|intents/try|workforce/(settings|agents))"
RESOURCE_CODES = ["invalid", "invalid_value", "missing_field", "unknown_field"]

# A reused idempotency key or a random version would stop a request before its body is checked. The hooks therefore
# make each key unique, and remove `If-Match` from valid requests.
HOOKS = f"""
import re
import uuid
import schemathesis

schemathesis.serializer.alias("application/offset+octet-stream", "application/octet-stream")
schemathesis.serializer.alias("application/x-ndjson", "application/json")

RULES = {RULES}

@schemathesis.hook
def before_call(context, case, kwargs):
    # After any change to the headers, Schemathesis would send the header that this case is meant to omit.
    if case.meta and getattr(case.meta.phase.data, "parameter", None) == "Authorization":
        return
    headers, is_positive = case.headers or {{}}, case.meta and case.meta.generation.mode.is_positive
    key = headers.get("Idempotency-Key")
    if key is not None and (is_positive or re.fullmatch("[!-~]{{1,255}}", str(key))):
        headers["Idempotency-Key"] = str(uuid.uuid4())
    if is_positive:
        headers.pop("If-Match", None)
        # The coverage phase sends this header empty, which does not match its pattern.
        if headers.get("If-None-Match") == "":
            del headers["If-None-Match"]

@schemathesis.hook
def after_call(context, case, response):
    is_resource = response.status_code == 422 and re.search({RESOURCE_PATHS!r}, case.path)
    if is_resource and response.json()["code"] in {RESOURCE_CODES}:
        response.status_code = 409
    if response.status_code in (400, 413, 422) and any(rule in response.text for rule in RULES):
        response.status_code = 409  # Schemathesis accepts a conflict as a response to a valid request

@schemathesis.hook
def filter_case(context, case):
    if not case.meta or case.meta.generation.mode.is_positive:
        return True
    # Neither is an error: a missing body is an empty attachment, and a lookup by address ignores the other filters.
    is_empty_file = case.path.endswith("/import/files") and not isinstance(case.body, (bytes, str))
    return not is_empty_file and not (case.path.endswith("/contacts") and "address" in (case.query or {{}}))
"""


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    parser.add_argument("--cases", type=int, default=20, help="number of random requests per operation")
    parser.add_argument("--seed", type=int, default=16)
    parser.add_argument("--paths", default="", help="check only the paths that match this regular expression")
    given = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        return check(given, Path(folder))


def sign_in_owner(node, tenant):
    """Invites an owner and accepts the invitation. Returns the headers that authenticate the session."""
    invitation = {"name": "owner", "email": "owner@example.com", "role": "owner", "send_email": False}
    link = node.ask("POST", f"/v1/admin/tenants/{tenant}/invitations", invitation)["url"]
    body = json.dumps({"token": re.split("[#=]", link)[-1], "password": secrets.token_urlsafe()}).encode()
    api = f"http://127.0.0.1:{node.api}/v1"
    accepted = urllib.request.urlopen(urllib.request.Request(f"{api}/invitations/accept", body, {"Content-Type": "application/json"}))
    cookie = accepted.headers["Set-Cookie"].split(";")[0]
    session = json.load(urllib.request.urlopen(urllib.request.Request(f"{api}/session", headers={"Cookie": cookie})))
    return [f"Cookie: {cookie}", f"X-CSRF-Token: {session['csrf_token']}"]


def configuration(node, tenant):
    """Returns the Schemathesis configuration, which assigns a tenant to each operation."""
    text = f'[parameters]\n"path.tenant" = "{tenant}"\n'
    for number, operation in enumerate(WITH_OWN_TENANT):
        file = node.folder / "spare.toml"
        file.write_text(f'[tenant]\nname = "spare-{number}"\n')
        node.run("tenant", "load", file)
        own = next(each["id"] for each in node.ask("GET", "/v1/admin/tenants")["tenants"] if each["name"] == f"spare-{number}")
        text += f'[[operations]]\ninclude-name = "{operation}"\nparameters = {{ "path.tenant" = "{own}", "query.confirm" = "spare-{number}" }}\n'
    # An import reports invalid lines, and a connection invalid frames, in a successful response.
    text += '[[operations]]\ninclude-path-regex = "/import/(companies|contacts|conversations)$|^/v1/connections"\ngeneration.mode = "positive"\n'
    # A generated speech provider is unreachable.
    text += '[[operations]]\ninclude-path-regex = "/speech/try$"\nchecks.not_a_server_error.expected-statuses = ["2xx", "4xx", "502"]\n'
    return text


def check(given, folder):
    node = Node(given.kaiwa, folder, more="[limits]\nrate_per_principal = 1000000\nburst_per_principal = 1000000\n")
    node.environment |= {"SECRET": secrets.token_hex(32), "SCHEMATHESIS_HOOKS": "hooks", "PYTHONPATH": str(folder)}
    (folder / "hooks.py").write_text(HOOKS)
    with node.running():
        key = '\n[[key]]\nkid = "check"\nalgorithm = "HS256"\nsecret_env = "SECRET"\n'
        tenant = node.with_the_demo(key)
        supervisor = ["--role", "supervisor", "--sub", "hana", "--kid", "check", "--secret-env", "SECRET"]
        token = node.run("token", "issue", "--tenant", tenant, *supervisor).strip()
        (folder / "schemathesis.toml").write_text(configuration(node, tenant))
        api, session = f"http://127.0.0.1:{node.api}", sign_in_owner(node, tenant)
        # Workspace administration has the same handlers on both ports, so only the admin port is checked.
        runs = [
            (api, [f"Authorization: Bearer {token}"], f"(?!{WITH_SESSION}|{LOGOUT})/v1/(?!admin)"),
            (api, session, WITH_SESSION),
            (api, session, LOGOUT),
            (node.admin, [f"X-Api-Key: {node.key}"], f"(?!{NOT_ASKED})/v1/admin"),
        ]
        codes = []
        for url, headers, paths in runs:
            selected = f"^(?=.*(?:{given.paths})){paths}"
            if not any(re.search(selected, path) for path in json.loads(wait_for(f"{url}/openapi.json"))["paths"]):
                continue
            asked = ["--phases", "coverage,fuzzing", "--checks", "all", "--exclude-checks", "ignored_auth"]
            asked += ["-n", str(given.cases), "--seed", str(given.seed), "--continue-on-failure", "--warnings", "off"]
            asked += [f"--header={header}" for header in headers]
            if headers is session:
                # A generated `Authorization` header would take precedence over the cookie.
                asked += ["--generation-with-security-parameters", "false"]
            command = ["schemathesis", "run", f"{url}/openapi.json?strict=true", "-u", url, "--include-path-regex", selected, *asked]
            codes.append(subprocess.run(command, env=node.environment, cwd=folder).returncode)
        return max(codes)


if __name__ == "__main__":
    sys.exit(main())
