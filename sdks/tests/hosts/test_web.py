"""FastAPI under uvicorn, and Flask under gunicorn."""

import signal
import subprocess
import urllib.error

import pytest

import crane
from hosts.project import Project, check_life

UVICORN = "uvicorn app:app --port {port}"
GUNICORN = "gunicorn app:app --workers 2 --bind 127.0.0.1:{port}"


def test_fastapi_survives_reload_and_kill(project: Project):
    project.copy("fastapi")
    assert check_life(project, f"{UVICORN} --reload", lambda _: project.edit("app.py", "v1", "v2")) == 0
    assert "Traceback" not in project.log()


@pytest.mark.long
def test_flask_survives_reload_and_kill(project: Project):
    def reload(master: subprocess.Popen[bytes]) -> None:
        project.edit("app.py", "v1", "v2")
        master.send_signal(signal.SIGHUP)

    project.copy("flask")
    assert check_life(project, GUNICORN, reload) == 0
    assert "Traceback" not in project.log()


@pytest.mark.long
def test_flask_serves_only_in_child_of_its_reloader(project: Project):
    project.copy("flask")
    command = "flask run --debug --port {port}"
    check_life(project, command, lambda _: project.edit("app.py", "v1", "v2"), signal.SIGINT)
    assert "Traceback" not in project.log()


def test_flask_survives_fork_restart_and_kill_when_preloaded(project: Project):
    def restart(master: subprocess.Popen[bytes]) -> subprocess.Popen[bytes]:
        # With --preload, SIGHUP only forks again, now from a process that has served.
        master.send_signal(signal.SIGHUP)
        project.until(lambda: project.log().count("Worker exiting") == 2)
        assert project.post(f"/payments/{project.post('/orders/10')}") == "v1 10"
        assert project.stop(master) == 0
        project.edit("app.py", "v1", "v2")
        return project.serve(f"{GUNICORN} --preload")

    project.copy("flask")
    assert check_life(project, f"{GUNICORN} --preload", restart) == 0
    assert "Traceback" not in project.log()


def test_warns_when_flask_starts_runs_that_nothing_serves(project: Project):
    project.copy("flask")
    project.edit("app.py", "crane.running()\n", "")
    project.serve(GUNICORN)
    project.post("/orders/1")
    project.until(lambda: 'no process serves the workflow "order"' in project.log())


def test_application_serves_and_starts_with_one_token(project: Project):
    roles = {"both": '["work", "submit"]', "work": '"work"'}
    project.copy("fastapi")
    with crane.testing.server(config="".join(token_table(name, role) for name, role in roles.items())) as server:
        process = project.serve(UVICORN, CRANE_SERVER=server.url, CRANE_TOKEN=token("both"))
        assert project.post(f"/payments/{project.post('/orders/1')}") == "v1 1"
        project.stop(process)

        project.serve(UVICORN, CRANE_SERVER=server.url, CRANE_TOKEN=token("work"))
        with pytest.raises(urllib.error.HTTPError):
            project.post("/orders/2")
        project.until(lambda: "403" in project.log())


def test_function_starts_runs_that_package_serves(project: Project):
    project.copy("package")
    (project.folder / "call.py").write_text(
        "from function import handler\nprint('started', handler({'id': 'e-1', 'part': 'bolt'}, None)['run_id'])"
    )
    with crane.testing.server(config=token_table("work", '"work"') + token_table("submit", '"submit"')) as server:
        project.variables["CRANE_SERVER"] = server.url
        worker = project.start("python -m shop", CRANE_TOKEN=token("work"))
        project.until(lambda: "serving reserve, order" in project.log())
        for _ in range(2):
            assert project.start("python call.py", CRANE_TOKEN=token("submit")).wait() == 0
        (run_id,) = {line.split()[1] for line in project.log().splitlines() if line.startswith("started")}
        with crane.sync.Client(server.url, token("submit")) as client:
            assert client.wait(run_id).result == "reserved a bolt"
        assert project.stop(worker) == 0


def token(name: str) -> str:
    return f"crane_{name:_<64}"


def token_table(name: str, role: str) -> str:
    command = [crane.testing.binary(), "config", "token", "--stdin"]
    printed = subprocess.check_output(command, input=token(name), text=True)
    (hashed,) = {word.strip('",[]') for word in printed.split() if "blake3:" in word}
    return f'[api.tokens.{name}]\nhash = "{hashed}"\nrole = {role}\n'
