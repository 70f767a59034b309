"""The tests of erasing use the search of the suite `erasure`."""

import sys

from kit import ROOT

sys.path.append(str(ROOT / "tests/e2e/erasure"))
