"""What a suspension leaves behind is not reported as an error, and the program's own errors still are."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.interpreter

PROGRAM = """
import asyncio, contextvars, gc, sys, threading
import crane

IS_FAULTY = sys.argv[1] == "faulty"
variable = contextvars.ContextVar("variable")
worker = crane.Worker()
unwound = threading.Event()
attempts = []

async def listen():
    token = variable.set(1)
    try:
        await asyncio.Queue().get()
    finally:
        variable.reset(token)

async def wrap(work):
    try:
        await work
    except BaseException as error:
        raise RuntimeError("a framework's wrapper") from error

async def clean_up(work):
    try:
        await work
    finally:
        raise KeyError("a fault in the unwinding")

async def forgotten():
    try:
        await asyncio.Queue().get()
    finally:
        raise KeyError("a fault outside of workflows")

def wait_in_thread(ctx):
    try:
        ctx.signal("never")
    finally:
        unwound.set()

@crane.step
def pause():
    pass

@worker.workflow
async def desk(ctx: crane.Flow):
    if attempts:
        return await asyncio.to_thread(unwound.wait)
    attempts.append(threading.Thread(target=contextvars.copy_context().run, args=(wait_in_thread, ctx)))
    listening = asyncio.create_task(listen())
    asyncio.create_task((clean_up if IS_FAULTY else wrap)(ctx.signal("other")))
    attempts[0].start()
    await ctx.sleep("1s")

with crane.testing.server(worker, replay=True):
    desk.run()
    attempts.pop().join()
    gc.collect()
    if IS_FAULTY:
        loop = asyncio.new_event_loop()
        loop.create_task(forgotten())
        loop.run_until_complete(asyncio.sleep(0))
        gc.collect()
"""


@pytest.mark.parametrize("kind", ["sound", "faulty"])
def test_only_the_errors_of_the_program_are_printed(kind: str, tmp_path: Path):
    (program := tmp_path / "program.py").write_text(PROGRAM)
    variables = os.environ | {"PYTHONWARNINGS": "ignore"}
    ended = subprocess.run([sys.executable, program, kind], env=variables, capture_output=True, text=True)

    assert ended.returncode == 0, ended.stderr
    if kind == "sound":
        assert ended.stderr == ""
    else:
        assert "KeyError: 'a fault in the unwinding'" in ended.stderr
        assert "KeyError: 'a fault outside of workflows'" in ended.stderr
        assert ended.stderr.count("Task was destroyed") == 1, ended.stderr
