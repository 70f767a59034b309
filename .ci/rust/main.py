"""The commands of .ci/rust-api."""

import subprocess
import sys
import tempfile
from pathlib import Path

import surface
from artifacts import Artifacts
from compiler import ROOT
from members import surface_of
from reach import promised
from rules import assertions, faults
from workspace import Workspace

FIXTURES = ROOT / "tests/compatibility"
EXAMPLE = "examples/embedded.rs"


def document(artifacts: Artifacts, scratch: Path) -> surface.Surface:
    """Lints all documentation, and returns the public items."""
    for package in artifacts.patches:
        artifacts.library(package).document(scratch)
    return surface_of(Workspace(artifacts.library(package).document(scratch) for package in artifacts.products))


def example_of(release: str) -> str:
    return subprocess.check_output(["git", "show", f"{release}:{EXAMPLE}"], cwd=ROOT, text=True)


def write_release(release: str, checkout: Path, scratch: Path) -> None:
    """Writes the list of what a release offers."""
    if subprocess.call(["git", "diff", "--quiet", release, "--", "*.rs", "*Cargo.*"], cwd=checkout):
        sys.exit(f"the Rust files in {checkout} are not those of {release}; check that commit out there")
    listed = promised(document(Artifacts(checkout), scratch), "crane_client", example_of(release))
    if surface.read(surface.write(listed)) != listed:
        sys.exit("an item has a signature that the list cannot hold")
    (FIXTURES / release).mkdir(exist_ok=True)
    (FIXTURES / release / "rust.txt").write_text(surface.write(listed))


def check(artifacts: Artifacts, scratch: Path) -> None:
    """Compares a build with all releases."""
    names = (FIXTURES / "releases.txt").read_text().split()
    releases = {name: surface.read((FIXTURES / name / "rust.txt").read_text()) for name in names}
    current = document(artifacts, scratch)
    found = list(faults(releases, current))
    # Several releases can have the same example.
    for source, name in {example_of(name): name for name in names}.items():
        (file := scratch / f"embedded-{name}.rs").write_text(source)
        if not artifacts.example(file).compiles(scratch):
            found.append(f"{EXAMPLE} of the release {name} no longer compiles; restore what it uses")
    (file := scratch / "assertions.rs").write_text(assertions(releases.values(), current))
    if not artifacts.program(file).compiles(scratch):
        found.append("a released type that is hidden now must stay Send and Sync; if it is generic, hide only its path")
    if found:
        sys.exit("\n".join(f"error: {fault}" for fault in found))
    print(f"{len(current)} public paths; the items and examples of {', '.join(names)} hold")


def main(scratch: Path) -> None:
    match sys.argv[1:]:
        case []:
            check(Artifacts(ROOT), scratch)
        case ["--write", release, checkout]:
            write_release(release, Path(checkout), scratch)
        case _:
            sys.exit("usage: .ci/rust-api [--write RELEASE CHECKOUT]")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        try:
            main(Path(folder))
        except subprocess.CalledProcessError as error:
            sys.exit(f"error: {error.cmd[0]} {error.cmd[1]} has failed; see its messages above")
