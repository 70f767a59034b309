"""With CRANE_REPLAY_GROUP, an unchanged program serves the replays of that group, and has no effect."""

import json
import os
import shlex
import subprocess
import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

import crane
from forks import WorkerPopen
from harness import IS_FULL
from proxy import Exchange, Proxy
from workflows.generator import Generator
from workflows.programs import Program, attempt, call, gather, model, step, value, wait, workflow
from workflows.provider import Provider
from workflows.sites import Case, Site, ask, command, until
from workflows.test_random import SEED, send_signals

PROGRAMS = int(os.environ.get("CRANE_WORKFLOW_PROGRAMS", 60 if IS_FULL else 10))


class Replays:
    """A group of replays, and its workers."""

    def __init__(self, site: Site, stack: ExitStack) -> None:
        self.site = site
        self.group = f"replay:{uuid.uuid4().hex}"
        self._stack = stack

    def launch(self, app: str, *arguments: str, **variables: str) -> subprocess.Popen[bytes]:
        """Starts a program as a replay worker."""
        variables = {**os.environ, "CRANE_SERVER": self.site.server.url, "CRANE_REPLAY_GROUP": self.group, **variables}
        with (self.site.folder / "log").open("ab") as log:
            words = [*command(self.site.language, app), *arguments]
            start = subprocess.Popen[bytes] if app == "script" else WorkerPopen[bytes]
            process = start(words, cwd=self.site.folder, env=variables, stdout=log, stderr=log)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)
        return process

    def hire(self, flow: str = "program", app: str = "interpreter", **more: Any) -> subprocess.Popen[bytes]:
        """Starts a worker as `Site.spawn` does, and waits until it serves."""
        ready = self.site.folder / uuid.uuid4().hex
        settings = {"flow": flow, "ready": ready.name, "lease": 300, "slots": 64, "workflow_slots": 1000, **more}
        process = self.launch(app, json.dumps(settings))
        until(lambda: ready.exists() or process.poll() is not None)
        assert ready.exists(), self.site.log()
        return process

    def of(self, source: Case, *program: Program) -> Case:
        """Replays a run when it has ended. With a program, that is the new code."""
        source.rest()
        if program:
            source.deploy(*program)
        return source.fork(replay=True, worker_group=self.group)


@pytest.fixture
def replays(site: Site) -> Iterator[Replays]:
    with ExitStack() as stack:
        yield Replays(site, stack)


@pytest.fixture
def alone(language: str, tmp_path: Path) -> Iterator[Replays]:
    """Replays on a node without other runs and declarations."""
    with ExitStack() as stack:
        site = Site(language, tmp_path, stack.enter_context(crane.testing.server()))
        stack.callback(lambda: print(site.log()))
        stack.callback(site.close)
        yield Replays(site, stack)


def effects(site: Site) -> int:
    """How many bodies of steps and tools have run, for any run and in any worker."""
    return sum("target" in entry for entries in site.journal().values() for entry in entries)


def real_runs(site: Site) -> int:
    """Lists leave replays out."""
    return len(site.api("GET", "/runs"))


def paid(target: str, text: str = "a") -> Program:
    """A call whose result no other execution has."""
    return call(target, text, how={"receipt": True})


def test_gives_same_result_without_model_call_or_effect(site: Site, replays: Replays, provider: Provider):
    source = site.start(
        paid("mail"),
        gather(paid("charge", "{last}"), paid("pay", "{last}"), paid("look")),
        value("{uuid} {now} {random}"),
        model("llm", "about {last}"),
        model("agent", "book it"),
        workflow(paid("post"), paid("book", "{last}")),
        workflow(paid("hire"), child=True),
        step(paid("mail", "inside")),
        attempt(call("post", "b", how={"fail": "declined"})),
        paid("refund"),
        wait("signal", "go"),
    )
    source.reply("refund.1", "approve")
    source.signal("go")
    result, before = source.result(), (effects(site), len(provider.prompts))
    replays.hire()
    assert replays.of(source).result() == result
    assert (effects(site), len(provider.prompts)) == before
    assert source.notes().count("attempt") > 1, "the function has run again, and has seen the id of its source"


@pytest.mark.only_in("python")
def test_asks_model_anew_and_answers_moved_calls_from_record(site: Site, replays: Replays, provider: Provider):
    source = site.start(model("llm", "old"), paid("charge"), paid("book"), paid("mail"))
    (_, charged, booked, _), before = source.result(), effects(site)
    replays.hire()
    # A label gives the call another id, so only its input finds the result.
    labeled = call("charge", how={"receipt": True}, name="deposit")
    replay = replays.of(source, paid("book"), model("llm", "new"), labeled, wait("sleep", "3d"))
    assert replay.result() == [booked, "said new", charged, None]
    assert (provider.prompts[-1], effects(site)) == ("new", before)


