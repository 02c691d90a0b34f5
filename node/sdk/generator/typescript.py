"""Writes the `Kaiwa` class of the TypeScript SDK."""

import json
from textwrap import indent

from .model import Method, Tree
from .names import camel_case

HEADER = """// Generated from the OpenAPI description. Do not edit.

import { BaseClient, type RequestOptions, segment } from "./client/client";
import type { Schemas } from "./types";

export * from "./client/index";

/** A client for a kaiwa cluster. Its methods throw a `RequestError` if a request fails. */
export class Kaiwa extends BaseClient {
"""


def module(tree: Tree) -> str:
    members = "".join(f"{comment(node)}readonly {camel_case(name)} = {value(node)};\n" for name, node in tree.items())
    return HEADER + indent(members, "  ") + "}\n"


def value(node: Tree | Method) -> str:
    if isinstance(node, Method):
        return function(node)
    members = "".join(f"{comment(child)}{camel_case(name)}: {value(child)},\n" for name, child in node.items())
    return "{\n" + indent(members, "  ") + "}"


def comment(node: Tree | Method) -> str:
    if not isinstance(node, Method):
        return ""
    lines = f"{node.summary}\n\n{node.details}".replace("*/", "*\\/").splitlines()
    return "/**\n" + "".join(f" * {line}\n" for line in lines) + " */\n"


def function(method: Method) -> str:
    inputs = [
        f"{camel_case(name)}: {'number' if is_integer else 'string'}" for name, is_integer in method.arguments.items()
    ]
    if method.body:
        inputs.append("body: Blob" if method.body == "bytes" else f'body: Schemas["{method.body}"]')
    # Every method has `params`, so that an operation's first optional parameter does not move `options`.
    params = f'Schemas["{method.params}"]' if method.params else "Record<string, never>"
    inputs += [f"params{'' if method.needs_params else '?'}: {params}", "options?: RequestOptions"]

    result = "Blob" if method.kind == "binary" else f'Schemas["{method.result}"]' if method.result else "void"
    returns = f"AsyncGenerator<{result}, void>" if method.kind in ("list", "sync") else f"Promise<{result}>"
    paging = f"{json.dumps(method.paging._asdict())}, " if method.paging else ""
    call = f"this.call{method.kind.capitalize()}({paging}{operation(method)}, params, options)"
    return f"({', '.join(inputs)}): {returns} =>\n  {call}"


def operation(method: Method) -> str:
    path = method.path
    for name in method.arguments:
        path = path.replace(f"{{{name}}}", f"${{segment({camel_case(name)})}}")
    fields = [f'method: "{method.verb}"', f"path: `{path}`"]
    if method.accepts_key:
        fields.append("acceptsKey: true")
    if method.media_type:
        fields.append(f'mediaType: "{method.media_type}"')
    if method.body:
        fields.append("body")
    elif method.media_type and method.query:
        fields.append(f"query: {json.dumps(method.query)}")
    return f"{{ {', '.join(fields)} }}"
