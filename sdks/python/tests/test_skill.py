"""The package's guide for coding agents, whose examples are saved under the names in their first lines."""

import re
import subprocess
import sys
from importlib.resources import files
from pathlib import Path

SKILL = files("crane").joinpath("SKILL.md").read_text(encoding="utf-8")


def test_has_front_matter_and_is_short():
    assert re.match(r"---\nname: [a-z-]{1,64}\ndescription: [^\n]{1,1024}\n---\n", SKILL)
    assert len(SKILL.encode()) <= 8000


def test_examples_work_and_find_a_workflow_without_approval(tmp_path: Path):
    def run(*arguments: str) -> str:
        return subprocess.run([sys.executable, *arguments], cwd=tmp_path, capture_output=True, text=True).stdout

    for block in re.findall(r"^```python\n(.*?)^```", SKILL, re.DOTALL | re.MULTILINE):
        (tmp_path / block.split()[1]).write_text(block)
    assert re.fullmatch(r"[0-9a-f-]{36}\n", run("main.py"))
    assert "2 passed" in run("-m", "pytest", "-W", "error::crane.ReplayWarning")
    source = tmp_path / "refunds.py"
    source.write_text(source.read_text().replace("cents > 10_000", "False"))
    assert "1 failed" in run("-m", "pytest", "-x")
