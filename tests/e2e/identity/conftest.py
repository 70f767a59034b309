"""Providers and nodes."""

import logging
import os
from contextlib import ExitStack

import pytest

pytest.register_assert_rewrite("providers", "sites")

from providers import Mock, NodeJs, OidcProvider  # noqa: E402
from sites import Site  # noqa: E402


def pytest_configure(config):
    # The mock uses deprecated parts of Authlib, and refuses plain HTTP unless it is told otherwise.
    config.addinivalue_line("filterwarnings", "ignore::authlib.deprecate.AuthlibDeprecationWarning")
    os.environ["AUTHLIB_INSECURE_TRANSPORT"] = "1"
    logging.getLogger("werkzeug").setLevel(logging.WARNING)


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
    """Starts a node with these settings, further arguments of `crane serve`, and variables. It ends with the module."""
    tmp_path_factory.getbasetemp()  # It is made on first use, and the nodes of a cluster start in threads.
    return lambda settings, *arguments, **variables: Site(
        stack, tmp_path_factory.mktemp("node"), settings, *arguments, **variables
    )
