"""Threads through crashes, backups, retention, erasing and upgrades. tests/e2e/erasure looks at the bytes on disk."""

import shutil
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from cluster import Cluster
from files import nodes
from files.api import Api
from workflows.sites import Case, Site, ask, until
from workflows.threads.chats import MARKS, STORES, Chat, allow_hook, command, is_gone, job_result, opened, refusal

pytestmark = MARKS


@pytest.mark.parametrize("store", STORES)
def test_continues_after_node_is_killed(language: str, tmp_path: Path, store: str):
    with opened(language, tmp_path, store=store) as site:
        cases = (chat := Chat(site)).busy()
        gathering = (other := Chat(site)).send("a", {"within": "1h", "limit": 2})
        taken, due = other.send("b"), Chat(site).send("due", delay="1s")
        until(lambda: "signal.1" in cases["b"].steps() and gathering.steps())
        site.restart_node()
        chat.finish(cases)
        other.send("c")
        assert (taken.result()["added"], due.result()["added"]) == (["a", "b", "c"], ["due"])
        site.restart_node()
        assert (chat.state(), other.state()) == (list("abcdef"), list("abc"))


@pytest.mark.long
def test_continues_from_restored_backup(language: str, tmp_path: Path):
    with opened(language, tmp_path) as site:
        cases, folder = (chat := Chat(site)).busy(), site.server.directory
        command(folder, "store", "backup", str(folder / "backup"), "--server", site.server.url)
        chat.stop(all=True)
        site.kill("chat")
        site.server.kill()
        shutil.rmtree(folder / "crane-data")
        assert "nothing is wrong" in command(folder, "check", "--data", "backup")
        command(folder, "store", "restore", "backup", "--data", "crane-data")
        site.server.start()
        site.revive("chat")
        chat.finish(cases)


@pytest.mark.long
@pytest.mark.parametrize("store", STORES)
def test_outlives_retention_of_its_runs(language: str, tmp_path: Path, store: str):
    with opened(language, tmp_path, 'store.retention_age = "2s"', store) as site:
        chat = Chat(site)
        cases = [chat.send("a" * 20_000), chat.send("b", "refund", "fail")]
        until(lambda: chat.line() == (None, [], []))
        # The kill may come before the line has this turn's state, which is then only in a run that is too old.
        other = Chat(site)
        assert site.api("POST", "/runs?wait=60s", other.request("last"))["status"] == "completed"
        site.server.kill()
        time.sleep(2)
        site.server.start()
        until(lambda: all(map(is_gone, cases)))
        assert other.state() == ["last"]
        first, second = chat.turns()
        assert first["result"]["added"] == [first["input"]["text"]] == chat.state() == ["a" * 20_000]
        assert (second["status"], "on purpose" in second["error"]) == ("failed", True)
        (message,) = site.api("POST", "/runs?wait=60s", chat.request("c"))["result"]["interrupted"]
        assert (message["run_id"], message["steps"][0]["output"]) == (cases[1].id, "5 cents")
        with site.server.client() as client:
            job_result(site, {"run_id": client.thread("chat", chat.key).erase(turn=cases[0].id).run_id})
        command(tmp_path, "threads", "erase", "chat", chat.key, "--turn", cases[1].id, "--server", site.server.url)
        assert [turn["input"]["text"] for turn in chat.turns()] == ["c"]


def test_expires_after_keep_but_not_while_turn_is_open_or_delayed(site: Site):
    running, delayed, idle = (Chat(site, "chat_brief") for _ in range(3))
    first, turn = running.hold("a"), running.send("b", "go")
    first.signal("go")
    first.result()
    delayed.send("b", delay="3d")
    delayed.say("a")
    idle.say("a")
    idle.send("b", "fail").end("failed")
    until(lambda: not idle.exists())
    assert (idle.state(), idle.turns(), idle.say("c")) == (None, [], ["c"])
    assert running.state() == delayed.state() == ["a"]
    turn.signal("go")
    delayed.stop(all=True)
    until(lambda: not running.exists() and not delayed.exists())


def test_erases_thread_with_its_runs_and_delayed_messages(site: Site, chat: Chat):
    cases, other = chat.busy(), Chat(site, key=f"{chat.key}0")
    other.say("stays")
    job_result(site, site.api("POST", chat.path("/erase")))
    assert [text for text, case in cases.items() if not is_gone(case)] == []
    assert (chat.exists(), chat.state(), chat.turns(), chat.line()) == (False, None, [], (None, [], []))
    assert (chat.send("new").result(), other.state()) == (
        {"before": [], "added": ["new"], "interrupted": []},
        ["stays"],
    )


def test_erases_one_turn_and_says_that_state_stays(site: Site, chat: Chat):
    cases = [chat.send("a"), chat.send("b", "fail")]
    cases[1].end("failed")
    for case in cases:
        assert "state" in str(job_result(site, site.api("POST", f"{case.path}/erase")))
    assert (chat.turns(), chat.state(), chat.say("c")) == ([], ["a"], ["c"])


