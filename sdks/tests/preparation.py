"""A plugin of pytest that runs prepare.bash for the chosen suite.

It is no part of a conftest.py, since those import modules that need its result.
"""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

SDKS = Path(__file__).parent.parent
SUITES = {
    "python/tests": "python",
    "tests/wires": "python",
    "tests/frameworks": "frameworks",
    "tests/hosts": "hosts",
    "tests/transactions": "transactions",
}
"""The argument of `prepare_tests` for each folder that is not in the suite `main`."""


def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    # The scripts of CI prepare before they cut off the network, and the processes of xdist inherit the result.
    if "SDK_BUILD" in os.environ:
        return
    suite = _suite_of(early_config)
    folder = tempfile.TemporaryDirectory(prefix="crane-sdks-")
    early_config.add_cleanup(folder.cleanup)
    script = 'set -euo pipefail; . "$0"; prepare_tests "$@" >&2; env -0'
    command = ["bash", "-c", script, SDKS / "tests/prepare.bash", folder.name, suite]
    for variable in subprocess.check_output(command, text=True).split("\0")[:-1]:
        name, _, value = variable.partition("=")
        os.environ[name] = value


def _suite_of(config: pytest.Config) -> str:
    named = config.known_args_namespace.file_or_dir or ["."]
    paths = [(config.invocation_params.dir / one).resolve() for one in named]
    suites = {next((SUITES[one] for one in SUITES if path.is_relative_to(SDKS / one)), "main") for path in paths}
    # Each of the other suites has what `python` needs.
    if len(suites := suites - {"python"} or suites) > 1:
        raise pytest.UsageError(f"the suites {sorted(suites)} need different packages; run one at a time")
    return suites.pop()
