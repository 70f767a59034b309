"""Deno, Bun and Next.js. .ci/hosts installs them, and names the folders of the packages."""

import os
import shutil
import signal
import subprocess
from collections.abc import Callable

import pytest

import crane
from hosts.project import APPS, Project, check_life

RUNTIMES = {"deno": "deno run --allow-all", "bun": "bun"}
NEXT = "node node_modules/next/dist/bin/next"


def install(project: Project, *folders: str) -> None:
    def link(source: str, target: str) -> None:
        try:
            os.link(source, target)
        except FileExistsError:
            pass
        except OSError:
            shutil.copy2(source, target)

    for folder in folders:
        # A new link changes a file's status, which would restart the watcher of a test that shares the file.
        copy = shutil.copy2 if folders == ("SDK_NODE_MODULES",) else link
        shutil.copytree(os.environ[folder], project.folder / "node_modules", True, None, copy, dirs_exist_ok=True)
    project.variables |= {"PORT": str(project.port), "NO_COLOR": "1"}
    project.variables |= dict.fromkeys(["DO_NOT_TRACK", "DENO_NO_UPDATE_CHECK", "NEXT_TELEMETRY_DISABLED"], "1")


@pytest.fixture
def plain(project: Project) -> Project:
    project.copy("typescript")
    install(project, "SDK_NODE_MODULES")
    return project


@pytest.fixture
def nextjs(project: Project) -> Project:
    project.copy("next")
    shutil.copy(APPS / "typescript/workflows.ts", project.folder)
    install(project, "NEXT_NODE_MODULES", "SDK_NODE_MODULES")
    return project


def edit_twice(project: Project) -> Callable[[subprocess.Popen[bytes]], None]:
    def reload(_: subprocess.Popen[bytes]) -> None:
        probes = iter(range(3000, 5000))
        project.edit("workflows.ts", "v1", "v0")
        project.until(lambda: project.post(f"/payments/{project.post(f'/orders/{next(probes)}')}").startswith("v0"))
        # The recorded calls of the step must still count.
        project.edit("workflows.ts", "appendFile('effects", "appendFile('./effects")
        project.edit("workflows.ts", "v0", "v2")

    return reload


@pytest.mark.parametrize(("app", "command"), [("deno", "deno run --allow-all --watch"), ("bun", "bun --hot")])
@pytest.mark.short_with(app=["bun"])
def test_runtime_survives_reload_and_kill(plain: Project, app: str, command: str):
    plain.copy(app)
    check_life(plain, f"{command} app.ts", edit_twice(plain), signal.SIGINT)
    assert "error" not in plain.log().lower()


@pytest.mark.parametrize("runtime", RUNTIMES)
def test_script_ends_by_itself_and_starts_anew(plain: Project, runtime: str):
    for _ in range(2):
        assert plain.start(f"{RUNTIMES[runtime]} script.ts").wait(90) == 0
    assert plain.log().count('["timer","content","Permanent: refused"]\n') == 2
    assert plain.log().count("run_completed\nread 3000000\nAbortError\nexiting\n") == 2
    assert plain.effects() == ["toured"] * 4
    assert "warning" not in plain.log()
    plain.until(lambda: not plain.processes())


@pytest.mark.parametrize("runtime", RUNTIMES)
@pytest.mark.short_with(runtime=["deno"])
def test_runtime_works_against_a_server(plain: Project, runtime: str):
    with crane.testing.server() as server:
        plain.variables["CRANE_SERVER"] = server.url
        assert plain.start(f"{RUNTIMES[runtime]} script.ts").wait(90) == 0
        worker = plain.start(f"{RUNTIMES[runtime]} worker.ts")
        plain.until(lambda: "serving order" in plain.log())
        assert plain.stop(worker) == 0
    assert plain.effects() == ["toured"] * 2


@pytest.mark.long
def test_next_survives_reload_and_kill_in_development(nextjs: Project):
    check_life(nextjs, f"{NEXT} dev", edit_twice(nextjs), signal.SIGINT)
    assert "duplicate" not in nextjs.log()


@pytest.mark.long
def test_next_builds_without_serving_and_survives_restart_and_kill(nextjs: Project):
    def build() -> None:
        assert nextjs.start(f"{NEXT} build").wait(600) == 0

    def deploy(process: subprocess.Popen[bytes]) -> subprocess.Popen[bytes]:
        nextjs.stop(process)
        nextjs.edit("workflows.ts", "v1", "v2")
        build()
        return nextjs.serve(f"{NEXT} start")

    # The build loads each route, and with it this line.
    nextjs.edit("workflows.ts", "{ step,", "{ running, step,")
    nextjs.edit("workflows.ts", "  },\n})\n", "  },\n})\nawait running()\n")
    build()
    assert not (nextjs.folder / "crane-data").exists()
    assert "serving" not in nextjs.log()
    check_life(nextjs, f"{NEXT} start", deploy)
    assert "duplicate" not in nextjs.log()
