"""Plain `pytest`, as the README has it: no script of CI has prepared anything."""

import os
import subprocess
import sys

import pytest

from harness import SDKS


def collect(*paths):
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("SDK_", "PYTEST_"))}
    command = [sys.executable, "-m", "pytest", "--collect-only", "-q", "-p", "no:cacheprovider", *paths]
    return subprocess.run(command, cwd=SDKS, env=environment, capture_output=True, text=True)


def test_preparation_comes_before_the_harness_is_imported():
    # Of the folders that import the harness, only this one needs no packages, and so no network.
    result = collect("tests/wires/test_recipes.py")
    assert result.returncode == 0, result.stdout + result.stderr


def test_suites_with_different_packages_are_refused_together():
    result = collect("tests/hosts", "tests/transactions")
    assert result.returncode == pytest.ExitCode.USAGE_ERROR
    assert "the suites ['hosts', 'transactions'] need different packages" in result.stderr
