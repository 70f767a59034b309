"""The tests of one process share a node for each language. Each has threads of its own."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache

import pytest

from workflows.provider import Provider
from workflows.sites import Site
from workflows.threads.chats import Chat, opened


@pytest.fixture(scope="session")
def threaded(provider: Provider, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Site]]:
    with ExitStack() as stack:

        @cache
        def site(language: str) -> Site:
            return stack.enter_context(opened(language, tmp_path_factory.mktemp("threads"), provider.config()))

        yield site


@pytest.fixture
def site(threaded: Callable[[str], Site], language: str) -> Iterator[Site]:
    site = threaded(language)
    (site.folder / "log").write_text("")
    yield site
    print(site.log()[-4000:])
    if "chat" not in site.workers:
        site.revive("chat")


@pytest.fixture
def chat(site: Site) -> Chat:
    return Chat(site)