@pytest.mark.parametrize("by", ["run", "thread"])
def test_erases_turn_with_messages_that_have_its_result(site: Site, chat: Chat, by: str):
    turn, taken = chat.send("a", {"within": "1h", "limit": 1}), chat.send("b")
    taken.result()
    later = chat.hold("c")
    assert refusal(site, "POST", chat.path("/erase", turn=later.id))[0] == 409
    assert refusal(site, "POST", Chat(site).path("/erase", turn=turn.id))[0] == 404
    assert refusal(site, "POST", chat.path("/erase", turn=""))[0] == 400
    assert refusal(site, "POST", chat.path("/erase"), {"turn": turn.id})[0] == 422
    path = f"{turn.path}/erase" if by == "run" else chat.path("/erase", turn=turn.id)
    report = job_result(site, site.api("POST", path))
    assert (report["runs"], "other turns" in report["note"], is_gone(turn), is_gone(taken)) == (2, True, True, True)
    assert ([one["run_id"] for one in chat.turns()], chat.state()) == ([later.id], ["a", "b"])
    chat.stop()


def test_keeps_file_as_long_as_state_names_it(site: Site):
    """Erasing a run removes the files that nothing else names, without the day that the sweep waits."""
    api, chat = Api(site.server.url), Chat(site, "chat_value")
    old, new = api.store(b"old"), api.store(b"new")
    for case in [chat.put(value=[file]) for file in (old, new)][::-1]:
        case.result()
        job_result(site, site.api("POST", f"{case.path}/erase"))
    assert (api.download(old).status, api.download(new).body) == (404, b"new")
    job_result(site, site.api("POST", chat.path("/erase")))
    assert api.download(new).status == 404


def test_separates_tenants_submitters_and_roles(language: str, tmp_path: Path):
    tokens = {role: f"the-token-of-the-role-{role}" for role in ("admin", "read", "submit", "operate")}
    config = 'tenants.label = "customer"\n'
    for role, token in tokens.items():
        digest = command(tmp_path, "config", "token", "--stdin", input=token).partition("blake3:")[2][:64]
        config += f'api.tokens.{role} = {{ hash = "blake3:{digest}", role = "{role}" }}\n'
    with opened(language, tmp_path, config, token=tokens["admin"]) as site:

        def send(role: str, method: str, path: str, body: object = None) -> tuple[int, Any]:
            return ask(site.server.url, method, path, body, tokens[role])

        gone, stays, nobody = (Chat(site, key="same", tenant=tenant) for tenant in ("acme", "zenith", ""))
        cases, kept = gone.busy(), stays.busy()
        assert nobody.send("own").result()["before"] == []
        assert [one["tenant"] for one in site.api("GET", "/threads?tenant=acme")["threads"]] == ["acme"]
        job_result(site, site.api("POST", "/tenants/acme/erase"))
        assert (gone.exists(), gone.state(), gone.turns(), all(map(is_gone, cases.values()))) == (False, None, [], True)
        stays.finish(kept)

        turn, _ = nobody.hold("a", "inbox"), nobody.send("b")
        other = Case(site, send("submit", "POST", "/runs", nobody.request("c"))[1], "chat")
        turn.signal("go")
        assert (turn.result()["added"], other.result()["added"]) == (["a", "b"], ["c"])

        for method, rest, body, weak, strong in (
            ("PUT", "/state", {"state": ["a"]}, "submit", "operate"),
            ("POST", "/stop", None, "submit", "operate"),
            ("POST", "/erase", None, "operate", "admin"),
        ):
            assert send(weak, method, nobody.path(rest), body)[0] == 403
            assert send(strong, method, nobody.path(rest), body)[0] < 300
        assert send("read", "GET", stays.path())[1]["state"] == list("abcdef")


@pytest.mark.older
@pytest.mark.parametrize("store", ["replicated", "postgres"])
def test_is_refused_until_all_nodes_have_threads(
    language: str, store: str, earlier: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    with ExitStack() as stack:
        with monkeypatch.context() as patch:
            patch.setenv("CRANE_BIN", str(earlier / "crane"))
            if store == "replicated":
                nodes.start(servers := nodes.members(stack, tmp_path, "ab"))
            else:
                servers = list(map(Cluster(stack).join, "ab"))
        for server in servers:
            allow_hook(server)
        site = Site(language, tmp_path, servers[0])
        stack.callback(site.close)
        site.restart_node()
        nodes.wait_until_ready(servers)
        chat, plan = Chat(site), {"plan": {"steps": [{"id": "a", "tool": "echo"}]}}
        declared = ask(site.server.url, "PUT", "/tools/chat", {"workflow": {"thread": {"key": "${input.chat}"}}})
        # The ids of these runs fall to both nodes.
        for _ in range(8):
            said = str(declared) if declared[0] >= 400 else refusal(site, "POST", "/runs", chat.request("a"))[1]
            assert "upgrade" in said
            assert "upgrade" in refusal(site, "POST", "/runs", plan | {"delay": "3d"})[1]
            assert site.api("POST", "/runs?wait=60s", plan)["status"] == "completed"
        assert "upgrade" in refusal(site, "PUT", chat.path("/state"), {"state": 1})[1]
        assert len(site.api("GET", "/runs")) == 8

        servers[1].kill()
        servers[1].start()
        until(lambda: ask(site.server.url, "PUT", Chat(site).path("/state"), {"state": 1})[0] < 300)
        site.spawn("chat", app="threaded")
        chat.finish(chat.busy())
