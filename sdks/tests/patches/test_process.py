"""The table has all that the SDK changes, and the changes are taken back."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.interpreter


def problems(*arguments: str) -> list[str]:
    return json.loads(subprocess.check_output([sys.executable, Path(__file__).with_name("process.py"), *arguments]))


def test_process_has_exactly_the_changes_of_the_table():
    assert problems("asyncio") == []


def test_finds_only_the_patch_that_the_table_lacks():
    assert problems("uvloop", "unlisted") == ["at the end: time.sleep is not listed"]
