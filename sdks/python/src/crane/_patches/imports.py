"""Tells when certain modules have been imported, without importing them."""

import sys
from collections.abc import Callable, Collection, Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any


class Finder:
    """Lets the other finders find a module, and stands in for the loader that they name."""

    def __init__(self, names: Collection[str], on_imported: Callable[[str, ModuleType], None]) -> None:
        self._names = names
        self._on_imported = on_imported

    def listen(self) -> None:
        """Joins `sys.meta_path` for good. Leaving would make an import in another thread skip a finder."""
        if self not in sys.meta_path:
            sys.meta_path.insert(0, self)

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        finders = sys.meta_path
        if name not in self._names or self not in finders:
            return None
        # Only the finders behind this one, since one before it may be a hook of this kind that has asked us.
        for finder in finders[finders.index(self) + 1 :]:
            if hasattr(finder, "find_spec") and (spec := finder.find_spec(name, path, target)):
                if hasattr(spec.loader, "exec_module"):
                    loader: Any = _Loader(spec.loader, lambda module: self._on_imported(name, module))
                    spec.loader = loader
                return spec
        return None


class _Loader:
    def __init__(self, loader: Any, on_executed: Callable[[ModuleType], None]) -> None:
        self._loader = loader
        self._on_executed = on_executed

    def exec_module(self, module: Any) -> None:
        if module.__spec__ and module.__loader__ is self:
            module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        self._on_executed(module)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)
