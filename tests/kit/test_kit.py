"""The kit's own failures, on which the other tests rely."""

from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import pytest

from kit import Node, Postgres, Relay, Response, Server, eventually, fetch, program, tool


def test_a_wait_that_fails_shows_the_last_value_and_the_explanation() -> None:
    with pytest.raises(AssertionError, match="the last value is 'running'\nthe log"):
        eventually(lambda: "running", lambda: "the log", holds=lambda status: status == "completed", patience=0)


def test_a_missing_program_or_tool_says_what_to_do(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CRANE_BIN", str(tmp_path / "crane"))
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(FileNotFoundError, match="set CRANE_BIN"):
        program()
    with pytest.raises(FileNotFoundError, match="install the package chromium-driver"):
        tool("chromedriver", "chromium-driver")


def test_a_node_that_cannot_start_fails_with_its_log() -> None:
    with pytest.raises(AssertionError, match="no_such_setting"), Node(settings="no_such_setting = 1"):
        pass


def test_a_panic_fails_the_block_of_its_node() -> None:
    step = {"id": "a", "tool": "fail", "input": {"kind": "panic"}, "retry": {"max_attempts": 1}}
    with pytest.raises(AssertionError, match="fail.rs"), Node() as node:
        node.api("POST", "/runs", {"plan": {"steps": [step]}})
        node.printed('"message":"panic"')


def test_a_node_ignores_the_settings_of_the_developer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CRANE__TENANTS__LABEL", "customer")
    with Node() as node, Node(variables={"CRANE__TENANTS__LABEL": "team"}) as control:
        assert [one.api("GET", "/me").get("tenant_label") for one in (node, control)] == [None, "team"]


def test_two_databases_share_neither_data_nor_their_identifier() -> None:
    identifier = "SELECT system_identifier FROM pg_control_system()"
    with Postgres() as first:
        first.sql("CREATE TABLE own ()")
        with Postgres() as second:
            assert second.sql("SELECT to_regclass('own')") == ""
            assert first.sql(identifier) != second.sql(identifier)


def test_a_relay_fails_in_each_way_until_it_is_restored() -> None:
    with ThreadPoolExecutor() as pool, Server(lambda _: Response()) as server, Relay(server.url) as relay:
        relay.answer(Response(404))
        assert fetch(relay.url).status == 404
        relay.refuse()
        with pytest.raises(ConnectionRefusedError):
            fetch(relay.url)
        relay.restore()
        relay.hang()
        held = pool.submit(fetch, relay.url)
        assert wait([held], timeout=0.2).not_done
        assert not server.requests
        relay.restore()
        assert held.result().status == 200
