"""Parses an HTTP/1.1 response (RFC 9112) from bytes as they arrive. No network.

`http.client` does not work with asyncio, and its parser costs more than all the rest of a quick task.
"""

_LINE_BYTES = 64 * 1024


def whole_body(data: bytes) -> bytes | None:
    """The body, if these bytes are a whole response with status 200 as a node writes it.

    That is the usual case, and `Response` takes several times as long for it. If the response ends the connection, the
    next read shows that.
    """
    head, _, body = data.partition(b"\r\n\r\n")
    is_whole = data.find(b"\ncontent-length: %d\r" % len(body), 0, len(head) + 1) > 0
    return body if is_whole and body and head.startswith(b"HTTP/1.1 200 ") else None


class Response:
    """One response. `status` is 0 until its head is complete; the names of `headers` are in lower case."""

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[str, str] = {}
        self.is_complete = False
        self.keeps_alive = False
        self.wants_body = False
        """Whether the server has answered `Expect: 100-continue` with a yes."""
        self._buffer = bytearray()
        self._body = bytearray()
        self._is_chunked = False
        # Without a length or chunks, the body ends with the connection.
        self._remaining: int | None = None

    @property
    def encoding(self) -> str:
        """How a gateway has compressed the body although nobody has asked for that, if it has."""
        return self.headers.get("content-encoding", "").removeprefix("identity")

    @property
    def is_of_node(self) -> bool:
        """Whether the head is that of a node's JSON."""
        is_json = self.headers.get("content-type") == "application/json" and not self.encoding
        return is_json and "x-request-id" in self.headers and "x-content-type-options" in self.headers

    def feed(self, data: bytes) -> None:
        """Adds bytes; empty ones mean that the connection has ended. Raises `ValueError` for an invalid response."""
        if not data:
            if not self.status or self._is_chunked or self._remaining:
                raise ValueError("the connection was closed")
            self.is_complete, self.keeps_alive = True, False
            return
        self._buffer += data
        while not self.status:
            if not self._parse_head():
                return
        if self._is_chunked:
            self._parse_chunks()
            return
        piece = self._buffer[: self._remaining]
        self._buffer.clear()
        self._body += piece
        if self._remaining is not None:
            self._remaining -= len(piece)
            self.is_complete = self._remaining == 0

    def take(self) -> bytes:
        """Returns the part of the body that has arrived since the last call."""
        body = bytes(self._body)
        self._body.clear()
        return body

    def _find(self, end: bytes) -> int:
        at = self._buffer.find(end)
        if at < 0 and len(self._buffer) > _LINE_BYTES:
            raise ValueError("invalid HTTP in the response")
        return at

    def _parse_head(self) -> bool:
        if not b"HTTP/1.".startswith(self._buffer[:7]):
            raise ValueError("the response is not HTTP/1")
        end = self._find(b"\r\n\r\n")
        if end < 0:
            return False
        first, *lines = self._buffer[:end].decode("latin-1").split("\r\n")
        del self._buffer[: end + 4]
        status = int(first[9:12])
        if status < 200:
            self.wants_body |= status == 100
            return True
        self.status = status
        for line in lines:
            name, _, value = line.partition(":")
            self.headers[name.lower()] = value.strip()
        if status in (204, 304):
            self._remaining = 0
        elif "transfer-encoding" in self.headers:
            self._is_chunked = True
        elif "content-length" in self.headers:
            self._remaining = _size(self.headers["content-length"], 10)
        closes = first.startswith("HTTP/1.0") or "close" in self.headers.get("connection", "").lower()
        # After a refusal, the server may not have read the whole request.
        self.keeps_alive = status < 300 and not closes
        return True

    def _parse_chunks(self) -> None:
        while (line := self._find(b"\r\n")) >= 0:
            size = _size(self._buffer[:line].decode().partition(";")[0], 16)
            if size == 0:
                self.is_complete = self._find(b"\r\n\r\n") >= 0
                return
            end = line + 2 + size
            if len(self._buffer) < end + 2:
                return
            self._body += self._buffer[line + 2 : end]
            del self._buffer[: end + 2]


def _size(digits: str, base: int) -> int:
    size = int(digits, base)
    if size < 0:
        raise ValueError(f"invalid length {size} in the response")
    return size
