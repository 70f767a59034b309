"""Reads signatures, options and their docstrings from the Python SDK, for generate.py. It imports nothing of the SDK.

A line `<!-- python: MODULE:NAME [LABEL] [-MEMBER ...] -->` is followed by the text for a function, a method or a class,
up to the line `<!-- end -->`. LABEL is what users write for it, and `-MEMBER` leaves a member of a class out.
"""

import ast
import re
import sys
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

SOURCE = Path(__file__).resolve().parents[1] / "sdks/python/src/crane"
BLOCK = re.compile(r"(?ms)^<!-- python: ([^\n]*) -->\n.*?^<!-- end -->$")
Function = ast.FunctionDef | ast.AsyncFunctionDef


def plain(node: ast.expr) -> str:
    """Returns a type as users would write it."""
    text = node.value if isinstance(node, ast.Constant) and isinstance(node.value, str) else ast.unparse(node)
    return re.sub(r"Unpack\[(\w+)]", r"\1", text).replace("Later[", "Awaitable[").replace("'", '"')


def described(name: str, docstring: object) -> str:
    if not isinstance(docstring, str):
        sys.exit(f"{name} in the Python SDK is part of the reference; give it a docstring")
    return " ".join(docstring.split())


def signature(label: str, function: Function) -> str:
    returns = plain(function.returns) if function.returns else "None"
    if "property" in map(ast.unparse, function.decorator_list):
        return f"{label}: {returns}"
    for parameter in ast.walk(function.args):
        if isinstance(parameter, ast.arg) and parameter.annotation:
            parameter.annotation = None if parameter.arg == "self" else ast.Name(plain(parameter.annotation))
    parameters = re.sub(r"^self(, /)?(, )?", "", ast.unparse(function.args)).replace("=", " = ").replace("'", '"')
    call = f"{'await ' * isinstance(function, ast.AsyncFunctionDef)}{label}({parameters})"
    return call if function.name == "__init__" else f"{call} -> {returns}"


def function_item(label: str, forms: list[Function], docstring: str | None = None) -> str:
    """Returns the signatures of a function and its docstring. Overloads that narrow `self` are left out."""
    general = [one for one in forms[:-1] or forms if not ast.unparse(one.args).startswith("self:")]
    lines = [f"`{signature(label, one)}`" for one in general]
    return "* " + "\\\n  ".join([*lines, described(label, docstring or ast.get_docstring(forms[-1]))])


def class_items(label: str, cls: ast.ClassDef, left_out: list[str]) -> Iterator[str]:
    for node, following in pairwise([*cls.body, None]):
        if isinstance(node, ast.AnnAssign) and (name := ast.unparse(node.target)) not in left_out:
            docstring = getattr(following.value, "value", None) if isinstance(following, ast.Expr) else None
            default = f" = {ast.unparse(node.value)}" if node.value else ""
            yield f"* `{name}: {plain(node.annotation)}{default}`\\\n  {described(f'{cls.name}.{name}', docstring)}"
    methods = [node for node in cls.body if isinstance(node, Function)]
    for name in dict.fromkeys(one.name for one in methods):
        if not name.startswith("_") and name not in left_out:
            yield function_item(f"{label}.{name}", [one for one in methods if one.name == name])


def block(marker: re.Match[str]) -> str:
    target, *words = marker[1].split()
    module, _, path = target.partition(":")
    label = next((word for word in words if not word.startswith("-")), f"crane.{path}")
    source = (SOURCE / f"{module}.py").read_text()
    owner: Any = ast.parse(source)
    found: list[Any] = [owner]
    for name in path.split("."):
        owner = found[0]
        if not (found := [node for node in owner.body if getattr(node, "name", None) == name]):
            sys.exit(f"the Python SDK has no {target}; correct that line of the reference")
    if isinstance(found[0], ast.ClassDef):
        text = "\n".join(class_items(label, found[0], [word[1:] for word in words if word.startswith("-")]))
    else:
        text = function_item(label, found, ast.get_docstring(owner) if path.endswith(".__init__") else None)
    for constant, value in re.findall(r"(?m)^(_[A-Z_]+) = (\d+)$", source):
        text = re.sub(rf"\b{constant}\b", value, text)
    return f"<!-- python: {marker[1]} -->\n{text}\n<!-- end -->"


def generated(page: str) -> str:
    """Returns a page with all of these blocks up to date."""
    return BLOCK.sub(block, page)
