"""What a gateway, a login page or a broken network may answer in the place of a node."""

import gzip
from collections.abc import Callable, Mapping

JSON = {"content-type": "application/json"}
HTML = {"content-type": "text/html"}
HINTS = b"HTTP/1.1 103 Early Hints\r\nlink: </a>\r\n\r\n"
PAGE = b"<html>Please sign in \x1b]0;title\x07</html>"


def head(status: int, headers: Mapping[str, object], version: str = "1.1") -> bytes:
    lines = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
    return f"HTTP/{version} {status} Odd\r\n{lines}connection: close\r\n\r\n".encode()


def whole(status: int, headers: Mapping[str, str], body: bytes) -> bytes:
    return head(status, {**headers, "content-length": len(body)}) + body


FAILURES: dict[str, tuple[bytes, str]] = {
    "login page": (whole(200, HTML, PAGE), ""),
    "empty success": (whole(200, {}, b""), ""),
    "foreign JSON": (whole(200, JSON, b'{"ok":true}'), ""),
    "half of the JSON": (whole(200, JSON, b'{"heartbeat_ms":5'), ""),
    "compressed": (whole(200, JSON | {"content-encoding": "gzip"}, gzip.compress(b"{}")), "gzip"),
    "cut body": (head(200, JSON | {"content-length": "99"}) + b"{}", ""),
    "bad chunk": (head(200, JSON | {"transfer-encoding": "chunked"}) + b"zz\r\n{}\r\n", ""),
    "bad length": (head(200, JSON | {"content-length": "-1"}), ""),
    "cut head": (b"HTTP/1.1 200 OK\r\ncontent-", ""),
    "not HTTP": (b"SSH-2.0-OpenSSH_9.2\r\n", ""),
    "no response": (b"", ""),
    "redirect": (whole(302, {"location": "/login"}, b""), "redirects to /login"),
    "firewall": (whole(400, HTML, PAGE), "Please sign in"),
    "foreign refusal": (whole(401, JSON, b'{"message":"Unauthorized"}'), "401"),
    "refusal like Crane's": (whole(403, JSON, b'{"error_type":1,"detail":["Forbidden"]}'), "403"),
    "unknown route": (whole(404, HTML, PAGE), "404"),
    "too large": (whole(413, HTML, PAGE), "413"),
    "bad gateway": (whole(502, HTML | {"retry-after": "Fri, 01 Jan 2027 00:00:00 GMT"}, PAGE), "502"),
}
"""Each with what a client's error must say. A worker repeats its request."""


def _chunked(status: int, headers: Mapping[str, str], body: bytes) -> list[bytes]:
    if status == 204:
        return [head(status, headers)]
    chunks = [b"%x;a=b\r\n%b\r\n" % (len(part), part) for part in (body[:7], body[7:]) if part]
    return [head(status, {**headers, "transfer-encoding": "chunked"}), *chunks, b"0\r\ntrailing: 1\r\n\r\n"]


def _trickled(status: int, headers: Mapping[str, str], body: bytes) -> list[bytes]:
    data = whole(status, {name.upper(): value for name, value in headers.items()}, body)
    return [*(data[at : at + 1] for at in range(300)), data[300:]]


SUCCESSES: dict[str, Callable[[int, Mapping[str, str], bytes], list[bytes]]] = {
    "in chunks": _chunked,
    "byte by byte, in capitals": _trickled,
    "without a length": lambda status, headers, body: [head(status, headers, "1.0"), body],
    "after early hints": lambda status, headers, body: [HINTS, whole(status, headers, body)],
}
"""Other ways to write the node's own response, all of which must work."""
