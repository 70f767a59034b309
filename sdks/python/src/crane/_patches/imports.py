"""Patches modules of other libraries without importing them."""

import functools
import sys
from collections.abc import Callable, Mapping, Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

Patch = Callable[[Any], None]

_PATCHED = "__crane_patched__"


def when_imported(patches: Mapping[str, Patch]) -> None:
    """Calls each function with its module: now if that is loaded, and whenever it is loaded later."""
    sys.meta_path.insert(0, _Finder(patches))
    for name, patch in patches.items():
        if module := sys.modules.get(name):
            patch(module)


def replace(owner: Any, name: str, hook: Any) -> None:
    """Has a method call the hook, with the original as its first argument. A library may be loaded under two names."""
    original = getattr(owner, name)
    if not hasattr(original, _PATCHED):

        @functools.wraps(original)
        def method(*args: Any, **kwargs: Any) -> Any:
            return hook(original, *args, **kwargs)

        setattr(method, _PATCHED, True)
        setattr(owner, name, method)


class _Finder:
    """Lets the other finders find a module, and stands in for the loader that they name."""

    def __init__(self, patches: Mapping[str, Patch]) -> None:
        self._patches = patches

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name not in self._patches:
            return None
        # Only the finders behind this one, since one before it may be a hook of this kind that has asked us.
        for finder in sys.meta_path[sys.meta_path.index(self) + 1 :]:
            if hasattr(finder, "find_spec") and (spec := finder.find_spec(name, path, target)):
                if hasattr(spec.loader, "exec_module"):
                    loader: Any = _Loader(spec.loader, self._patches[name])
                    spec.loader = loader
                return spec
        return None


class _Loader:
    def __init__(self, loader: Any, patch: Patch) -> None:
        self._loader = loader
        self._patch = patch

    def exec_module(self, module: Any) -> None:
        if module.__spec__ and module.__loader__ is self:
            module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        self._patch(module)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)
