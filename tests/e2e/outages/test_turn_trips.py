"""What a turn of a thread asks of PostgreSQL, beside the appends of its run."""

from uuid import UUID

from kit import Postgres, eventually, members, python_worker, wait_for_owners
from kit.distance import Distance, Statement

WORKER = """
import crane

worker = crane.Worker()

@worker.workflow(thread={"key": "${input.key}"})
async def count(ctx: crane.Flow, key: str) -> None:
    ctx.set_state(ctx.state(0) + 1)

worker.run()
"""


def in_a_row(statements: list[Statement]) -> int:
    """The length of the longest chain in which each statement was sent after the answer to the one before."""
    depths: list[tuple[float | None, int]] = []
    for one in statements:
        before = [depth for answered, depth in depths if answered and answered <= one.sent]
        depths.append((one.answered, 1 + max(before, default=0)))
    return max(depth for _, depth in depths)


def test_a_turn_takes_two_round_trips_to_enter_its_thread_and_one_to_leave_it() -> None:
    with (
        Postgres() as database,
        Distance(database) as distance,
        members(settings=distance.config + 'cluster.lease = "20s"', names=["n0"]) as [node],
    ):
        wait_for_owners([node.start().ready()])

        def trips() -> int:
            since = len(distance.statements)
            run = node.api("POST", "/runs", {"workflow": "count", "input": {"key": "k"}})["run_id"]
            eventually(lambda: database.sql("SELECT count(*) FROM large_rows WHERE key LIKE 'spare/%'") == "0")
            names = (b"of/", run.encode(), UUID(run).bytes)
            asked = [it for it in distance.statements[since:] if "large_" in it.text or "r.run_id = $1" in it.text]
            return in_a_row([it for it in asked if any(name in it.parameters for name in names)])

        with python_worker(node.folder, WORKER, node.url) as worker:
            worker.printed("serving")
            trips()
            distance.delay = 0.05
            # A stall, or a statement that has yet to be prepared, can part requests that were made together.
            eventually(trips, holds=lambda count: count == 3)
