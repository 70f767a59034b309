#!/usr/bin/env python3
"""The space of a chat or a loop of 500 turns of 1 KB before retention, in multiples of its text.

    cargo build --profile dist
    python3 benches/storage.py target/dist/crane

The chats keep their conversation with `set_state`, with `ctx.agent` (assistant), and with `set_state` beside requests
through the proxy. The loop passes its history to a step. Each round has a new store and other text.

`stored` is all but the journal, `payloads` is a part of that, and `blocks` is what `stored` takes on the disk, with
directories or indexes. `journal` includes a member's log, and is the WAL on PostgreSQL. Of three members, one is
counted. It needs pydantic and PostgreSQL, and prints one line of JSON with the medians for each store and shape.
"""

import argparse
import json
import os
import sys
from itertools import product
from pathlib import Path
from statistics import median

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests/e2e/storage"))
from deployments import SHAPES, STORES, deploy

SIZE = 1_000


def measure(store: str, shape: str, key: str, turns: int) -> dict[str, float]:
    with deploy(store) as site:
        before = site.space()
        site.grow(shape, key, turns, SIZE)
        return {name: (size - before[name]) / turns / SIZE for name, size in site.space().items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--stores", nargs="+", choices=STORES, default=STORES)
    parser.add_argument("--shapes", nargs="+", choices=SHAPES, default=SHAPES)
    parser.add_argument("--turns", type=int, default=scaled(500))
    parser.add_argument("--rounds", type=int, default=scaled(9))
    options = parser.parse_args()
    os.environ["CRANE_BIN"] = os.path.abspath(options.program)
    for store, shape in product(options.stores, options.shapes):
        rounds = [measure(store, shape, str(number), options.turns) for number in range(options.rounds)]
        figures = {name: round(median(found[name] for found in rounds), 1) for name in rounds[0]}
        print(json.dumps({"store": store, "shape": shape, **figures}), flush=True)


if __name__ == "__main__":
    main()
