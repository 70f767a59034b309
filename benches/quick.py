"""With CRANE_BENCH_QUICK=1, a benchmark does a fiftieth of its work. That shows whether it runs. Its figures mean nothing."""

import math
import os


def scaled(full):
    """Returns a count (int) or a time (float) as it is, or a fiftieth of it in a quick run. A count stays above 0."""
    if os.environ.get("CRANE_BENCH_QUICK") != "1":
        return full
    return math.ceil(full / 50) if isinstance(full, int) else full / 50
