"""The command line of .ci/quick: finds the tests and steps that belong to the changed files."""

import argparse
import json
import re
import shlex
import subprocess
import sys
import tomllib
from dataclasses import replace
from fnmatch import fnmatch
from functools import cache
from pathlib import Path

import report
import table
from table import ROOT, Step

# What all crates are built with.
WORKSPACE_FILES = ("Cargo.toml", "Cargo.lock", ".cargo/config.toml", ".config/nextest.toml")
# The pages whose commands can be run.
PAGE = re.compile(r"((examples/[^/]+|sdks(/[^/]+)?)/)?README\.md|docs/([^/]+|internals/contributing)\.md")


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


@cache
def rows_of_touches() -> list[dict[str, list[str]]]:
    return tomllib.loads(table.TABLE.read_text())["touches"]


def touched(files: list[str], key: str) -> list[str]:
    """Returns the values of this key in all rows of `touches` that match a file."""
    rows = [row for row in rows_of_touches() if any(fnmatch(file, one) for file in files for one in row["files"])]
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
    terms += [f"({expression})" for expression in touched(files, "tests")]
    modules = touched(files, "it")
    modules += [Path(file).parts[2].removesuffix(".rs") for file in files if fnmatch(file, "tests/it/*")]
    terms += [f"(binary_id(=crane::it) and test(/^{module}::/))" for module in dict.fromkeys(modules)]
    return " or ".join(terms)


def usual_tests() -> str:
    """Returns nextest's expression for the tests that are not long, and no benchmarks."""
    settings = tomllib.loads((ROOT / ".config/nextest.toml").read_text())
    return " ".join(settings["profile"]["default"]["default-filter"].split())


def choose(files: list[str], crates: dict[str, str]) -> list[Step]:
    steps = table.read()
    names = touched(files, "steps")
    if expression := test_filter(files, crates):
        # The profile gives `default()` its meaning, but a row of `touches` may name tests outside of it.
        expression = f"({expression}) and {usual_tests()}"
        command = f".ci/nextest --profile quick --ignore-default-filter -E {shlex.quote(expression)}"
        steps["touched-tests"] = Step("touched-tests", table.SHORT, 0, command, needs=["build", "tools"])
        names.append("touched-tests")
    pages = [file for file in files if PAGE.fullmatch(file) and (ROOT / file).exists()]
    if pages:
        steps["manual"] = replace(steps["manual"], run=f'.ci/pages/run "$PROGRAM" {shlex.join(pages)}')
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
    if not files:
        print(f"nothing differs from {arguments.base}; to check commits, name the one before them")
    crates = crate_folders()
    for file in files:
        if not touched([file], "steps") and not test_filter([file], crates):
            print(f"no quick check belongs to {file}; `.ci/run --list` has all steps")
    steps = choose(files, crates)
    if arguments.list:
        print(*(f"{step.name}: {step.run.strip()}" for step in steps), sep="\n")
    elif steps:
        report.prepare_environment()
        sys.exit(not report.run(steps))


if __name__ == "__main__":
    try:
        main()
    except table.TableError as error:
        sys.exit(f"error: {error}")
