"""Random programs as the turns of threads, under the disturbances of test_random.py and with cancellations."""

from random import Random
from typing import Any

import pytest

from workflows.generator import Generator
from workflows.programs import value
from workflows.sites import Case, Site, ask, until
from workflows.test_random import FLOW, PROGRAMS, SEED, disturbances, judge, send_signals

TURN = f"{FLOW}_turn"
MESSAGES = PROGRAMS // 2


def problems(sent: list[str], state: list[str]) -> list[str]:
    return [f"the messages were {sent}, and completed turns have got {state}"] * (state != sent)


@pytest.mark.server_rule
@pytest.mark.only_in("typescript")
def test_each_message_reaches_one_completed_turn_in_order(site: Site):
    first = SEED * 1_000_000 + (site.language == "python") * 500_000 + 400_000
    random = Random(first)
    if site.workers:
        site.kill()
    site.spawn(FLOW, threads=True, workflow_slots=random.choice([3, 1000]))
    threads: dict[str, list[Case]] = {f"{first}-{number}": [] for number in range(MESSAGES // 4)}
    generators: dict[Case, Generator] = {}

    for number, act in enumerate(disturbances(site, "kills", random), 1):
        while len(generators) < MESSAGES * number // 3:
            generator, key = Generator(first + len(generators)), random.choice(list(threads))
            threads[key].append(case := site.start(*generator.program, flow=TURN, text=key))
            generators[case] = generator
            send_signals(case, generator)
        until(lambda: any(case.executions() for case in generators))
        status, _ = ask(site.server.url, "DELETE", random.choice(list(generators)).path)
        assert status < 300 or status == 409
        act()

    wrong: list[str] = []
    for case, generator in generators.items():
        run = case.settle()
        if run.get("joined"):
            wrong += [f"the joined run has had effects\n{case.describe()}"] * bool(case.executions())
        elif run["status"] != "cancelled":
            wrong += [f"{one}\n{case.describe()}" for one in judge(case, generator, may_hold=False, may_lose=True)[1]]
    for key, cases in threads.items():
        (last := site.start(value("last"), flow=TURN, text=key)).result()
        thread: dict[str, Any] = site.api("GET", f"/threads/{TURN}?key={key}")
        wrong += problems([case.get()["input"]["code"] for case in [*cases, last]], thread["state"])
    assert not wrong, "\n\n".join(wrong)
