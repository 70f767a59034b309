"""The surface of the HTTP API: operations, and the schemas of their requests and responses."""

import json
import re
import subprocess
import tempfile
from pathlib import Path
from typing import Any
from urllib.request import ProxyHandler, build_opener

from tree import REQUIRED, Tree, leaves, marked

Json = dict[str, Any]

_ALWAYS = "(always)"
_METHODS = ("get", "put", "post", "delete", "patch", "head", "options")


def document(program: Path) -> Json:
    """Returns the OpenAPI document that a node of the program serves."""
    command = [program, "serve", "--listen", "127.0.0.1:0"]
    with tempfile.TemporaryDirectory() as home, subprocess.Popen(command, cwd=home, stdout=subprocess.PIPE) as node:
        try:
            for line in node.stdout or ():
                if url := re.search(r"http://127\.0\.0\.1:\d+", line.decode()):
                    with build_opener(ProxyHandler({})).open(f"{url[0]}/api/v1/openapi.json", timeout=60) as response:
                        return json.load(response)
            raise RuntimeError(f"{program} serve has ended without printing its address")
        finally:
            node.kill()


def surface(api: Json) -> Tree:
    """Returns the tree of a document. A schema appears once for requests and once for responses, as it is used."""
    requests, responses = _Schemas(api, "request"), _Schemas(api, "response")
    tree: Tree = {}
    for path, item in api["paths"].items():
        for method in filter(item.__contains__, _METHODS):
            operation = item[method]
            below = tree[f"{method.upper()} {path}"] = leaves(f"id {operation.get('operationId')}")
            for parameter in map(requests.resolve, [*item.get("parameters", []), *operation.get("parameters", [])]):
                values = requests.describe(parameter.get("schema", {}))
                below[f"{parameter['in']} {parameter['name']}"] = marked(values, parameter.get("required", False))
            if body := requests.resolve(operation.get("requestBody", {})):
                below["body"] = marked(requests.content(body), body.get("required", False))
            for status, response in operation["responses"].items():
                response = responses.resolve(response)
                # All errors have the same body, which is in the tree under its own name.
                content = responses.content(response) | leaves(*(f"header {h}" for h in response.get("headers", {})))
                below[status] = content if status < "400" else {}
    return tree | dict(sorted((requests.named | responses.named).items()))


class _Schemas:
    def __init__(self, api: Json, direction: str) -> None:
        self.api = api
        self.direction = direction
        self.named: Tree = {}

    def resolve(self, part: Json) -> Json:
        if "$ref" not in part:
            return part
        *_, kind, name = part["$ref"].split("/")
        return self.api["components"][kind][name]

    def content(self, message: Json) -> Tree:
        return {media: self.describe(body.get("schema", {})) for media, body in message.get("content", {}).items()}

    def describe(self, schema: Json | bool) -> Tree:
        if isinstance(schema, bool):
            return {}
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            if (entry := f"{self.direction} {name}") not in self.named:
                self.named[entry] = {}
                self.named[entry] = self.describe(self.resolve(schema))
            return leaves(name)
        kinds: str | list[str] = schema.get("type", [])
        tree = leaves(*([kinds] if isinstance(kinds, str) else kinds))
        if self.direction == "response":
            tree.pop("null", None)
        tree |= leaves(*(f"={value}" for value in _choices(schema) if value is not None))
        for name, field in schema.get("properties", {}).items():
            mark = [REQUIRED if self.direction == "request" else _ALWAYS] if name in schema.get("required", []) else []
            tree[f".{name}"] = self.describe(field) | leaves(*mark)
        for keyword, name in (("items", "[]"), ("additionalProperties", ".*")):
            if inside := self.describe(schema.get(keyword, False)):
                tree[name] = inside
        for part in schema.get("allOf", []):
            tree = _merge(tree, self.describe(part))
        for option in [*schema.get("oneOf", []), *schema.get("anyOf", [])]:
            # A new kind of object is an addition, although it has required fields.
            described = self.describe(option)
            tree = _merge(tree, {_variant(option): described} if "properties" in option else described)
        return tree


def _choices(schema: Json) -> list[Any]:
    return [schema["const"]] if "const" in schema else schema.get("enum", [])


def _variant(option: Json) -> str:
    """Names an option of `oneOf` by its tag, or else by its first required field."""
    fields: dict[str, Json] = option["properties"]
    tags = [f"{name}={_choices(field)[0]}" for name, field in fields.items() if len(_choices(field)) == 1]
    return "with " + next(iter([*tags, *option.get("required", []), *fields]), "no fields")


def _merge(one: Tree, other: Tree) -> Tree:
    return {name: _merge(one.get(name, {}), other.get(name, {})) for name in one | other}
