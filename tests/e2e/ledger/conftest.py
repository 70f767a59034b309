"""The database of the books, and a function that starts a company."""

from collections.abc import Generator
from contextlib import ExitStack
from pathlib import Path

import pytest
from company import Company
from kit import Postgres, eventually
from office import Office, Open
from tiers import IS_FULL


@pytest.fixture(scope="session")
def database() -> Generator[Postgres]:
    with Postgres() as server:
        yield server


@pytest.fixture
def open_office(tmp_path: Path, database: Postgres) -> Generator[Open]:
    def start(sdk: str, store: str = "embedded", without: str = "") -> Office:
        office = Office(Company(stack, tmp_path, database, sdk, store, without), hurries=not IS_FULL)
        eventually(office.has_workers)
        return office

    with ExitStack() as stack:
        yield start
