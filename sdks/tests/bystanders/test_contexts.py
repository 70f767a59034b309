"""Nothing that outlives a call keeps that call's context. The suite `hosts` has the other runtimes."""

import re
import sys
from pathlib import Path

import pytest

from bystanders.programs import check_contexts
from harness import SDKS

PROGRAMS = {
    # From Python 3.14 on, threads inherit the context with this option.
    "python": ([sys.executable, "-X", "thread_inherit_context=1"], "contexts.py"),
    "typescript": (["node", "--expose-gc"], "contexts.mjs"),
}


@pytest.mark.interpreter
def test_workers_neither_see_nor_keep_the_context_of_a_request(language: str, tmp_path: Path):
    check_contexts(tmp_path, *PROGRAMS[language])


def test_node_without_context_frames_keeps_no_context_either(tmp_path: Path):
    check_contexts(tmp_path, ["node", "--expose-gc", "--no-async-context-frame"], "contexts.mjs")


def test_python_starts_only_detached_threads():
    sources = {path.name: path.read_text() for path in (SDKS / "python/src").rglob("*.py")}
    makers = {name for name, source in sources.items() if re.search(r"threading\.(Thread|Timer)\(", source)}

    assert makers == {"detached.py", "session.py"}
    assert sources["session.py"].count("threading.Thread(") == sources["session.py"].count("detached(self._")
