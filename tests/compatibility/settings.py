"""The surface of the configuration: each setting that `crane config show` lists for a release's settings.toml."""

import json
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from tree import Tree


def shown(program: Path, sample: Path) -> dict[str, Any]:
    """Returns the settings in effect. Raises `ValueError` if the file is refused, as when a setting is missing."""
    command = [program, "config", "show", "--config", sample, "--output", "json"]
    with tempfile.TemporaryDirectory() as home:
        result = subprocess.run(command, cwd=home, env={"KEY": "a"}, capture_output=True, text=True, check=False)
    if result.returncode:
        raise ValueError(f"a configuration of the release is refused: {result.stdout}{result.stderr}")
    return json.loads(result.stdout)


def surface(section: dict[str, Any]) -> Tree:
    """Returns the names of sections and settings, without their values."""
    return {name: {} if isinstance(below.get("origin"), str) else surface(below) for name, below in section.items()}
