"""The node that most tests share."""

from collections.abc import Iterator

import pytest
from kit import Node
from kit.programs import token_hash
from people import ROLES, token


@pytest.fixture(scope="session")
def node() -> Iterator[Node]:
    settings = 'tools.http.allow = ["127.0.0.1"]\n'
    for name, role in ROLES.items():
        settings += f'[api.tokens.{name}]\nhash = "{token_hash(token(name))}"\nrole = "{role}"\ngroups = ["finance"]\n'
    with Node(settings=settings, token=token("olga")) as running:
        yield running
