"""Reads the surfaces of a program and its SDKs. As a script, it writes them to the folder of a release.

Usage: surfaces.py RELEASE PROGRAM SDKS     (`.ci/compatibility PROGRAM --write RELEASE` runs it)
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable
from functools import cache
from pathlib import Path

import command_line
import openapi
import settings
import tree
from tree import Tree

HERE = Path(__file__).parent
RELEASES = (HERE / "releases.txt").read_text().split()
"""Their commits, oldest first. Each has a folder of that name."""


def of_python(sdks: Path) -> Tree:
    """Returns the surface of the Python SDK in a folder like sdks/."""
    environment = {**os.environ, "PYTHONPATH": str(sdks / "python/src")}
    return json.loads(subprocess.check_output([sys.executable, HERE / "python_sdk.py"], env=environment))


def of_typescript(sdks: Path) -> Tree:
    """Returns the surface of the TypeScript SDK. SURFACE_TS is a copy of its test/surface.ts beside node_modules."""
    package = sdks / "typescript"
    exports: dict[str, str | dict[str, str]] = json.loads((package / "package.json").read_text())["exports"]
    loaded = [entry if isinstance(entry, str) else entry["default"] for entry in exports.values()]
    files = [package / "src" / Path(file).with_suffix(".ts").name for file in loaded if file.endswith(".js")]
    return json.loads(subprocess.check_output(["tsx", os.environ["SURFACE_TS"], *files]))


_READERS: dict[str, Callable[[Path, Path], Tree]] = {
    "api": lambda program, _: openapi.surface(openapi.document(program)),
    "command-line": lambda program, _: command_line.surface(command_line.help_of(program)),
    "python": lambda _, sdks: of_python(sdks),
    "typescript": lambda _, sdks: of_typescript(sdks),
}
KINDS = (*_READERS, "settings")


@cache
def _read_once(kind: str, program: Path, sdks: Path) -> Tree:
    return _READERS[kind](program, sdks)


def read(release: str, kind: str, program: Path, sdks: Path) -> Tree:
    """Returns a surface of a program or its SDKs. The settings are those for the sample of the release."""
    if kind == "settings":
        return settings.surface(settings.shown(program, sample(release)))
    return _read_once(kind, program, sdks)


def sample(release: str) -> Path:
    """Returns a configuration with each kind of named section that a release has."""
    return HERE / release / "settings.toml"


def fixture(release: str, kind: str) -> Path:
    """Returns the file with a surface of a release."""
    return HERE / release / f"{kind}.txt"


def main(release: str, program: str, sdks: str) -> None:
    """Writes all fixtures of a release."""
    for kind in KINDS:
        surface = read(release, kind, Path(program), Path(sdks))
        if tree.read(tree.write(surface)) != surface:
            sys.exit(f"the surface {kind} has a name that its file cannot hold")
        fixture(release, kind).write_text(tree.write(surface), encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
