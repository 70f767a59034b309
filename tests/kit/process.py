"""A program in the background."""

import atexit
import os
import re
import signal
import subprocess
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from .programs import environment
from .waiting import PATIENCE, eventually

Self = TypeVar("Self", bound="Process")


class Process:
    """A command that runs in a folder, in a process group of its own. It prints to the file `log` there."""

    def __init__(
        self,
        folder: Path,
        *command: object,
        variables: Mapping[str, str] | None = None,
        log: str = "log",
        start: bool = True,
    ) -> None:
        self.folder, self.command = folder, [str(word) for word in command]
        self.variables = dict(variables or {})
        self.log_file = folder / log
        self.log_file.touch()
        self._is_started = False
        if start:
            self.start()

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self: Self) -> Self:
        """Starts it, also after `kill`, and does not wait."""
        variables = environment(self.variables)
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(
                self.command, cwd=self.folder, env=variables, stdout=log, stderr=log, start_new_session=True
            )
        self._is_started = True
        # Ctrl-C does not reach its group.
        atexit.register(self.kill)
        return self

    def kill(self, number: int = signal.SIGKILL) -> None:
        """Sends a signal to it and its children, and waits for its end."""
        if self._is_started:
            with suppress(ProcessLookupError):
                os.killpg(self.process.pid, number)
            self.process.wait(PATIENCE)
            self._is_started = False
            atexit.unregister(self.kill)

    def stop(self) -> None:
        """Ends it as Ctrl-C does."""
        self.kill(signal.SIGINT)

    def close(self) -> None:
        """Ends it for good."""
        self.kill()

    @property
    def log(self) -> str:
        """All that it has printed, in all its starts."""
        return self.log_file.read_text(errors="replace")

    def check_alive(self) -> None:
        """Fails with its log if it has ended."""
        assert self.process.poll() is None, f"{self.command} has ended with {self.process.returncode}:\n{self.log}"

    def printed(self, pattern: str, times: int = 1) -> str:
        """Waits until it has printed a match so often, and returns that match or its group."""

        def look() -> list[str]:
            self.check_alive()
            return re.findall(pattern, self.log)[times - 1 :]

        return eventually(look, lambda: self.log)[0]

    def processor_seconds(self) -> float:
        """Reads the clock that Linux's clock_getcpuclockid(3) names; /proc counts only hundredths of a second."""
        return time.clock_gettime(~self.process.pid << 3 | 2)

    def memory(self, name: str = "VmRSS") -> int:
        """Returns a line of Linux's /proc/PID/status in bytes, such as VmHWM for the peak."""
        return 1024 * int(re.findall(rf"{name}:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[0])
