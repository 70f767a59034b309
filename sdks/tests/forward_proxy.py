"""Tinyproxy on loopback, as the proxy that users put between their programs and Crane."""

import socket
import subprocess
from collections.abc import Generator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from kit import eventually, reserve_port


@dataclass
class ForwardProxy:
    """A running proxy."""

    address: str
    log: Path

    @property
    def url(self) -> str:
        """Its URL with user and password. A letter of the password is percent-encoded."""
        return f"http://me:p%61ss@{self.address}"

    def requests(self) -> list[str]:
        """The first lines of all requests so far."""
        lines = self.log.read_text().splitlines()
        return [line.rpartition("): ")[2] for line in lines if "Request (file descriptor" in line]


@contextmanager
def forward_proxy(folder: Path) -> Generator[ForwardProxy, None, None]:
    """Runs a proxy that asks for a password."""
    with reserve_port() as port:
        config, log = folder / "tinyproxy.conf", folder / "tinyproxy.log"
        config.write_text(f'Listen 127.0.0.1\nPort {port}\nTimeout 600\nBasicAuth me pass\nLogFile "{log}"\n')

        def is_listening() -> bool:
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        with subprocess.Popen(["tinyproxy", "-d", "-c", config]) as process:
            try:
                eventually(lambda: process.poll() is not None or is_listening())
                assert process.poll() is None
                yield ForwardProxy(f"127.0.0.1:{port}", log)
            finally:
                process.kill()
