"""The operations and frames of a running node, their text fields, and requests that are built from their schemas.

A field is named by its path: `cc[].name` in a body, `attributes.{key}` and `attributes.*` for the keys and values of a
map, `?name` for a query parameter, `Idempotency-Key` for a header, and `content` for a body that is not JSON.
"""

import re
from dataclasses import dataclass

# As the value of a field, leaves it out of the request.
OMIT = object()
TENANT = "/v1/admin/tenants/{tenant}"
# A string with a pattern is a text field if the pattern accepts one of these.
SAMPLES = ("bcdfghkmnprtvwbcdfgh", "https://example.org/bcdfghkmnprtvwbcdfgh", "/bcdfghkmnprtvwbcdfgh")


@dataclass
class Operation:
    """A route, such as `POST /v1/contacts`, or a frame, such as `FRAME note`. `@` abbreviates `TENANT` in `name`."""

    name: str
    permission: str
    parameters: list
    media_type: str | None = None
    body: dict | None = None
    tag: str = ""

    @property
    def method(self):
        return self.name.split()[0]

    @property
    def path(self):
        return self.name.split()[1].replace("@", TENANT)

    def inputs(self):
        """Yields the path, the schema and `required` of the body and of each parameter outside the path."""
        for parameter in self.parameters:
            if parameter["in"] != "path":
                prefix = "?" if parameter["in"] == "query" else ""
                yield prefix + parameter["name"], parameter["schema"], parameter.get("required", False)
        if self.body is not None:
            yield "content" if self.body.get("type") == "string" else "", self.body, True


class Description:
    """The OpenAPI descriptions of both ports and the AsyncAPI description. `operations` is by name."""

    def __init__(self, node):
        documents = [call("GET", "/openapi.json?strict=true").require().json for call in (node.call_admin, node.call)]
        frames = node.call("GET", "/asyncapi.json?strict=true").require().json
        self.schemas, operations = {}, []
        for document in (frames, *documents):
            self.schemas |= document["components"]["schemas"]
        for document in documents:
            for path, methods in document["paths"].items():
                for method, one in methods.items():
                    name = f"{method.upper()} {path.replace(TENANT, '@')}"
                    media_type, content = next(iter(one.get("requestBody", {}).get("content", {None: {}}).items()))
                    body = content.get("x-itemSchema", content.get("schema"))
                    permission, parameters = one.get("x-permission", ""), one.get("parameters", [])
                    operations.append(Operation(name, permission, parameters, media_type, body, one["tags"][0]))
        for key, frame in frames["channels"]["socket"]["messages"].items():
            if key.startswith("client_"):
                operations.append(
                    Operation(f"FRAME {frame['name']}", frame["x-permission"], [], None, frame["payload"])
                )
        # The description has this JSON as the `text` of a message, so no schema refers to it.
        operations.append(Operation("JSON RichMessage", "customer", [], None, self.schemas["RichMessage"]))
        self.operations = {operation.name: operation for operation in operations}

    def resolve(self, schema):
        """Returns the name of a referenced schema, or `None`, and the schema itself."""
        if "$ref" not in schema:
            return None, schema
        name = schema["$ref"].rpartition("/")[2]
        return name, self.resolve(self.schemas[name])[1]

    def fields(self, operation):
        """Returns the paths of the operation's text fields."""
        return {field for path, schema, _ in operation.inputs() for field in self.text_fields(schema, path)}

    def text_fields(self, schema, path, outer=()):
        name, schema = self.resolve(schema)
        if name in outer:
            return
        outer += (name,) if name else ()
        if is_text(schema):
            yield path
        for variant in schema.get("oneOf", []) + schema.get("anyOf", []) + schema.get("allOf", []):
            yield from self.text_fields(variant, path, outer)
        for inner_path, inner in children(schema, path):
            yield from self.text_fields(inner, inner_path, outer)

    def build(self, schema, path, choose, given, is_required=True, outer=()):
        """Returns a value that has the required fields, the fields in `given` and the text fields, or `OMIT`.

        `given` has values by path or by the name of a schema. `choose(path, schema, is_required)` returns the value
        of a text field, or `OMIT`. Of several variants, the first that gets any of these values is used.
        """
        name, schema = self.resolve(schema)
        if path in given:
            return given[path]
        if name in outer or name in given:
            return given.get(name, OMIT) if is_required else OMIT
        outer += (name,) if name else ()
        if is_text(schema):
            return choose(path, schema, is_required)

        def build(inner, inner_path, is_required):
            return self.build(inner, inner_path, choose, given, is_required, outer)

        if variants := schema.get("oneOf", schema.get("anyOf")):
            values = (build(variant, path, False) for variant in variants)
            value = next((value for value in values if value is not OMIT), OMIT)
            return build(variants[0], path, True) if value is OMIT and is_required else value
        if "array" in types(schema):
            item = build(schema.get("items") or {}, f"{path}[]", is_required and schema.get("minItems", 0) > 0)
            return [item] if item is not OMIT else [] if is_required else OMIT
        if "object" not in types(schema) and "allOf" not in schema:
            return example(schema) if is_required else OMIT
        parts = [self.resolve(part)[1] for part in schema.get("allOf", [])] + [schema]
        properties = {key: inner for part in parts for key, inner in part.get("properties", {}).items()}
        value = {key: build(inner, join(path, key), False) for key, inner in properties.items()}
        entries = dict(children(schema, path)).get(join(path, "*"))
        if entries and (entry := build(entries, join(path, "*"), False)) is not OMIT:
            value[build(keys(schema), join(path, "{key}"), True)] = entry
        if not is_required and all(inner is OMIT for inner in value.values()):
            return OMIT
        for key in (key for part in parts for key in part.get("required", []) if value.get(key) is OMIT):
            value[key] = build(properties[key], join(path, key), True)
        return {key: inner for key, inner in value.items() if OMIT not in (key, inner)}


def join(path, key):
    return f"{path}.{key}" if path else key


def types(schema):
    kind = schema.get("type", [])
    return [kind] if isinstance(kind, str) else kind


def keys(schema):
    return {"type": "string"} | schema.get("propertyNames", {})


def children(schema, path):
    """Yields the path and the schema of the properties, items, keys and values directly in `schema`."""
    for key, inner in schema.get("properties", {}).items():
        yield join(path, key), inner
    if isinstance(schema.get("items"), dict):
        yield f"{path}[]", schema["items"]
    if isinstance(values := schema.get("additionalProperties"), dict):
        yield join(path, "{key}"), keys(schema)
        yield join(path, "*"), values or {"type": "string"}


def is_text(schema):
    """Returns whether a schema accepts free text. That includes one that accepts any JSON."""
    if schema.keys() & {"enum", "const", "oneOf", "anyOf", "allOf", "properties"} or schema.get("format") == "date":
        return False
    return (not types(schema) or "string" in types(schema)) and any(
        re.search(schema.get("pattern", ""), sample) for sample in SAMPLES
    )


def example(schema):
    """Returns a valid value for a schema that is neither text nor a container."""
    for key in ("const", "example"):
        if key in schema:
            return schema[key]
    if values := schema.get("enum", schema.get("examples")):
        return values[0]
    return False if "boolean" in types(schema) else max(schema.get("minimum", 1), 1)
