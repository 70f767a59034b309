"""Steps as undos and as tools of agents, in a fresh process and in a rehearsal. The script is cases/served.ts."""

import json
import shlex
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

import crane
from workflows.provider import Provider
from workflows.sites import command
from workflows.test_embedded import Folder


@pytest.fixture
def folder(tmp_path: Path, provider: Provider) -> Iterator[Folder]:
    (tmp_path / "crane.toml").write_text(provider.config())
    with ExitStack() as stack:
        folder = Folder("typescript", tmp_path, stack)
        folder.script = command("typescript", "served")
        yield folder


@pytest.mark.parametrize(("role", "result"), [("undo", "declined"), ("tool", "found")])
@pytest.mark.short_with(role=["tool"])
def test_next_version_looks_up_call_of_killed_process(folder: Folder, role: str, result: str):
    folder.run(role, CRANE_CODE_VERSION="v1").rest(-signal.SIGKILL)
    output = folder.run(role, CRANE_CODE_VERSION="v2").rest()
    assert "looked up" in output and result in output.partition("result: ")[2]
    assert len(folder.charges()) == 1


def test_rehearsal_accepts_other_retry_and_misses_renamed_undo(folder: Folder):
    folder.run("wait").read_until("Go on")
    url, token = folder.node()
    words = [crane.testing.binary(), "eval", "run", "--open", "--json", "--work", shlex.join(folder.script)]
    for edit, code, verdict in [({"ATTEMPTS": "5"}, 0, "continues"), ({"UNDO": "cancel"}, 1, "cannot_start")]:
        output = folder.start(*words, CRANE_SERVER=url, CRANE_TOKEN=token, **edit).rest(code)
        report, _ = json.JSONDecoder().raw_decode(output, output.index("{"))
        assert [case["verdict"] for case in report["cases"]] == [verdict]
    assert not (folder.path / "charges").exists()
