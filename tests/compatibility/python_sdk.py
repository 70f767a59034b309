"""Prints the surface of the package `crane` that Python finds, as JSON: names, signatures, fields and choices."""

import ast
import importlib
import inspect
import json
import re
import sys
import textwrap
from collections.abc import Callable
from types import ModuleType
from typing import Any, Literal, get_args, get_origin

from pydantic import BaseModel
from tree import Tree, leaves, marked


def describe_module(module: ModuleType) -> Tree:
    """Returns the tree of what a module exports, or defines if it has no `__all__`."""
    defined = [name for name, value in vars(module).items() if getattr(value, "__module__", "") == module.__name__]
    tree: Tree = {}
    for name in getattr(module, "__all__", [name for name in defined if name[0] != "_"]):
        value = getattr(module, name)
        if inspect.ismodule(value):
            tree |= describe_module(value)
        elif inspect.isclass(value):
            # A class that its own module exports is described there.
            is_elsewhere = value.__module__ != module.__name__ and "._" not in value.__module__
            tree[f"{module.__name__}.{name}"] = leaves(value.__module__) if is_elsewhere else describe_class(value)
        else:
            tree[f"{module.__name__}.{name}"] = describe_function(value) if callable(value) else {}
    return tree


def describe_class(kind: type) -> Tree:
    """Returns the tree of a class's bases, fields, attributes and methods."""
    bases = [base.__name__ for base in kind.__mro__[1:] if base.__name__[0] != "_" and base is not object]
    tree = leaves(*(f"is {base}" for base in bases))
    own = [base for base in reversed(kind.__mro__) if base.__module__.partition(".")[0] == "crane"]
    for base in own:
        tree |= leaves(*_attributes(base))
        for name, member in vars(base).items():
            if inspect.isroutine(member) and (name[0] != "_" or _is_protocol(name)):
                function = getattr(kind, name)
                tree[f".{name}"] = describe_function(function, is_method=inspect.isfunction(member))
            elif name[0] != "_" and not name.startswith("model_"):
                tree[f".{name}"] = {}
    tree |= leaves(*(f".{name}" for name in getattr(kind, "__dataclass_fields__", ())))
    if issubclass(kind, BaseModel):
        for name, field in kind.model_fields.items():
            tree[f".{name}"] = marked(_choices(field.annotation), field.is_required())
    return tree


def describe_function(function: Callable[..., Any], is_method: bool = False) -> Tree:
    """Returns the tree of how a function is called."""
    signature = inspect.signature(function)
    is_async = inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function)
    tree = leaves("async" if is_async else "sync")
    for position, parameter in enumerate(list(signature.parameters.values())[is_method:], 1):
        is_required = parameter.default is parameter.empty
        match parameter.kind:
            case parameter.VAR_POSITIONAL:
                tree["*"] = {}
            case parameter.VAR_KEYWORD:
                tree |= _options(function) or leaves("**")
            case parameter.POSITIONAL_ONLY:
                tree[f"argument {position}"] = marked(_choices(parameter.annotation), is_required)
            case parameter.POSITIONAL_OR_KEYWORD:
                tree[parameter.name] = marked(_choices(parameter.annotation) | leaves(f"#{position}"), is_required)
            case _:
                tree[parameter.name] = marked(_choices(parameter.annotation), is_required)
    return tree


def _is_protocol(name: str) -> bool:
    return re.fullmatch(r"__(init|call|a?enter|a?exit|a?iter)__", name) is not None


def _attributes(kind: type) -> list[str]:
    """The public attributes that methods assign to."""
    nodes = ast.walk(ast.parse(textwrap.dedent(inspect.getsource(kind))))
    stored = [node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store)]
    return [f".{node.attr}" for node in stored if ast.unparse(node.value) == "self" and node.attr[0] != "_"]


def _options(function: Callable[..., Any]) -> Tree:
    """The keys of `**options: Unpack[Options]`, which may be in an overload only."""
    function = inspect.unwrap(function)
    module = sys.modules[function.__module__]
    pattern = rf"def {function.__name__}\((?:(?!def ).)*?Unpack\[(\w+)\]"
    # Another class of the module may have a method of the same name.
    owner = getattr(module, function.__qualname__.rpartition(".")[0], module)
    if not (found := re.search(pattern, inspect.getsource(owner), re.DOTALL)):
        return {}
    options = getattr(module, found[1])
    return {name: marked({}, name in options.__required_keys__) for name in options.__annotations__}


def _choices(annotation: object) -> Tree:
    if get_origin(annotation) is Literal:
        return leaves(*(f"={value}" for value in get_args(annotation)))
    return {name: {} for part in get_args(annotation) for name in _choices(part)}


if __name__ == "__main__":
    print(json.dumps(describe_module(importlib.import_module("crane"))))
