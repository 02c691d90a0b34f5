"""Finds the webhook payloads in the tests of public SDKs. Each function yields the service, a name and the payload."""

import ast
import json
from contextlib import suppress
from urllib.parse import parse_qsl

SLACK_TYPES = {
    "event_callback",
    "block_actions",
    "block_suggestion",
    "interactive_message",
    "message_action",
    "shortcut",
    "workflow_step_edit",
}
SLACK_TYPES |= {
    "view_submission",
    "view_closed",
    "dialog_submission",
    "dialog_cancellation",
    "dialog_suggestion",
    "url_verification",
    "app_rate_limited",
}


def documents(checkout, pattern):
    for path in sorted(checkout.glob(pattern)):
        try:
            yield path, json.loads(path.read_text(), strict=False)
        except ValueError:
            print(f"  skipped (not JSON): {path.name}")


def pywa(checkout):
    for path, updates in documents(checkout, "tests/data/updates/*.json"):
        for name, update in updates.items():
            yield "whatsapp", f"pywa {path.stem}.{name}", update


def restfb(checkout):
    for path, document in documents(checkout, "src/test/resources/json/**/*.json"):
        if isinstance(document, dict) and "entry" in document:
            service = {"whatsapp_business_account": "whatsapp", "instagram": "instagram"}.get(
                document.get("object"), "messenger"
            )
            yield service, f"restfb {path.parent.name}/{path.stem}", document


def line_bot_sdk_java(checkout):
    for path, document in documents(checkout, "**/src/test/resources/**/*.json"):
        if isinstance(document, dict) and "events" in document:
            yield "line", path.stem, document


def nutgram(checkout):
    for path, document in documents(checkout, "tests/**/*.json"):
        for update in document if isinstance(document, list) else [document]:
            if isinstance(update, dict) and "update_id" in update:
                yield "telegram", path.stem, update


def bolt_python(checkout):
    """Bolt's samples are literals in its test code, which is parsed but not run."""
    for path in sorted(checkout.glob("tests/**/*.py")):
        for line, value in literals(ast.parse(path.read_text())):
            if isinstance(value, dict) and (
                str(value.get("type")) in SLACK_TYPES and len(value) > 2 or str(value.get("command")).startswith("/")
            ):
                yield "slack", f"{path.name}:{line}", value


def literals(module):
    """Yields the line and value of each dictionary, JSON string and form in a module."""
    nodes = list(ast.walk(module))
    names = {
        node.targets[0].id: node.value
        for node in nodes
        if isinstance(node, ast.Assign) and isinstance(node.targets[0], ast.Name)
    }
    # Some tests put each event in an envelope with a function, such as `build_payload(event)`.
    envelopes = {}
    for function in nodes:
        if (
            isinstance(function, ast.FunctionDef)
            and function.args.args
            and isinstance(result := getattr(function.body[-1], "value", None), ast.Dict)
        ):
            parameter = function.args.args[0].arg
            if any(getattr(value, "id", None) == parameter for value in result.values):
                envelopes[function.name] = parameter, result
    for node in nodes:
        match node:
            case ast.Dict() if all(node is not envelope for _, envelope in envelopes.values()):
                yield node.lineno, evaluate(node, names)
            case ast.Call(ast.Name(function), [argument, *_]) if function in envelopes:
                parameter, envelope = envelopes[function]
                yield node.lineno, evaluate(envelope, names | {parameter: argument})
            case ast.Constant(str(text)):
                form = dict(parse_qsl(text, keep_blank_values=True))
                with suppress(ValueError):
                    yield node.lineno, form if "command" in form else json.loads(form.get("payload", text))


def evaluate(node, names):
    """Evaluates a literal. A name is looked up in the module, and any other expression becomes its source code."""
    match node:
        case ast.Constant(value):
            return value
        case ast.Dict(keys, values):
            return {
                str(evaluate(key, names)): evaluate(value, names)
                for key, value in zip(keys, values, strict=True)
                if key
            }
        case ast.List(items) | ast.Tuple(items):
            return [evaluate(item, names) for item in items]
        case ast.JoinedStr(parts):
            return "".join(
                str(evaluate(part.value if isinstance(part, ast.FormattedValue) else part, names)) for part in parts
            )
        case ast.Name(name) if name in names:
            return evaluate(names[name], {other: value for other, value in names.items() if other != name})
    return ast.unparse(node)


EXTRACTORS = {
    "pywa": pywa,
    "restfb": restfb,
    "line-bot-sdk-java": line_bot_sdk_java,
    "nutgram": nutgram,
    "bolt-python": bolt_python,
}
