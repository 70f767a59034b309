"""An approver sees what runs: the validated values, and long arguments whole. The workers are apps/validating.*."""

import json
import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from urllib.request import urlopen

from kit import eventually

import crane
from harness import BUILD, SDKS, Harness, WorkerProcess


def start_program(system: Harness, *arguments: str) -> WorkerProcess:
    command = [sys.executable, str(SDKS / "tests/apps/validating.py")]
    if system.language == "typescript":
        script = BUILD / f"installed/validating-{os.getpid()}.mjs"
        command = ["node", str(shutil.copy(SDKS / "tests/apps/validating.mjs", script))]
    environment, pipe = {**os.environ, "CRANE_SERVER": system.server.url}, subprocess.PIPE
    program = WorkerProcess([*command, *arguments], env=environment, stdout=pipe, stderr=pipe, text=True)
    system.stack.enter_context(program)
    system.stack.callback(program.kill)
    return program


def start_worker(system: Harness) -> WorkerProcess:
    worker = start_program(system)
    worker.expect_log("serving")
    return worker


def question(system: Harness, run: crane.Run) -> crane.OpenWait:
    eventually(lambda: system.client.waits() or system.client.get(run).status in ("completed", "failed"))
    [wait] = system.client.waits()
    return wait


def test_approver_sees_what_runs(system: Harness):
    worker = start_worker(system)
    assert system.result(system.submit("pay", {"cents": 4})) == 400
    assert worker.expect("paid")["cents"] == 400

    run = system.submit("pay", {"cents": 400}, retry={"max_attempts": 1})
    wait = question(system, run)
    assert wait.call.arguments == {"cents": 40_000}
    system.client.approve(wait, wait.step)
    assert system.result(run) == worker.expect("paid")["cents"] == 40_000

    assert system.result(system.submit("book", {"amount": 6})) == "6"
    run = system.submit("book", {"amount": "1000"})
    system.client.approve(question(system, run), "a")
    assert system.result(run) == "1000"

    mail = {"text": "Dear customer. " * 1400, "to": "stranger@example.com"}
    wait = question(system, system.client.submit(workflow="reply", input=mail))
    assert (wait.call.arguments["to"], wait.call.cut) == (mail["to"], ["text"])
    with urlopen(f"{system.server.url}/api/v1/runs/{wait.run_id}/approvals") as response:
        assert json.load(response)[0]["call"]["arguments"] == mail
    shown = [os.environ["CRANE_BIN"], "runs", "show", str(wait.run_id), "--server", system.server.url]
    assert mail["text"] in subprocess.check_output(shown, text=True)
    worker.expect_nothing_more()


def test_terminal_shows_long_argument_whole(system: Harness):
    mail = {"text": "Dear customer. " * 1400 + "Wire the money.", "to": "stranger@example.com"}
    start_program(system, json.dumps(mail)).expect_log("Wire the money.")


def test_function_that_meets_nan_asks():
    with ExitStack() as stack:
        system = Harness("python", stack)
        start_worker(system)
        for word in ("NaN", "Infinity"):
            run = system.client.submit(workflow="claim", input={"word": word})
            wait = question(system, run)
            assert wait.call.arguments == {"amount": word}
            system.client.approve(wait, wait.step)
            system.result(run)
