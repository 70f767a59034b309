"""The example examples/support while its processes are killed, and an evaluation of an edit of its prompt."""

import os
import subprocess
import sys
from pathlib import Path

import pytest
from kit import ROOT

SCENARIOS = [*(f"chaos.py {name}" for name in ("single", "cluster", "replicated", "control")), "evaluation.py"]


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_the_desk_keeps_its_promises(scenario: str) -> None:
    assert os.geteuid() == 0, "the example has fixed ports, so each scenario needs root for a network of its own"
    path = os.pathsep.join(str(ROOT / folder) for folder in ("sdks/python/src", "examples/support", "tests"))
    command = [ROOT / ".ci/isolated", "900", sys.executable, *scenario.split()]
    subprocess.run(command, cwd=Path(__file__).parent, env={**os.environ, "PYTHONPATH": path}, check=True)
