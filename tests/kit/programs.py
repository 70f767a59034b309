"""The program under test, and the tools that tests need. A missing one fails the test; it never skips it."""

import functools
import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path

from .waiting import PATIENCE

ROOT = Path(__file__).resolve().parents[2]


def program() -> str:
    """Returns the absolute path of the program in CRANE_BIN, or else of the debug build."""
    path = Path(os.environ.get("CRANE_BIN") or ROOT / "target/debug/crane").absolute()
    if not path.is_file():
        raise FileNotFoundError(f"missing program {path}; build it with `cargo test --no-run`, or set CRANE_BIN")
    return str(path)


def tool(name: str, package: str | None = None) -> str:
    """Returns the path of a program on the PATH. `package` is its Debian package, if that has another name."""
    if not (path := shutil.which(name)):
        raise FileNotFoundError(f"missing program {name}; on Debian, install the package {package or name}")
    return path


def environment(variables: Mapping[str, str] | None = None) -> dict[str, str]:
    """Returns this process's variables with the given ones, and without those that could lead to a real node."""
    settings = ("CRANE__", "CRANE_CONFIG", "CRANE_SERVER", "CRANE_TOKEN")
    return {name: value for name, value in os.environ.items() if not name.startswith(settings)} | dict(variables or {})


def run_crane(
    folder: Path, *arguments: object, code: int | None = 0, variables: Mapping[str, str] | None = None
) -> subprocess.CompletedProcess[str]:
    """Runs a command of the program in a folder, and checks its exit code unless `code` is None."""
    command = [program(), *map(str, arguments)]
    ended = subprocess.run(
        command, cwd=folder, env=environment(variables), capture_output=True, text=True, timeout=PATIENCE
    )
    assert code in (None, ended.returncode), ended
    return ended


@functools.cache
def token_hash(token: str) -> str:
    """Returns the value of `hash` in the settings of a static token."""
    printed = subprocess.check_output([program(), "config", "token", "--stdin"], input=token, text=True)
    return re.findall(r"blake3:\w+", printed)[0]