@pytest.mark.only_in("typescript")
def test_diverges_at_changed_call_that_fork_makes(site: Site, replays: Replays):
    replays.hire()
    for target in ("mail", "charge", "look", "refund", "book", "pay"):
        source = site.start(call("post"))
        source.result()
        before = effects(site)
        changed = attempt(call(target, "new"), call("post", "caught"), everything=True)
        assert replays.of(source, call("post"), changed).end("failed")["reason"] == "diverged"
        assert effects(site) == before
        if target in ("mail", "book"):
            # The negative control.
            fork = source.fork()
            fork.result()
            assert fork.effects() == [f"{target}:new"]


def test_runs_body_with_model_call_only_if_declared(site: Site, replays: Replays, provider: Provider):
    source = site.start(step(model("llm", "old"), paid("charge")))
    result, before, asked = source.result(), effects(site), len(provider.prompts)
    replays.hire()
    assert replays.of(source).end("failed")["reason"] == "diverged"
    assert replays.of(source, step(model("llm", "old"), paid("charge"), replay="enter")).result() == result
    assert len(provider.prompts) == asked
    edited = replays.of(source, step(model("llm", "new"), paid("charge"), replay="enter"))
    assert edited.result() == [["said new", result[0][1]]]
    inner = replays.of(source, step(model("llm", "old"), paid("charge", "other"), replay="enter"))
    assert inner.end("failed")["reason"] == "diverged"
    assert (provider.prompts[asked:], effects(site)) == (["new"], before)


@pytest.mark.only_in("python")
def test_replays_workflow_in_child_run(site: Site, replays: Replays, provider: Provider):
    source = site.start(workflow(model("llm", "old"), paid("charge"), child=True))
    result, before, asked = source.result(), effects(site), len(provider.prompts)
    replays.hire()
    unchanged = replays.of(source)
    assert unchanged.result() == result
    assert site.api("GET", f"/runs/{unchanged.id}/comparison")["outcome"] == "same"
    other = replays.of(source, workflow(paid("charge", "other"), child=True))
    assert other.end("failed")["reason"] == "diverged"
    assert (len(provider.prompts), effects(site)) == (asked, before)


@pytest.mark.only_in("typescript")
def test_goes_on_without_call_that_new_code_has_dropped(site: Site, replays: Replays):
    later = [value("x"), workflow(paid("post")), paid("book"), workflow(paid("hire"), child=True)]
    source = site.start(paid("mail"), *later)
    result = source.result()
    replays.hire()
    assert replays.of(source, value("x"), *later).result()[1:] == result[1:]
    assert replays.of(source, *[value("x")] * 3, *later[2:3]).result()[3] == result[3]


def test_replays_random_programs_without_effect(site: Site, replays: Replays):
    first = SEED * 1_000_000 + (site.language == "python") * 500_000 + 400_000
    generators = [Generator(first + number) for number in range(PROGRAMS)]
    sources = [site.start(*generator.program) for generator in generators]
    for source, generator in zip(sources, generators, strict=True):
        send_signals(source, generator)
    results = [source.result() for source in sources]
    before = effects(site)
    replays.hire()
    cases = [replays.of(source) for source in sources]
    runs = [case.settle() for case in cases]
    assert effects(site) == before > 2 * PROGRAMS
    wrong = [
        f"program {first + number}: {run.get('error') or (run.get('result'), result)}"
        for number, (run, result) in enumerate(zip(runs, results, strict=True))
        if run.get("result") != result
    ]
    assert not wrong, "\n".join(wrong)


def test_takes_no_real_task_and_replaces_no_declaration(alone: Replays):
    site = alone.site
    site.spawn("program")
    source = site.start(paid("book"))
    result = source.result()
    site.stop("program")
    declared = {name: site.api("GET", f"/tools/{name}") for name in ("program", "book")}
    real = Case(site, site.api("POST", "/runs", {"workflow": "program", "input": source.get()["input"]}), "program")
    tool = site.api("POST", "/runs", {"plan": {"steps": [{"id": "a", "tool": "book", "input": {"text": "real"}}]}})

    # Its declarations have another lease, and one more workflow, which has a schedule.
    worker = alone.hire(lease=200, schedule={"every": "1s"})
    assert alone.of(source).result() == result
    assert (real.notes(), effects(site), real_runs(site)) == ([], 1, 3)
    for name, old in declared.items():
        assert site.api("GET", f"/tools/{name}")["lease_ms"] == old["lease_ms"] == 300_000
    assert "schedule" not in site.api("GET", "/tools/program_scheduled")["workflow"]
    worker.terminate()
    assert worker.wait() == 0

    # Nor does a real worker get a replay.
    site.spawn("program")
    waiting, attempts = alone.of(source), source.notes().count("attempt")
    real.result()
    until(lambda: site.api("GET", f"/runs/{tool['run_id']}")["status"] == "completed")
    assert source.notes().count("attempt") == attempts
    alone.hire()
    assert waiting.result() == result


