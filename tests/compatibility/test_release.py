"""Everything that the release offers is still there, and nothing more is required. Run by .ci/compatibility."""

import os
from pathlib import Path

import pytest
import tree
from surfaces import KINDS, fixture


@pytest.mark.parametrize("kind", KINDS)
def test_offers_what_the_release_does(kind: str) -> None:
    release = tree.read(fixture(kind).read_text(encoding="utf-8"))
    assert release
    found = list(tree.breaks(release, KINDS[kind](Path(os.environ["CRANE_BIN"]), Path(os.environ["CURRENT_SDKS"]))))
    assert not found, "\n".join(["programs written for the release would break:", *found])
