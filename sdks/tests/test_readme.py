"""Runs the examples of a README as they stand, in an empty folder.

A block that begins with a file's name in a comment is saved; `sh` blocks are run; a `text` block is part of the
output of the command before it. The examples begin behind the installation, which .ci/installs performs.
"""

import os
import re
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest
from kit import eventually, reserve_port

import crane
from harness import SDKS


@pytest.mark.timeout(300)
def test_examples_work_when_copied(language: str, tmp_path: Path, capfd: pytest.CaptureFixture[str]):
    readme = (SDKS / language / "README.md").read_text().split("## Start in five minutes")[1]
    (tmp_path / "node_modules").symlink_to(os.environ["SDK_NODE_MODULES"])
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/crane").symlink_to(crane.testing.binary())
    environment = {name: value for name, value in os.environ.items() if not name.startswith("CRANE_")}
    environment["PATH"] = f"{tmp_path / 'bin'}:{Path(sys.executable).parent}:{os.environ['PATH']}"
    output, checked = "", 0
    with ExitStack() as stack:
        for kind, block in re.findall(r"^```(\w+)\n(.*?)^```", readme, re.DOTALL | re.MULTILINE):
            if kind == "text":
                assert block.strip() in output
                checked += 1
            elif kind != "sh":
                (tmp_path / block.split()[1]).write_text(block)
            elif block.startswith("crane serve"):
                environment["CRANE_SERVER"] = serve(block, tmp_path, environment, stack)
            else:
                output = subprocess.check_output(["bash", "-euc", block], cwd=tmp_path, env=environment, text=True)
    assert checked == 2
    assert "has the warning" not in capfd.readouterr().err
    check_types(language, tmp_path)


def serve(command: str, folder: Path, environment: dict[str, str], stack: ExitStack) -> str:
    """Runs the command of the second terminal on a free port, and waits until it is ready."""
    address = f"127.0.0.1:{stack.enter_context(reserve_port())}"
    environment = {**environment, "CRANE__API__LISTEN": address}
    server = stack.enter_context(subprocess.Popen(["bash", "-c", f"exec {command}"], cwd=folder, env=environment))
    stack.callback(server.terminate)
    show = [crane.testing.binary(), "tools", "show", "charge", "--server", f"http://{address}"]
    eventually(lambda: server.poll() is not None or subprocess.run(show, capture_output=True).returncode == 0)
    return f"http://{address}"


def check_types(language: str, folder: Path) -> None:
    """Checks the examples against the installed package."""
    if language == "python":
        (folder / "pyrightconfig.json").write_text('{"typeCheckingMode": "strict", "include": ["*.py"]}')
        command = f"pyright --pythonpath {sys.executable}"
    else:
        command = "tsc --strict --noEmit --skipLibCheck --module nodenext --lib es2023 *.mts"
    subprocess.run(command, shell=True, cwd=folder, check=True)
