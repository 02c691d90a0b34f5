"""The hooks that `schemathesis run` loads in test_schemathesis.py."""

import re
import uuid

import schemathesis

# Substrings of the errors for constraints that a schema cannot express, such as those between fields, times and
# settings.
RULES = [
    "the routing rules and the request specify",
    "specify at most one of `queue`, `agent` and `customer`",
    "must be 1 when `auto_accept` is enabled",
    "the time range is empty",
    "the number of intervals in this time range is too large",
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
    '"pointer":"/until_ms","code":"invalid","detail":"must be in the future"',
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
    "a reminder must be within",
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
    "the issuer must start with",
    "`issuer` must be",
    "SAML",
    "secret_host_mismatch",
    "is not an event type or a group of types",
    "a CloudEvent attribute must be",
    "you cannot swap a shift with yourself",
    "has overlapping time ranges",
    "expected an IP address or a CIDR range",
    "the time zone must be an IANA name",
    "the agent was not found",
    "must be true if `until_ms` or `hand_over` is set",
    "a period must end after it starts",
    "a period must be within the days from",
    "must be the keys of a push subscription",
    "the ID must have at most 64 bytes",
    "invalid template: ",
    "is not a placeholder: write",
    "a canned response supports only",
    "personal canned responses, with 512 KiB",
    "saved pages of this kind",
    "suggested articles that no editor has reviewed",
    "too many articles have this title",
    # These limits are only in the description, because v1 cannot add a constraint to a schema.
    "resource name length in bytes",
    "conversation field name length in bytes",
    # JSON Schema counts 1.0 as an integer, but the frame protocol does not.
    "the request body is invalid: invalid type: floating point",
]

# Resources and planning settings have constraints that their schemas do not express: URLs, CEL expressions, time zones,
# and fields that depend on each other.
RESOURCE_PATHS = (
    "/(resources|mailboxes|messaging-accounts|automation/dry-run|speech/try|flows/try|ivr-recordings|ai-agents/try"
    "|automation/backlog/preview|bots|bot-drafts|knowledge|intents/try|workforce/(settings|agents))"
)
RESOURCE_CODES = ["invalid", "invalid_value", "missing_field", "unknown_field"]

schemathesis.serializer.alias("application/offset+octet-stream", "application/octet-stream")
schemathesis.serializer.alias("application/x-ndjson", "application/json")


def values_in(value):
    """Yields a JSON value and everything in it, including the keys of objects."""
    yield value
    members = [*value, *value.values()] if isinstance(value, dict) else value if isinstance(value, list) else []
    for member in members:
        yield from values_in(member)


def is_too_long_only_in_bytes(case, response):
    """Returns whether the node refused a text that has few enough characters, which is what JSON Schema counts."""
    if not (sizes := re.search(r"length in bytes is too large: (\d+) exceeds the limit of (\d+)", response.text)):
        return False
    size, limit = map(int, sizes.groups())
    texts = (text for text in values_in([case.body, case.query]) if isinstance(text, str))
    return any(len(text) <= limit and len(text.encode(errors="replace")) == size for text in texts)


@schemathesis.hook
def before_load_schema(context, raw_schema):
    """Widens the format of unsigned integers. Fuzzing would take a value between 2^31 and `maximum` for invalid."""
    for schema in values_in(raw_schema):
        if isinstance(schema, dict) and schema.get("format") == "int32" and schema.get("maximum", 0) >= 2**31:
            schema["format"] = "int64"


@schemathesis.hook
def before_call(context, case, kwargs):
    """Makes each idempotency key unique, and removes `If-Match` from valid requests.

    A reused key or a random version would stop a request before its body is checked.
    """
    # After any change to the headers, Schemathesis would send the header that this case is meant to omit.
    if case.meta and getattr(case.meta.phase.data, "parameter", None) == "Authorization":
        return
    headers, is_positive = case.headers or {}, case.meta and case.meta.generation.mode.is_positive
    key = headers.get("Idempotency-Key")
    if key is not None and (is_positive or re.fullmatch("[!-~]{1,255}", str(key))):
        headers["Idempotency-Key"] = str(uuid.uuid4())
    if is_positive:
        headers.pop("If-Match", None)
        # The coverage phase sends this header empty, which does not match its pattern.
        if headers.get("If-None-Match") == "":
            del headers["If-None-Match"]


@schemathesis.hook
def after_call(context, case, response):
    """Turns the expected rejections into conflicts, which Schemathesis accepts as responses to a valid request."""
    is_resource = response.status_code == 422 and re.search(RESOURCE_PATHS, case.path)
    if is_resource and response.json()["code"] in RESOURCE_CODES:
        response.status_code = 409
    if response.status_code in (400, 413, 422) and any(rule in response.text for rule in RULES):
        response.status_code = 409
    if response.status_code == 413 and is_too_long_only_in_bytes(case, response):
        response.status_code = 409


@schemathesis.hook
def filter_case(context, case):
    if not case.meta or case.meta.generation.mode.is_positive:
        return True
    # The configured tenant replaces the invalid one, so the request that is sent is valid.
    if case.path.endswith("/erasures/{number}") and getattr(case.meta.phase.data, "parameter", None) == "tenant":
        return False
    # Neither is an error: a missing body is an empty attachment, and a lookup by address ignores the other filters.
    is_empty_file = case.path.endswith("/import/files") and not isinstance(case.body, (bytes, str))
    return not is_empty_file and not (case.path.endswith("/contacts") and "address" in (case.query or {}))
