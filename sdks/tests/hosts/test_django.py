"""Django on PostgreSQL. The server refuses the application's 21st connection."""

import signal
import subprocess
import uuid
from collections.abc import Iterator
from urllib.parse import urlsplit

import pytest
from kit import Postgres

from hosts.project import Project, check_life


@pytest.fixture(scope="module")
def postgres() -> Iterator[Postgres]:
    with Postgres() as postgres:
        yield postgres


@pytest.fixture(autouse=True)
def application(project: Project, postgres: Postgres) -> None:
    name = f"shop_{uuid.uuid4().hex}"
    statements = [f"create role {name} login connection limit 20", f"create database {name} owner {name}"]
    subprocess.run([postgres.programs / "psql", "-q", postgres.url, *(f"-c{one}" for one in statements)], check=True)
    project.variables |= {"DATABASE_NAME": name, "DATABASE_PORT": str(urlsplit(postgres.url).port)}
    project.copy("django")
    assert project.start("python manage.py migrate --run-syncdb").wait() == 0


@pytest.mark.long
def test_survives_reload_and_kill(project: Project):
    def reload(_: object) -> None:
        project.edit("shop/workflows.py", "v1", "v2")

    assert check_life(project, "python manage.py runserver {port}", reload, signal.SIGINT) == 0


def test_releases_connections_but_not_in_transaction_or_iteration(project: Project):
    assert project.start("python connections.py rules").wait() == 0
    assert "results: [1, [1, 2, 3, 3]]" in project.log()


@pytest.mark.timeout(400)
@pytest.mark.parametrize("runs", [60, pytest.param(500, marks=pytest.mark.long)])
def test_waiting_workflows_need_at_most_20_connections(project: Project, runs: int):
    assert project.start(f"python connections.py crowd {runs}").wait() == 0
    assert f"orders: {runs}" in project.log()


@pytest.mark.long
@pytest.mark.timeout(400)
def test_control_runs_out_of_connections_when_none_is_released(project: Project):
    assert project.start("python connections.py crowd 60 unreleased").wait() == 1
    assert "too many connections" in project.log()
