"""Whatever a run's input has, it neither steers the terminal of a worker nor forges an entry of its log."""

import sys
from pathlib import Path

import pytest

from bystanders.programs import execute

PROGRAMS = {"python": ([sys.executable], "logs.py"), "typescript": (["node"], "logs.mjs")}
CONTROLS = "\x1b\x9b\r\u202e\u2066\u2028\U000e0041"
# Other scripts and joined emojis stay as they are.
HARMLESS = "é\u05d0👩\u200d💻"
TEXT = f"{CONTROLS}{HARMLESS}\nFORGED"
SHOWN = rf"\u001b\u009b\u000d\u202e\u2066\u2028\udb40\udc41{HARMLESS}\nFORGED"
PLACES = ["tool logs", "tool fails", "step logs", "step fails", "workflow logs", "workflow fails", "kit warns"]


@pytest.mark.interpreter
def test_control_characters_are_shown_as_text(language: str, tmp_path: Path):
    log = "".join(execute(tmp_path, *PROGRAMS[language], TEXT))

    assert not set(CONTROLS) & set(log)
    assert "\nFORGED" not in log
    assert [place for place in PLACES if f"{place} {SHOWN}" not in log] == []
    assert r"cause \u001b" in log
    assert ('\n  File "' if language == "python" else "\n    at ") in log
