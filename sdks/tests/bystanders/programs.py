"""Runs the programs of this folder, each on an embedded node of its own."""

import json
import os
import shutil
import subprocess
from pathlib import Path

_OWN = ["own acme", "own globex", "own initech"]
_RESULTS = dict.fromkeys(["run", "running", "late", "replay", "serve"], _OWN) | {"nested": ["own inner"]}


def execute(folder: Path, command: list[str], program: str, *arguments: str) -> tuple[str, str]:
    """Returns what a program has written to its two streams, with the line ends as they were."""
    shutil.copy(Path(__file__).with_name(program), folder)
    (folder / "package.json").write_text("{}")
    (folder / "node_modules").symlink_to(os.environ["SDK_NODE_MODULES"])
    ended = subprocess.run([*command, program, *arguments], cwd=folder, stdin=subprocess.DEVNULL, capture_output=True)
    assert ended.returncode == 0, ended.stderr.decode()
    return ended.stdout.decode(), ended.stderr.decode()


def check_contexts(folder: Path, command: list[str], program: str) -> None:
    """Steps see what their workflow has set, and no worker sees or keeps what a request has set."""
    report = json.loads(execute(folder, command, program)[0])

    # In TypeScript, `serve` passes on the context of its own call, which lasts as long as the worker.
    inherited = {"serve": [f"{place} saw program" for place in ("step", "tool", "workflow")]}
    assert report["seen"] == (inherited if program.endswith(".mjs") else {})
    assert report["results"] == _RESULTS
    assert report["kept"] == []
