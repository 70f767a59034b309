from collections.abc import Iterator
from pathlib import Path

import pytest

from hosts.project import Project


@pytest.fixture
def project(tmp_path: Path) -> Iterator[Project]:
    project = Project(tmp_path)
    try:
        yield project
    finally:
        project.close()
