"""Names that a module imports at their first use. The API's models take a third of the time to import the SDK, and a
program that only has workflows needs none of them.
"""

import importlib
from collections.abc import Mapping
from typing import Any

from .frames import PACKAGE


def export(namespace: dict[str, Any], sources: Mapping[str, str]) -> None:
    """Gives the module with these globals each name of `sources`: that module of the package, or a member of it."""

    def load(name: str) -> Any:
        if name not in sources:
            raise AttributeError(f"module {namespace['__name__']!r} has no attribute {name!r}")
        module = importlib.import_module(f".{sources[name]}", PACKAGE)
        namespace[name] = module if name == sources[name] else getattr(module, name)
        return namespace[name]

    namespace.update(__getattr__=load, __dir__=lambda: sorted({*namespace, *sources}))
