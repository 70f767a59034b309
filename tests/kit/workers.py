"""Workers of the Python SDK."""

import sys
import textwrap
from collections.abc import Mapping
from pathlib import Path

from .process import Process
from .programs import ROOT


def python_worker(
    folder: Path, source: str, server: str, variables: Mapping[str, str] | None = None, *, name: str = "worker"
) -> Process:
    """Starts a program, whose text may be indented, with the SDK of this tree and the node at the URL `server`."""
    (folder / f"{name}.py").write_text(textwrap.dedent(source), encoding="utf-8")
    variables = {"CRANE_SERVER": server, "PYTHONPATH": str(ROOT / "sdks/python/src"), **(variables or {})}
    return Process(folder, sys.executable, "-u", f"{name}.py", variables=variables, log=f"{name}.log")
