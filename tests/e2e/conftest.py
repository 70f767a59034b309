"""What all suites share: the environment of their processes, the mark `long`, and a browser."""

import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from kit import ROOT, program
from kit.browser import Browser, start_chromium
from kit.programs import environment
from tiers import IS_FULL


def pytest_configure() -> None:
    try:
        os.environ["CRANE_BIN"] = program()
    except FileNotFoundError as error:
        raise pytest.UsageError(error) from None
    # Workers and examples get this interpreter and the SDK of this tree.
    os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    os.environ["PYTHONPATH"] = str(ROOT / "sdks/python/src")
    for name in list(os.environ):
        is_proxy = name.lower() in ("http_proxy", "https_proxy", "all_proxy")
        if is_proxy or name not in environment():
            del os.environ[name]


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if not IS_FULL:
        config.hook.pytest_deselected(items=[item for item in items if item.get_closest_marker("long")])
        items[:] = [item for item in items if not item.get_closest_marker("long")]


@pytest.fixture(scope="session")
def chromium(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    with start_chromium(tmp_path_factory.mktemp("browser"), audits_both_views=IS_FULL, is_frugal=True) as browser:
        yield browser
