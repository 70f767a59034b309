"""The command line of .ci/quick: finds the tests and steps that belong to the changed files."""

import argparse
import json
import shlex
import subprocess
import sys
import tomllib
from fnmatch import fnmatch
from pathlib import Path

import report
import table
from table import ROOT, Step

# What all crates are built with.
WORKSPACE_FILES = ("Cargo.toml", "Cargo.lock", ".cargo/config.toml", ".config/nextest.toml")


def git(*arguments: str) -> list[str]:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).split("\0")[:-1]


def changed_files(base: str) -> list[str]:
    changed = git("diff", "-z", "--name-only", "--no-renames", "--end-of-options", base, "--")
    return changed + git("ls-files", "-z", "--others", "--exclude-standard")


def crate_folders() -> dict[str, str]:
    """Returns the name of each crate below the root, by its folder."""
    metadata = subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version", "1"], cwd=ROOT)
    manifests = {Path(package["manifest_path"]): package["name"] for package in json.loads(metadata)["packages"]}
    return {f"{path.parent.relative_to(ROOT)}/": name for path, name in manifests.items() if path.parent != ROOT}


def touched(files: list[str], key: str) -> list[str]:
    """Returns the values of this key in all rows of `touches` that match a file."""
    rows: list[dict[str, list[str]]] = tomllib.loads(table.TABLE.read_text())["touches"]
    rows = [row for row in rows if any(fnmatch(file, pattern) for file in files for pattern in row["files"])]
    return list(dict.fromkeys(value for row in rows for value in row.get(key, [])))


def test_filter(files: list[str], crates: dict[str, str]) -> str:
    """Returns an expression of nextest, or nothing if the files touch no test in Rust."""
    changed = {name for folder, name in crates.items() for file in files if file.startswith(folder)}
    if any(file.startswith("src/") for file in files):
        changed.add("crane")
    if any(file in WORKSPACE_FILES for file in files):
        changed.update(crates.values())
    # The unit tests of a changed crate and of the crates above it.
    terms = [f"(rdeps(={name}) and default())" for name in sorted(changed)]
    modules = touched(files, "it")
    modules += [Path(file).parts[2].removesuffix(".rs") for file in files if fnmatch(file, "tests/it/*")]
    terms += [f"(binary_id(=crane::it) and test(/^{module}::/))" for module in dict.fromkeys(modules)]
    return " or ".join(terms)


def choose(files: list[str], crates: dict[str, str]) -> list[Step]:
    steps = table.read()
    names = touched(files, "steps")
    if expression := test_filter(files, crates):
        command = f".ci/nextest --profile quick --ignore-default-filter --no-tests warn -E {shlex.quote(expression)}"
        steps["touched-tests"] = Step("touched-tests", table.SHORT, 0, command, needs=["build", "tools"])
        names.append("touched-tests")
    return table.with_needs(steps, names)


def main() -> None:
    parser = argparse.ArgumentParser(".ci/quick", description="Runs the checks of what a change touches.")
    parser.add_argument("base", nargs="?", default="HEAD", metavar="COMMIT", help="what to compare with (HEAD)")
    parser.add_argument("--list", action="store_true", help="only print the steps and their commands")
    arguments = parser.parse_args()
    try:
        files = changed_files(arguments.base)
    except subprocess.CalledProcessError:
        parser.error(f"cannot compare with {arguments.base!r}; name a commit, such as main or HEAD~")
    steps = choose(files, crate_folders())
    if not steps:
        print(f"no check belongs to the {len(files)} files that differ from {arguments.base}; name an older commit")
    elif arguments.list:
        print(*(f"{step.name}: {step.run.strip()}" for step in steps), sep="\n")
    else:
        report.prepare_environment()
        sys.exit(not report.run(steps))


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
