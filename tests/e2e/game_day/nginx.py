"""The load balancer. As docs/workers.md asks, it balances connections and allows bodies of 64 MiB."""

from collections.abc import Generator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from kit import Node, Process, tool

PAGES = {404: "", 200: "'<html>We will be back soon</html>'", 401: "", 403: "", 502: "", 302: "/sign-in"}
SETTINGS = """
daemon off; master_process off; pid nginx.pid;
events {}
http {
    log_format short '$time_iso8601 port=$server_port status=$status node=$upstream_addr $request $request_time';
    access_log access.log short;
    client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;
    default_type text/html;
    upstream crane { hash $remote_addr$remote_port; %(nodes)s }
    server {
        %(ports)s
        %(pages)s
        client_max_body_size 64m;
        location / { proxy_pass http://crane; proxy_set_header Host $host; }
    }
}
"""


class Nginx(Process):
    """Has a port for each of its clients, so that its log tells them apart."""

    def __init__(self, folder: Path, nodes: Sequence[Node], ports: Mapping[str, int]) -> None:
        self.ports = ports
        parts = {
            "nodes": (f"server {node.address} fail_timeout=1s;" for node in nodes),
            "ports": (f"listen 127.0.0.1:{port};" for port in ports.values()),
            "pages": (f"if (-f {folder}/{status}) {{ return {status} {text}; }}" for status, text in PAGES.items()),
        }
        (folder / "nginx.conf").write_text(SETTINGS % {name: "\n".join(lines) for name, lines in parts.items()})
        command = [tool("nginx", "nginx-light"), "-p", folder, "-c", "nginx.conf", "-e", "stderr"]
        super().__init__(folder, *command, log="nginx.log")

    def url(self, client: str) -> str:
        return f"http://127.0.0.1:{self.ports[client]}"

    @contextmanager
    def serving(self, status: int) -> Generator[None]:
        """Answers everything with one of the `PAGES`. It restarts first, so that no open poll is spared."""
        (switch := self.folder / str(status)).touch()
        self.kill()
        self.start()
        try:
            yield
        finally:
            switch.unlink()

    def pages_served(self, client: str, status: int) -> int:
        return (self.folder / "access.log").read_text().count(f"port={self.ports[client]} status={status} node=- ")
