"""The parser of responses, with bytes that arrive in pieces of every size."""

import pytest

from crane._http.response import Response, whole_body

SIZED = b"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nab\r\ncd"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4;x=y\r\nab\r\n\r\n2\r\ncd\r\n0\r\n"
MESSAGES = [SIZED, b"HTTP/1.1 100 Continue\r\n\r\n" + SIZED, CHUNKED + b"\r\n", CHUNKED + b"Trailer: 1\r\n\r\n"]


def test_parses_same_body_when_split_anywhere():
    for message in MESSAGES:
        for size in range(1, len(message) + 1):
            response = Response()
            for at in range(0, len(message), size):
                assert not response.is_complete
                response.feed(message[at : at + size])
            assert response.is_complete and response.keeps_alive
            assert (response.status, response.take()) == (200, b"ab\r\ncd")


def test_fails_when_cut_anywhere():
    for message in MESSAGES:
        for end in range(1, len(message)):
            response = Response()
            response.feed(message[:end])
            with pytest.raises(ValueError, match="closed"):
                response.feed(b"")


def test_ends_with_connection_when_length_is_missing():
    response = Response()
    response.feed(b"HTTP/1.0 200 OK\r\n\r\nab")
    response.feed(b"")
    assert (response.is_complete, response.keeps_alive, response.take()) == (True, False, b"ab")


def test_takes_short_way_only_for_a_whole_success():
    whole = b"HTTP/1.1 200 OK\r\ncontent-type: a\r\ncontent-length: 6\r\ndate: b\r\n\r\na\r\n\r\nb"
    assert whole_body(whole) == b"a\r\n\r\nb"
    in_body = b"HTTP/1.1 200 OK\r\ndate: b\r\n\r\ncontent-length: 20\r\n"
    others = [whole + b"c", whole.replace(b"200", b"503"), in_body, *(whole[:end] for end in range(len(whole)))]
    assert [other for other in others if whole_body(other) is not None] == []
