"""Scores, and lists by score, plan and content."""

import asyncio
import math
from collections.abc import Iterator

import pytest

import crane

worker = crane.Worker()


@worker.workflow
def reply(question: str) -> str:
    return f"About {question}"


@pytest.fixture(scope="module")
def node() -> Iterator[crane.testing.Server]:
    with crane.testing.server(worker) as server:
        yield server


def test_scores_a_run_and_finds_it(node: crane.testing.Server):
    good, bad = reply.start("prices"), reply.start("refunds")
    assert (good.result(), bad.result()) == ("About prices", "About refunds")
    with node.client() as client:
        assert client.score(good, "helpful", True).value == 1
        score = client.score(bad, "helpful", 0.25, comment="too short")
        assert (score.value, score.comment) == (0.25, "too short")
        assert client.get(bad).scores == {"helpful": score}
        assert [run.run_id for run in client.list(score="helpful<0.5")] == [bad.run_id]
        assert [run.run_id for run in client.list(plan="reply", content="about PRICES")] == [good.run_id]


def test_refuses_what_is_no_score(node: crane.testing.Server):
    async def check() -> None:
        async with crane.Client(node.url) as client:
            run = await client.submit([{"id": "a", "tool": "echo"}])
            for name, value, message in (("a/b", 1, "invalid name"), ("a", math.nan, "must be a number")):
                with pytest.raises(crane.ApiError, match=message):
                    await client.score(run, name, value)
            assert (await client.score(run, "a", -2)).value == -2

    asyncio.run(check())
