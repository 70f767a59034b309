"""Reads the surfaces of a program and its SDKs. As a script, it writes them to release/.

Usage: surfaces.py PROGRAM SDKS     (`.ci/compatibility PROGRAM --write` runs it with the SDKs of the release)
"""

import json
import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import command_line
import openapi
import settings
import tree
from tree import Tree

HERE = Path(__file__).parent


def of_python(sdks: Path) -> Tree:
    """Returns the surface of the Python SDK in a folder like sdks/."""
    environment = {**os.environ, "PYTHONPATH": str(sdks / "python/src")}
    return json.loads(subprocess.check_output([sys.executable, HERE / "python_sdk.py"], env=environment))


def of_typescript(sdks: Path) -> Tree:
    """Returns the surface of the TypeScript SDK. SURFACE_TS is a copy of its test/surface.ts beside node_modules."""
    package = sdks / "typescript"
    exports: dict[str, str] = json.loads((package / "package.json").read_text())["exports"]
    files = [package / "src" / Path(file).with_suffix(".ts").name for file in exports.values() if file.endswith(".js")]
    return json.loads(subprocess.check_output(["tsx", os.environ["SURFACE_TS"], *files]))


KINDS: dict[str, Callable[[Path, Path], Tree]] = {
    "api": lambda program, _: openapi.surface(openapi.document(program)),
    "command-line": lambda program, _: command_line.surface(command_line.help_of(program)),
    "settings": lambda program, _: settings.surface(settings.shown(program)),
    "python": lambda _, sdks: of_python(sdks),
    "typescript": lambda _, sdks: of_typescript(sdks),
}


def fixture(kind: str) -> Path:
    """Returns the file with a surface of the release."""
    return HERE / "release" / f"{kind}.txt"


def main(program: str, sdks: str) -> None:
    """Writes all fixtures."""
    for kind, read in KINDS.items():
        surface = read(Path(program), Path(sdks))
        if tree.read(tree.write(surface)) != surface:
            sys.exit(f"the surface {kind} has a name that its file cannot hold")
        fixture(kind).write_text(tree.write(surface), encoding="utf-8")


if __name__ == "__main__":
    main(*sys.argv[1:])
