"""Names an operation's SDK method, such as `conversations.messages.create`.

A name depends only on the operation itself, so a new operation never renames an existing method. Names are part of the
SDKs' stable interface: do not add a word to these tables if a released path already ends in it.
"""

import re

# A POST to a path that ends in one of these is named after it, as in `conversations.close`. Any other is `create`.
ACTIONS = """
    accept acknowledge assign bulk call cancel check close complete confirm decline disable dispute dry-run extend
    finish handoff heartbeat identify init join leave logout lookup merge next override pause preview promote publish
    pull rebuild receive redact rejoin reload remove reopen replay resend resolve resume rotate rotate-key scrub seal
    search send sign-in sign-out snooze switchover test test-call transfer try try-call unmerge unpublish unsnooze
    validate
""".split()
# Words that end in "s" but name a single object.
SINGULAR = "access options chat-options sign-in-options preferences progress quotas settings stats status".split()
VERBS = {"get": "retrieve", "post": "create", "put": "set", "patch": "update", "delete": "delete"}
TENANT = "/v1/admin/tenants/{tenant}"
# The operations for which the rules give a duplicate or a misleading name.
OVERRIDES = {
    "get /openapi.json": "openapi.retrieve",
    "get /asyncapi.json": "asyncapi.retrieve",
    "get /v1/channels/{tenant}/{channel}": "channels.webhook.verify",
    "post /v1/channels/{tenant}/{channel}": "channels.webhook.deliver",
    "post /v1/conversations/{conversation}/transcript": "conversations.transcript.send",
    "post /v1/conversations/{conversation}/transfer/complete": "conversations.complete_transfer",
    "post /v1/widgets/{tenant}/{widget}": "widgets.tokens.create",
    f"post {TENANT}/resources": "admin.resources.apply",
}


def method_name(verb: str, path: str, *, is_paged: bool, is_binary: bool) -> list[str]:
    """Returns the method's namespaces and its own name, in snake case."""
    if name := OVERRIDES.get(f"{verb} {path}"):
        return name.split(".")
    segments = path.replace(f"{TENANT}/", "/v1/admin/").removeprefix("/v1").strip("/").split("/")
    words = [re.sub(r"\W", "_", segment) for segment in segments if not segment.startswith("{")]
    last = segments[-1]
    if verb == "post" and last in ACTIONS:
        return words
    if verb == "get" and is_binary:
        return [*words, "download"]
    if verb == "get" and (is_paged or (last.endswith("s") and last not in SINGULAR)):
        return [*words, "list"]
    return [*words, VERBS[verb]]


def pascal_case(*names: str) -> str:
    return "".join(word.capitalize() for name in names for word in name.split("_"))


def camel_case(name: str) -> str:
    return name[0] + pascal_case(name)[1:]
