"""The tests of one process share PostgreSQL, and a node and a worker for each language."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache

import pytest
from kit import Postgres

import crane
from transactions.office import LIBRARIES, Office


@pytest.fixture(scope="session")
def offices(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Office]]:
    with Postgres() as postgres, ExitStack() as stack:

        @cache
        def office(language: str) -> Office:
            server = crane.testing.Server(tmp_path_factory.mktemp("node"))
            (server.directory / "crane.toml").write_text('tenants.label = "customer"')
            stack.callback(server.kill)
            server.start()
            return Office(language, tmp_path_factory.mktemp(language), server, postgres, stack)

        yield office


@pytest.fixture(params=["postgresql", "sqlite"])
def dialect(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def office(offices: Callable[[str], Office], language: str, dialect: str) -> Iterator[Office]:
    office = offices(language)
    office.dialect, office.libraries = dialect, LIBRARIES[language, dialect]
    (office.folder / "log").write_text("")
    yield office
    print(office.log()[-3000:])
    office.relay.restore()
    for case in office.cases:
        case.open("inside")
    office.tidy()
