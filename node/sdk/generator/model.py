"""Reads the OpenAPI description into a tree of methods that does not depend on the language."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Literal, NamedTuple

from .names import method_name, pascal_case

JSON = "application/json"
# The handwritten upload and download methods call these.
HANDWRITTEN = [(verb, "/v1/files/{file}") for verb in ("get", "head", "patch")]
# Each pagination style's cursor parameter, and the response field with its next value.
CURSORS = [("cursor", "next_cursor"), ("after", "next_cursor"), ("after", "next_after"), ("after", "next")]


class Paging(NamedTuple):
    cursor: str
    items: str
    next: str


@dataclass
class Method:
    """A method of the SDKs. Types are given as names of schemas."""

    name: list[str]
    verb: str
    path: str
    summary: str
    details: str
    accepts_key: bool
    # The path parameters, with whether each is an integer.
    arguments: dict[str, bool]
    query: list[str]
    # The method returns a parsed body, bytes, the items of all pages, or pages of changes.
    kind: Literal["json", "binary", "list", "sync"] = "json"
    result: str | None = None
    paging: Paging | None = None
    media_type: str | None = None
    # The type of a body whose fields cannot be part of `params`, or "bytes".
    body: str | None = None
    params: str | None = None
    needs_params: bool = False


Tree = dict[str, "Tree | Method"]


class Api:
    """The API's methods and schemas. It adds a schema for each method's parameters and for each anonymous type."""

    def __init__(self, description: dict):
        self.schemas = dict(description["components"]["schemas"])
        self.methods: list[Method] = []
        for path, operations in sorted(description["paths"].items()):
            for verb, operation in operations.items():
                # An operation that only redirects is for browsers.
                if successes(operation) and (verb, path) not in HANDWRITTEN:
                    self.methods.extend(self.read(verb, path, operation))

    def tree(self) -> Tree:
        """Returns the methods by namespace. Raises `ValueError` if two have the same name."""
        root: Tree = {}
        for method in self.methods:
            node = root
            for word in method.name[:-1]:
                node = node.setdefault(word, {}) if isinstance(node, dict) else node
            if not isinstance(node, dict) or method.name[-1] in node:
                raise ValueError(
                    f"the name {'.'.join(method.name)} of {method.path} is taken: see OVERRIDES in names.py"
                )
            node[method.name[-1]] = method
        return root

    def read(self, verb: str, path: str, operation: dict) -> Iterator[Method]:
        """Yields an operation's method, and its `download`, `list_all` or `sync` variant."""
        contents = {
            key: value for response in successes(operation) for key, value in response.get("content", {}).items()
        }
        query = parameters(operation, "query")
        result = contents.get(JSON, {}).get("schema", {})
        fields = self.resolve(result).get("properties", {})
        paging = paging_of(query, fields)
        is_binary = bool(contents) and JSON not in contents
        method = Method(
            name=method_name(verb, path, is_paged=paging is not None, is_binary=is_binary),
            verb=verb.upper(),
            path=path,
            summary=operation["summary"],
            details=details(verb, path, operation),
            accepts_key="Idempotency-Key" in parameters(operation, "header"),
            arguments=self.arguments(path, operation),
            query=list(query),
            kind="binary" if is_binary else "json",
        )
        if JSON in contents and len(contents) > 1 and "format" in query:
            download = variant(method, "download", "Returns the file in the given `format`.", kind="binary")
            yield self.with_input(download, query, operation)
            del query["format"]
        if JSON in contents:
            method.result = self.define(result, *method.name, "response")
        yield self.with_input(method, query, operation)

        if paging and path.startswith("/v1/changes/"):
            yield variant(method, "sync", "Yields pages until it has caught up. Store each page's `next`.", kind="sync")
        elif paging and not path.endswith("/feed"):  # The feed has no last page.
            item = self.define(fields[paging.items]["items"], *method.name, "item")
            yield variant(method, "list_all", "Yields the items of all pages.", kind="list", result=item, paging=paging)

    def arguments(self, path: str, operation: dict) -> dict[str, bool]:
        described = parameters(operation, "path")
        # The client fills in its own tenant, unless the tenant is the object of the operation.
        names = re.findall(r"{(\w+)}", path.replace("{tenant}/", ""))
        return {name: self.resolve(described[name]["schema"]).get("type") == "integer" for name in names}

    def with_input(self, method: Method, query: dict, operation: dict) -> Method:
        """Sets the method's input. The query parameters and the fields of a JSON body form one object."""
        fields = {name: query_schema(given) for name, given in query.items()}
        required = [name for name, given in query.items() if given.get("required")]
        if contents := operation.get("requestBody", {}).get("content"):
            method.media_type = JSON if JSON in contents else min(contents)
            schema = contents[method.media_type].get("schema", {})
            body = self.resolve(schema)
            if not method.media_type.endswith(("/json", "+json")):
                method.body = "bytes"
            elif is_record(body) and fields.keys().isdisjoint(body.get("properties", {})):
                fields |= body.get("properties", {})
                required += body.get("required", [])
            else:
                method.body = self.define(schema, *method.name, "body")
        if fields:
            method.params = self.define(
                {"type": "object", "properties": fields, "required": required}, *method.name, "params"
            )
            method.needs_params = bool(required)
        return method

    def resolve(self, schema: dict) -> dict:
        return self.schemas[schema["$ref"].rpartition("/")[2]] if "$ref" in schema else schema

    def define(self, schema: dict, *words: str) -> str:
        """Returns the name of a schema. An anonymous one is added under a name made of `words`."""
        if "$ref" in schema:
            return schema["$ref"].rpartition("/")[2]
        name = pascal_case(*words)
        if self.schemas.setdefault(name, schema) != schema:
            raise ValueError(f"the type name {name} is taken: see OVERRIDES in names.py")
        return name


def successes(operation: dict) -> list[dict]:
    return [response for status, response in operation["responses"].items() if status.startswith("2")]


def parameters(operation: dict, location: str) -> dict[str, dict]:
    return {given["name"]: given for given in operation.get("parameters", []) if given["in"] == location}


def query_schema(parameter: dict) -> dict:
    """Returns the schema of a query parameter. An optional one can be null, like the cursor of a first page."""
    schema = parameter["schema"] if parameter.get("required") else {"oneOf": [parameter["schema"], {"type": "null"}]}
    return {**schema, "description": parameter.get("description", "")}


def is_record(schema: dict) -> bool:
    """Returns whether a schema is an object with a fixed set of fields."""
    additional = schema.get("additionalProperties")
    return additional is False or (additional is None and "properties" in schema)


def paging_of(query: dict, fields: dict) -> Paging | None:
    for cursor, next_cursor in CURSORS:
        if cursor in query and next_cursor in fields:
            arrays = [name for name, schema in fields.items() if schema.get("type") == "array"]
            (items,) = ["changes"] if "changes" in arrays else arrays
            return Paging(cursor, items, next_cursor)
    return None


def details(verb: str, path: str, operation: dict) -> str:
    route = f"`{verb.upper()} {path}`. Requires: `{operation.get('x-permission', 'public')}`."
    return f"{route}\n\n{operation.get('description', '')}".strip()


def variant(method: Method, name: str, note: str, **changes) -> Method:
    return replace(method, name=[*method.name[:-1], name], summary=f"{method.summary} {note}", **changes)
