"""Everything that a release offers is still there, and nothing more is required. Run by .ci/compatibility."""

import os
from pathlib import Path

import pytest
import tree
from surfaces import KINDS, RELEASES, fixture, read


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("kind", KINDS)
def test_offers_what_the_release_does(release: str, kind: str) -> None:
    old = tree.read(fixture(release, kind).read_text(encoding="utf-8"))
    assert old
    new = read(release, kind, Path(os.environ["CRANE_BIN"]), Path(os.environ["CURRENT_SDKS"]))
    found = list(tree.breaks(old, new))
    assert not found, "\n".join([f"programs written for the release {release} would break:", *found])
