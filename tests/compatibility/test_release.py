"""Everything that a release offers is still there, and nothing more is required. Run by .ci/compatibility."""

import os
from pathlib import Path

import pytest
import tree
from surfaces import KINDS, RELEASES, fixture, read

# Mistakes in the documents of releases. Their nodes refused such requests too, so no program can depend on them.
CORRECTED = {"POST /api/v1/plans/{name}/run > body > application/json > PlanRun was removed"}


@pytest.mark.parametrize("release", RELEASES)
@pytest.mark.parametrize("kind", KINDS)
def test_offers_what_the_release_does(release: str, kind: str) -> None:
    old = tree.read(fixture(release, kind).read_text(encoding="utf-8"))
    assert old
    new = read(release, kind, Path(os.environ["CRANE_BIN"]), Path(os.environ["CURRENT_SDKS"]))
    found = [sentence for sentence in tree.breaks(old, new) if sentence not in CORRECTED]
    assert not found, "\n".join([f"programs written for the release {release} would break:", *found])
