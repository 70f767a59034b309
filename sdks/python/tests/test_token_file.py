"""The token in CRANE_TOKEN_FILE. tests/e2e/identity renews it under running workers and streams."""

import re
from pathlib import Path
from unittest.mock import patch

import pytest

from crane._errors import is_retryable
from crane._http.endpoint import Endpoint

URL = "http://127.0.0.1:1"


@pytest.fixture
def file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("CRANE_TOKEN", "")
    monkeypatch.setenv("CRANE_TOKEN_FILE", str(tmp_path / "token"))
    return tmp_path / "token"


def token_in(head: bytes) -> str:
    return "".join(re.findall(r"Authorization: Bearer (.*)\r\n", head.decode()))


def sent(endpoint: Endpoint, path: str = "/runs") -> str:
    return token_in(endpoint.head("GET", path, 0, {}))


def test_each_request_has_the_last_token_that_the_file_has_held(file: Path) -> None:
    file.write_text("first\n")
    endpoint = Endpoint(URL, None)
    seen = [sent(endpoint)]
    for text in ("second", "", "two\r\nlines"):
        file.write_text(text)
        seen.append(sent(endpoint))
    file.unlink()
    assert [*seen, sent(endpoint), sent(Endpoint(URL, None))] == ["first", *["second"] * 5]
    assert sent(endpoint, "/proxy/a") == ""


def test_the_head_of_quick_requests_has_a_new_token_after_a_second(file: Path) -> None:
    file.write_text("first")
    head = Endpoint(URL, None).open_head("POST", "/work", {})
    with patch("crane._http.endpoint.time") as time:
        time.monotonic.side_effect = [5.0, 5.9, 6.0]
        head()
        file.write_text("second")
        assert [token_in(head()), token_in(head())] == ["first", "second"]


def test_the_file_must_hold_a_token_unless_one_is_given(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(ValueError, match=r"^CRANE_TOKEN_FILE [^/]*: No such file or directory$"):
        Endpoint(URL, None)
    file.write_text(" \n")
    with pytest.raises(ValueError, match="token: it is empty"):
        Endpoint(URL, None)
    assert [sent(Endpoint(URL, given)) for given in ("given", "")] == ["given", ""]
    monkeypatch.setenv("CRANE_TOKEN", "variable")
    assert sent(Endpoint(URL, None)) == "variable"


def test_a_refusal_may_pass_only_for_a_file_whose_token_was_accepted(file: Path) -> None:
    file.write_text("first")
    renewed, fixed = Endpoint(URL, None), Endpoint(URL, "fixed")
    assert not is_retryable(renewed.refusal(401, b"", {}))
    renewed.accepted()
    fixed.accepted()
    refusals = [renewed.refusal(401, b"", {}), renewed.refusal(403, b"", {}), fixed.refusal(401, b"", {})]
    assert list(map(is_retryable, refusals)) == [True, False, False]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_reads_the_file_as_windows_saves_it(file: Path, encoding: str) -> None:
    file.write_bytes("\ufefffirst \r\n".encode(encoding))
    assert sent(Endpoint(URL, None)) == "first"
