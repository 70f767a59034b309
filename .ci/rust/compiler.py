"""Runs rustdoc and rustc on one crate, against libraries that are compiled already."""

import os
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
UNSTABLE = {"RUSTC_BOOTSTRAP": "1"}
"""Allows the options that begin with -Z. Cargo must not see it, since build scripts watch it."""


@dataclass(frozen=True)
class Unit:
    """A crate, with the arguments and variables that the compiler needs for it."""

    name: str
    source: Path
    arguments: list[str]
    variables: dict[str, str] = field(default_factory=dict[str, str])

    def document(self, folder: Path) -> Path:
        """Returns the file with rustdoc's JSON. Raises `CalledProcessError` if rustdoc warns."""
        options = ("-Dwarnings", "-Zunstable-options", "--output-format=json", "--document-hidden-items")
        self._run("rustdoc", options, folder, UNSTABLE).check_returncode()
        return folder / f"{self.name}.json"

    def compiles(self, folder: Path) -> bool:
        """Checks the crate as `cargo check` does, and prints its errors."""
        return self._run("rustc", ("--emit=metadata", "--cap-lints=allow"), folder, {}).returncode == 0

    def _run(
        self, tool: str, options: tuple[str, ...], folder: Path, variables: dict[str, str]
    ) -> subprocess.CompletedProcess[bytes]:
        command = [tool, self.source, "--crate-name", self.name, *self.arguments, *options, "--out-dir", folder]
        # The repository's directory selects its toolchain.
        return subprocess.run(command, cwd=ROOT, env=os.environ | self.variables | variables, check=False)