def test_declares_no_tool(alone: Replays):
    alone.hire()
    assert [ask(alone.site.server.url, "GET", f"/tools/{name}")[0] for name in ("program", "book")] == [200, 404]


@pytest.mark.parametrize("item", ["lamp", "web"])
def test_script_only_serves(alone: Replays, item: str):
    site = alone.site
    subprocess.run([*command(site.language, "script"), item], cwd=site.folder, check=True)
    (run,) = site.api("GET", "/runs")
    script = alone.launch("script", item)
    assert alone.of(Case(site, run, "order")).result() == f"packed {item}"
    assert script.poll() is None and "pack" not in site.log()
    assert (real_runs(site), (site.folder / "charges").read_text()) == (1, f"{item}\n")


@pytest.mark.only_in("typescript")
def test_evaluates_script_without_server(language: str, tmp_path: Path):
    """The node of `--cases` knows neither the workflow nor its tool."""
    script = [*command(language, "script"), "lamp"]
    variables = {name: value for name, value in os.environ.items() if name != "CRANE_SERVER"}
    variables["CRANE_BIN"] = str(crane.testing.binary())

    def run(*words: str) -> bytes:
        return subprocess.check_output(words, cwd=tmp_path, env=variables)

    run(*script)
    (tmp_path / "cases.jsonl").write_bytes(run(crane.testing.binary(), "eval", "export", "--last", "1"))
    for selection in (["--last", "1"], ["--cases", "cases.jsonl"]):
        report = json.loads(
            run(crane.testing.binary(), "eval", "run", *selection, "--work", shlex.join(script), "--json")
        )
        assert [case["outcome"] for case in report["cases"]] == ["same"], report
    assert (tmp_path / "charges").read_text() == "lamp\n"


@pytest.mark.parametrize(
    ("variables", "message"),
    [
        ({"CRANE_SERVER": ""}, "missing server of a replay worker"),
        ({"CRANE_REPLAY_GROUP": "blue"}, 'invalid CRANE_REPLAY_GROUP "blue"'),
    ],
)
def test_refuses_wrong_environment(replays: Replays, variables: dict[str, str], message: str):
    assert replays.launch("script", "lamp", **variables).wait() == 1
    assert message in replays.site.log() and not (replays.site.folder / "crane-data").exists()


def test_stops_at_task_of_real_run(alone: Replays):
    """A node of an earlier release takes the group for an ordinary one, and sends such tasks."""

    def hide_source(exchange: Exchange) -> bool:
        for task in exchange.response.get("tasks", ()):
            del task["workflow"]["replay_of"]
        return False

    site = alone.site
    source = site.start(call("mail"))
    replay = alone.of(source)
    settings = {"flow": "program", "ready": "ready", "lease": 300, "slots": 1, "workflow_slots": 1}
    with Proxy(site.server.url) as proxy:
        proxy.drops = hide_source
        assert alone.launch("interpreter", json.dumps(settings), CRANE_SERVER=proxy.url).wait() == 1
    assert "which is no replay" in site.log() and (source.notes(), replay.notes()) == (["attempt"], [])


def test_shows_id_key_and_labels_of_source(alone: Replays):
    alone.site.spawn("main", app="evaluated", does="use the ids")
    source = alone.site.submit("main", {}, labels={"team": "red"})
    alone.hire("main", "evaluated", does="use the ids")
    assert alone.of(source).result() == source.result()
    assert source.result().startswith(source.id) and source.result().endswith(" red") and effects(alone.site) == 1


def test_runs_nothing_that_has_lost_its_context(alone: Replays):
    alone.site.spawn("main", app="evaluated", does="lose the context")
    source = alone.site.submit("main", {})
    assert (source.result(), effects(alone.site)) == (["lost", "lost"], 2), "a real worker runs both"
    alone.hire("main", "evaluated", does="lose the context")
    in_step, in_tool = alone.of(source).result()
    assert 'step "remember" is called outside of a workflow, and a replay worker' in in_step
    assert 'tool "deliver" is called outside of a workflow, and a replay worker' in in_tool
    assert effects(alone.site) == 2


def test_starts_no_run_from_replay(alone: Replays):
    site = alone.site
    site.spawn("main", app="evaluated", does="use the ids")
    source = site.submit("main", {})
    alone.hire("main", "evaluated", does="start a run")
    assert "a replay cannot start a run" in alone.of(source).end("failed")["error"]
    assert real_runs(site) == 1
