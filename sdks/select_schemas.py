"""Reduces the OpenAPI document on standard input to the named schemas and those that they use."""

import json
import sys

# Newer servers add values to these, which an installed SDK must accept.
OPEN_ENUMS = {"EventType", "StepKind", "WaitKind", "AnswerableKind"}


def objects(value):
    """Yields every object within a JSON value."""
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from objects(item)


def main():
    schemas = json.load(sys.stdin)["components"]["schemas"]
    wanted, selected = sys.argv[1:], {}
    while wanted:
        name = wanted.pop()
        if name in selected:
            continue
        schema = selected[name] = schemas[name]
        if name in OPEN_ENUMS:
            del schema["enum"]
        for part in objects(schema):
            if "$ref" in part:
                wanted.append(part["$ref"].rpartition("/")[2])
            # Ids are strings everywhere in the SDKs, so that those of runs and of contexts compare equal.
            if part.get("format") == "uuid":
                del part["format"]
    components = {"schemas": dict(sorted(selected.items()))}
    info = {"title": "Crane", "version": "1"}
    json.dump({"openapi": "3.1.0", "info": info, "paths": {}, "components": components}, sys.stdout)


if __name__ == "__main__":
    main()
