"""The embedded node outlives a killed script for as long as its model call runs."""

import fcntl
import os
import subprocess
import sys
import threading
from pathlib import Path

import pytest
from kit import eventually

import crane
from apps.model import Model, Request

pytestmark = pytest.mark.server_rule


def is_locked(path: Path) -> bool:
    with path.open() as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    return False


@pytest.mark.parametrize("joins", [True, False])
def test_a_call_of_a_killed_script_is_paid_once(joins: bool, tmp_path: Path) -> None:
    released = threading.Event()

    def answer(_: Request) -> str:
        released.wait(60)
        return "Because."

    def start() -> subprocess.Popen[str]:
        env = {name: value for name, value in os.environ.items() if not name.startswith("CRANE_")}
        env["CRANE_BIN"] = crane.testing.binary()
        command = [sys.executable, str(Path(__file__).with_name("asker.py"))]
        pipe = subprocess.PIPE
        return subprocess.Popen(command, cwd=tmp_path, env=env, stdout=pipe, stderr=subprocess.STDOUT, text=True)

    users = tmp_path / "crane-data/attach/users"
    with Model(answer) as model:
        (tmp_path / "crane.toml").write_text(model.config())
        with start() as first:
            try:
                eventually(lambda: len(model.bodies) == 1)
            finally:
                first.kill()
            # The stream ends with `crane attach`, which waits for the end of a node that does not stay.
            first.communicate()
        assert is_locked(users)
        if not joins:
            released.set()
            eventually(lambda: not (tmp_path / "crane-data/node.json").exists())
        with start() as second:
            assert second.stdout
            # Its first line shows that it has its node.
            printed = second.stdout.readline()
            released.set()
            printed += second.stdout.read()
        assert second.returncode == 0 and "Because." in printed, printed
        assert len(model.bodies) == 1
        eventually(lambda: not is_locked(users))
