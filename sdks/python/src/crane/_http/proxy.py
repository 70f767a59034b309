"""An HTTP proxy between the SDK and the nodes."""

import base64
import os
from urllib.parse import SplitResult, unquote_to_bytes, urlsplit

from .._errors import ApiError
from .._support.redaction import without_password
from .response import Response


class Proxy:
    """The address of a proxy, and the header lines that it needs. No message shows its password."""

    def __init__(self, url: str) -> None:
        try:
            parts = urlsplit(url)
            self.host, self.port = parts.hostname or "", parts.port or 80
            is_valid = (
                parts.scheme == "http" and self.host and not (parts.path.strip("/") or parts.query or parts.fragment)
            )
        except ValueError:
            parts, is_valid = None, False
        if not (parts and is_valid):
            raise ValueError(
                f'invalid proxy "{without_password(url)}"; set proxy= or CRANE_PROXY to a URL such as '
                "http://user:password@proxy:3128, with special characters of the password percent-encoded"
            )
        self.address = parts.netloc.rpartition("@")[2]
        self.header_lines = basic_credentials("Proxy-Authorization", parts)

    def tunnel_request(self, host: str, port: int) -> bytes:
        """Returns the request for a tunnel to a node."""
        target = f"[{host}]:{port}" if ":" in host else f"{host.encode('idna').decode()}:{port}"
        return f"CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{self.header_lines}\r\n".encode()

    def check_tunnel(self, response: Response) -> None:
        """Raises `ApiError` if the proxy refuses the credentials, and `ConnectionError` if it has no tunnel."""
        if response.status in (401, 407):
            raise self.unauthorized(response.status)
        if response.status >= 300:
            raise ConnectionError(f"the proxy has answered CONNECT with status {response.status}")

    def unauthorized(self, status: int) -> ApiError:
        """Returns the error for credentials that the proxy has refused."""
        problem = f"the proxy {self.address} wants another user or password; check proxy= or CRANE_PROXY"
        return ApiError(status, problem.encode())


def configured(url: str | None) -> Proxy | None:
    """Returns the proxy at `url`. CRANE_PROXY is the default, and an empty string means none."""
    url = (os.environ.get("CRANE_PROXY", "") if url is None else url).strip()
    return Proxy(url) if url else None


def basic_credentials(header: str, address: SplitResult) -> str:
    """The header line for the user and the password in an address, or "" if it has none."""
    if address.username is None:
        return ""
    credentials = base64.b64encode(unquote_to_bytes(f"{address.username}:{address.password or ''}"))
    return f"{header}: Basic {credentials.decode()}\r\n"
