"""A Jupyter kernel, whose event loop is running while it executes a cell."""

import ast
import os
import signal
from collections.abc import Iterator

import pytest
from jupyter_client.manager import KernelManager

from hosts.project import APPS, Project

STEP, WORKFLOW, SERVE = (APPS / "notebook.py").read_text().split("# %%\n")[1:]


class Kernel:
    def __init__(self, project: Project) -> None:
        self._project = project
        self.manager = KernelManager()
        self.manager.start_kernel(cwd=str(project.folder), env=project.variables)
        self._client = self.manager.client()
        self._client.start_channels()
        self._client.wait_for_ready(90)

    def run(self, cell: str) -> object:
        """Returns the value that the cell shows, or the text of its error."""
        shown: list[object] = [None]

        def receive(message: dict) -> None:
            content = message["content"]
            if message["msg_type"] == "execute_result":
                shown.append(ast.literal_eval(content["data"]["text/plain"]))
            elif message["msg_type"] == "error":
                shown.append(f"{content['ename']}: {content['evalue']}")
            elif message["msg_type"] == "stream":
                with self._project.log_file.open("a") as log:
                    log.write(content["text"])

        self._client.execute_interactive(cell, timeout=90, output_hook=receive, stop_on_error=False)
        return shown[-1]

    def close(self) -> None:
        self._client.stop_channels()
        if self.manager.has_kernel:
            self.manager.shutdown_kernel()


@pytest.fixture
def kernel(project: Project) -> Iterator[Kernel]:
    kernel = Kernel(project)
    yield kernel
    kernel.close()


def test_survives_cells_that_run_again_and_kill(project: Project, kernel: Kernel):
    assert [kernel.run(cell) for cell in (STEP, WORKFLOW, "order.run(1)")] == [None, None, "v1 1"]
    assert kernel.run(f"{WORKFLOW}\norder.run(2)".replace("v1", "v2")) == "v2 2"
    assert kernel.run("await order.run_async(3)") == "v2 3"
    assert 'ValueError: duplicate workflow "order"' in kernel.run(WORKFLOW * 2)

    for cell in (SERVE, "crane.running();", STEP, WORKFLOW.replace("v1", "v3")):
        assert kernel.run(cell) is None
    assert kernel.run("[order.start(number).result() for number in (4, 5, 6)]") == ["v3 4", "v3 5", "v3 6"]
    run_id = kernel.run("handle.run_id")
    project.until_waiting(run_id)

    os.kill(kernel.manager.provisioner.pid, signal.SIGKILL)
    second = Kernel(project)
    try:
        assert second.run(f"{STEP}{WORKFLOW}crane.running();".replace("v1", "v4")) is None
        assert second.run(f"handle = order.handle({run_id!r})\nhandle.signal('paid')\nhandle.result()") == "v4 7"
    finally:
        second.close()
    project.until(lambda: not project.processes())
    assert sorted(project.effects()) == [f"reserved {number}" for number in range(1, 8)]


@pytest.mark.long
def test_new_worker_of_cell_takes_over_from_earlier_one(kernel: Kernel):
    cell = """
import asyncio, crane
worker = crane.Worker()

@worker.workflow
async def hello() -> str:
    return "v1"

tasks = [*globals().get("tasks", []), asyncio.create_task(worker.serve())]
await asyncio.sleep(0)
[await (await hello.start_async()).result() for _ in range(6)]
"""
    for version in ("v1", "v2", "v3"):
        assert kernel.run(cell.replace("v1", version)) == [version] * 6
    assert kernel.run("await asyncio.gather(*tasks[:2])\ntasks[2].done()") is False
