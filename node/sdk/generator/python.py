"""Writes the `AsyncKaiwa` class of the Python SDK."""

import keyword
from collections.abc import Iterator
from textwrap import indent

from .model import Api, Method, Tree
from .names import pascal_case

HEADER = """# Generated from the OpenAPI description. Do not edit.
# mypy: disable-error-code="no-any-return"

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import cached_property
from typing import TYPE_CHECKING, Unpack

from .._requests import Operation, Paging, RequestOptions, segment
from .client import BaseClient, Namespace

if TYPE_CHECKING:
    from .. import types
"""
CLIENT = '''class AsyncKaiwa(BaseClient):
    """A client for a kaiwa cluster. Its methods raise an `ApiError` if a request fails."""
'''


def module(tree: Tree) -> str:
    return "\n\n".join([HEADER, *classes(tree, [])])


def identifier(name: str) -> str:
    return f"{name}_" if keyword.iskeyword(name) else name


def schemas(api: Api) -> dict:
    """Returns the API's schemas, in which a keyword argument such as `from` is renamed to `from_`."""
    renamed = dict(api.schemas)
    for method in api.methods:
        if method.params:
            schema = api.schemas[method.params]
            renamed[method.params] = schema | {
                "properties": {identifier(name): field for name, field in schema["properties"].items()},
                "required": [identifier(name) for name in schema["required"]],
            }
    return renamed


def class_name(path: list[str]) -> str:
    return "_".join(map(pascal_case, path))


def classes(tree: Tree, path: list[str]) -> Iterator[str]:
    members = []
    for name, node in tree.items():
        if isinstance(node, Method):
            members.append(function(node))
        else:
            yield from classes(node, [*path, name])
            child = class_name([*path, name])
            members.append(
                f"@cached_property\ndef {identifier(name)}(self) -> {child}:\n    return {child}(self._sender)\n"
            )
    header = f"class {class_name(path)}(Namespace):" if path else CLIENT
    yield header + "\n" + indent("\n".join(members), "    ")


def function(method: Method) -> str:
    # The underscore keeps a path parameter apart from a field of the same name.
    inputs = ["self", *(f"{name}_: {'int' if is_integer else 'str'}" for name, is_integer in method.arguments.items())]
    if method.body:
        inputs.append("body: bytes" if method.body == "bytes" else f"body: types.{method.body}")
    inputs += ["/", "*", "request_options: RequestOptions | None = None"]
    if method.params:
        inputs.append(f"**params: Unpack[types.{method.params}]")
    signature = f"{identifier(method.name[-1])}({', '.join(inputs)})"

    result = "bytes" if method.kind == "binary" else f"types.{method.result}" if method.result else "None"
    paging = f"{method.paging!r}, " if method.paging else ""
    params = "params" if method.params else "{}"
    call = f"self._sender.call_{method.kind}({paging}{operation(method)}, {params}, request_options)"
    text = f"{method.summary}\n\n{method.details}".replace("\\", "\\\\").replace('"""', r"\"\"\"")
    docstring = indent(f'"""{text}\n"""', "    ")
    if method.kind in ("list", "sync"):
        return f"def {signature} -> AsyncIterator[{result}]:\n{docstring}\n    return {call}\n"
    return f"async def {signature} -> {result}:\n{docstring}\n    return await {call}\n"


def operation(method: Method) -> str:
    path = method.path.replace("{tenant}/", "{{tenant}}/")
    for name in method.arguments:
        path = path.replace(f"{{{name}}}", f"{{segment({name}_)}}")
    fields = [f'"{method.verb}"', f'f"{path}"' if method.arguments else f'"{method.path}"']
    if method.accepts_key:
        fields.append("accepts_key=True")
    if method.media_type:
        fields.append(f'media_type="{method.media_type}"')
    if method.body:
        fields.append("body=body")
    elif method.media_type and method.query:
        fields.append(f"query={method.query}")
    return f"Operation({', '.join(fields)})"
