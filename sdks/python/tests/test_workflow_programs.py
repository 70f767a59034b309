"""Whole programs with the embedded node: `running()`, the loop that `run` shares, and the terminal."""

import os
import pty
import subprocess
import sys
from pathlib import Path

import crane

HEAD = """
import asyncio, crane
worker = crane.Worker()
loops = set()

@crane.step
async def double(n: int) -> int:
    loops.add(asyncio.get_running_loop())
    return 2 * n
"""


def command(folder: Path, source: str) -> list[str]:
    (folder / "app.py").write_text(HEAD + source)
    return [sys.executable, "app.py"]


def environment() -> dict[str, str]:
    kept = {name: value for name, value in os.environ.items() if not name.startswith("CRANE_")}
    return kept | {"CRANE_BIN": crane.testing.binary()}


def run(folder: Path, source: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command(folder, source), cwd=folder, env=environment(), capture_output=True, text=True)


APPLICATION = """
import importlib

@worker.workflow
async def order(ctx: crane.Flow, n: int) -> int:
    return await double(n) + await ctx.signal("paid", int)

async def main():
    async with worker.running():
        handle = await order.options(key="order-1").start_async(4)
        async for event in handle.stream():
            if event.data.get("kind") == "signal":
                break
        try:
            order.run(1)
        except RuntimeError as error:
            print(error)
        if PAYS:
            async with crane.Client() as client:
                await client.signal(handle, "paid", 100)
            print(await handle.result())
    print(len(loops), loops <= {asyncio.get_running_loop()})

importlib.import_module(LOOP).run(main())
"""


def test_application_continues_its_runs_on_its_own_loop(tmp_path: Path):
    first = run(tmp_path, 'LOOP, PAYS = "uvloop", False' + APPLICATION)
    advice, loops = first.stdout.splitlines()
    assert "use `await flow.run_async" in advice and loops == "1 True", first.stderr
    second = run(tmp_path, 'LOOP, PAYS = "asyncio", True' + APPLICATION)
    assert second.stdout.splitlines()[1:] == ["108", "0 True"], second.stderr
    assert "Traceback" not in first.stderr + second.stderr


def test_runs_share_a_loop_and_a_failure_shows_only_the_programs_frames(tmp_path: Path):
    ended = run(
        tmp_path,
        """
@worker.workflow
async def divide(n: int) -> float:
    return 1 / await double(n)

print(divide.run(1), divide.start(2).result(), len(loops))
divide.run(0)
""",
    )
    assert ended.stdout == "0.5 0.25 1\n", ended.stderr
    assert ended.stderr.count("Traceback") == 1 and "return 1 / await double(n)" in ended.stderr
    assert "runs retry" in ended.stderr and ended.stderr.endswith("ZeroDivisionError: division by zero\n")
    assert ended.stderr.count('File "') <= 4


def test_says_how_to_continue_after_an_unknown_outcome(tmp_path: Path):
    source = """
@crane.step(idempotent=False)
def charge() -> None:
    raise TimeoutError

worker.workflow(lambda: charge(), name="pay").run()
"""
    errors = run(tmp_path, source).stderr
    assert "--assume pay.charge.1=OUTPUT\n" in errors and "--repeat pay.charge.1\n" in errors, errors


def test_node_outlives_the_process_that_keeps_it(tmp_path: Path):
    source = """
import os, pathlib

@crane.step
def kill_keeper() -> None:
    for children in pathlib.Path("/proc/self/task").glob("*/children"):
        for child in children.read_text().split():
            os.kill(int(child), 9)
            print("killed")

@worker.workflow
def survive(ctx: crane.sync.Flow) -> int:
    kill_keeper()
    ctx.sleep(2)
    return ctx.call(double, 2)

print(survive.run())
"""
    ended = run(tmp_path, source)
    assert ended.stdout.startswith("killed\n") and ended.stdout.endswith("4\n"), ended.stderr


def test_asks_on_a_terminal(tmp_path: Path):
    source = """
@worker.workflow
def ask(ctx: crane.sync.Flow) -> list:
    return [ctx.approve("Pay \\x1b[2J?").comment, ctx.ask("How many?", int)]

print(ask.run())
"""
    terminal, side = pty.openpty()
    arguments = command(tmp_path, source)
    with subprocess.Popen(arguments, cwd=tmp_path, env=environment(), stdin=side, stderr=side, stdout=-1) as process:
        os.close(side)
        shown = b""
        try:
            for prompt, line in [
                (b"like: ", b"maybe"),
                (b"like: ", b"y go on"),
                (b"answer: ", b"x"),
                (b"answer: ", b"3"),
            ]:
                piece = b""
                while not piece.endswith(prompt):
                    piece += os.read(terminal, 4096)
                shown += piece
                os.write(terminal, line + b"\n")
            assert process.communicate()[0] == b"['go on', 3]\n"
        finally:
            process.kill()
            os.close(terminal)
    assert b"runs approve" in shown and b"\x1b" not in shown
