"""A fork or a replay that is under way while its source is erased goes with it, or is refused."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from customers import SETTINGS, erase_tenant, submit
from kit import Node
from racing import large_run

ROUNDS = int(os.environ.get("CRANE_RACES", "2"))


@pytest.mark.parametrize("erased", ["run", "tenant"])
def test_no_fork_or_replay_outlives_the_erasure_of_its_source(tmp_path: Path, erased: str) -> None:
    left = []
    with Node(tmp_path, SETTINGS) as node, ThreadPoolExecutor(8) as pool:
        for round in range(ROUNDS):
            tenant = f"customer{round}"
            source = large_run(node, tenant, "private")

            def fork(number: int, source: str = source) -> tuple[str, str | None]:
                # The delays only spread the requests over the erasure. Every order must pass.
                time.sleep(number * 0.004)
                response = node.ask("POST", f"/runs/{source}/fork", {"replay": number % 2 == 1})
                assert response.status in (201, 404, 409, 410), response
                return "replay" if number % 2 else "fork", response.json.get("run_id")

            forks = pool.map(fork, range(8))
            time.sleep(round % 5 * 0.01)
            if erased == "run":
                submit(node, f"/runs/{source}/erase", None)
            else:
                erase_tenant(node, tenant)
            left += [kind for kind, run in list(forks) if run and node.ask("GET", f"/runs/{run}").status != 404]
    assert not left, f"these have the data of an erased run: {left}"
