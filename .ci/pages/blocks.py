#!/usr/bin/env python3
"""Reads the shell blocks of the pages. As a program, it prints one of them as a script for `bash -e`.

    .ci/pages/blocks.py PAGE 'TEXT'      the only block of the page that contains the text

commands.py finds such calls in the scripts of .ci/ and in tests/e2e, and leaves their blocks to them.
"""

import re
import subprocess
import sys
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
# What runs instead of a command that cannot run as written.
EXCEPTIONS = {
    command: instead
    for group in tomllib.loads((HERE / "exceptions.toml").read_text())["group"]
    for command, instead in group["instead"].items()
}
# The benchmarks and the selections of tests, which measurements.py runs.
MEASUREMENT = re.compile(r"(\w+=\S* )*(cargo (bench|quick)|cargo test .*--test |make (bench|verify)|(python3 )?benches/\S+( |\.py$))")
# `bash -e` ignores a failure on the left of `&&`.
MUST_SUCCEED = "\ntest $? = 0"
BLOCK = re.compile(r"(?ms)^ *```(\w*)\n(.*?)^ *```")


def blocks(text):
    """Returns the language and the text of each block."""
    return BLOCK.findall(text)


def find(page, text):
    """Returns the only shell block of a page that contains the text."""
    found = [block for kind, block in blocks((ROOT / page).read_text()) if kind in ("sh", "bash") and text in block]
    assert len(found) == 1, f"{page} has {len(found)} shell blocks with {text!r}; a script of .ci/ needs exactly one"
    return found[0]


def commands(block):
    """Splits a block into whole commands."""
    command = ""
    for line in block.splitlines(keepends=True):
        command += line
        parsed = subprocess.run(["bash", "-n"], input=command, text=True, capture_output=True)
        if not line.endswith("\\\n") and not parsed.stderr:
            if command.strip():
                yield command.strip()
            command = ""
    assert not command, f"invalid shell syntax: {command}"


def without_comment(command):
    return re.sub(r"\s+# .*$", "", command)


if __name__ == "__main__":
    for command in map(without_comment, commands(find(*sys.argv[1:]))):
        command = EXCEPTIONS.get(command, command)
        print(command + MUST_SUCCEED * ("&&" in command))
