"""The tests of one process share an app for each language and way. In the short form, a module chooses one way."""

from collections.abc import Iterator
from contextlib import ExitStack
from functools import cache

import pytest

from twins.sdk import App, Apps, Sdk


@pytest.fixture(scope="session")
def apps(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Apps]:
    with ExitStack() as stack:

        @cache
        def started(language: str, replay: bool) -> App:
            return App(language, replay, tmp_path_factory.mktemp("twins"), stack)

        yield started


@pytest.fixture(params=["undisturbed", "replayed"])
def way(request: pytest.FixtureRequest) -> str:
    return request.param


@pytest.fixture
def sdk(apps: Apps, language: str, way: str) -> Iterator[Sdk]:
    started = apps(language, way == "replayed")
    started.log.write_text("")
    yield (sdk := Sdk(started))
    print(started.log.read_text()[-4000:])
    sdk.close()
