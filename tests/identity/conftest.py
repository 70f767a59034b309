"""Providers, nodes and a browser. `.ci/identity` runs the tests."""

import logging
import os
import signal
from contextlib import ExitStack

import pytest
from chromium import Browser
from programs import Process

pytest.register_assert_rewrite("providers", "sites")

from providers import Mock, NodeJs, OidcProvider  # noqa: E402
from sites import Site  # noqa: E402

IS_FULL = os.environ.get("CRANE_IDENTITY_TESTS") == "all"


def pytest_configure(config):
    config.addinivalue_line("markers", "long: runs only with CRANE_IDENTITY_TESTS=all")
    # The mock uses deprecated parts of Authlib, and refuses plain HTTP unless it is told otherwise.
    config.addinivalue_line("filterwarnings", "ignore::authlib.deprecate.AuthlibDeprecationWarning")
    os.environ["AUTHLIB_INSECURE_TRANSPORT"] = "1"
    logging.getLogger("werkzeug").setLevel(logging.WARNING)


def pytest_collection_modifyitems(items):
    items[:] = [item for item in items if IS_FULL or not item.get_closest_marker("long")]


@pytest.fixture(scope="session")
def session_stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture(scope="module")
def stack():
    """What is on it ends with the module."""
    with ExitStack() as stack:
        yield stack


@pytest.fixture(scope="session")
def nodejs(session_stack, tmp_path_factory):
    return NodeJs(session_stack, tmp_path_factory.mktemp("provider") / "log")


@pytest.fixture(scope="session")
def oidc(session_stack, nodejs):
    """The shared `oidc-provider`. A test that stops a provider or changes its keys makes its own."""
    return OidcProvider(session_stack, nodejs)


@pytest.fixture(scope="session")
def mock(session_stack):
    """The shared `oidc-provider-mock`."""
    return Mock(session_stack)


@pytest.fixture(params=["oidc", "mock"])
def provider(request):
    return request.getfixturevalue(request.param)


@pytest.fixture(scope="module")
def start_site(stack, tmp_path_factory):
    """Starts a node with these settings and further arguments of `crane serve`. It ends with the module."""
    tmp_path_factory.getbasetemp()  # It is made on first use, and the nodes of a cluster start in threads.
    return lambda settings, *arguments: Site(stack, tmp_path_factory.mktemp("node"), settings, *arguments)


@pytest.fixture(scope="session")
def chromium(tmp_path_factory):
    folder = tmp_path_factory.mktemp("browser")
    driver = Process(folder, "env", f"HOME={folder}", "chromedriver", "--port=0")
    try:
        browser = Browser("http://127.0.0.1:" + driver.printed(r"successfully on port (\d+)"), folder)
        yield browser
        browser.send("", method="DELETE")
    finally:
        driver.stop(signal.SIGKILL)
