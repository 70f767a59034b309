"""A retried step that polls through an inner step is warned of, and both ways that the warning advises work."""

from typing import Any

import pytest

from twins.remote import Code, app, ctx, function, raises
from twins.sdk import QUICKLY, Sdk

pytestmark = pytest.mark.short_with(way=["replayed"])


class Job:
    """It is done at the third look."""

    def __init__(self) -> None:
        self.looks = 0

    def look(self) -> str:
        self.looks += 1
        return "done" if self.looks >= 3 else "pending"

    def look_in_step(self) -> Any:
        return app.in_step("status", function(Code([self.look])()))


def require_done(status: str) -> object:
    return status if status == "done" else app.fail(app.Error("not yet"))


def retried(body: object) -> Any:
    return app.in_step("wait_for_job", function(body), retry=QUICKLY)


def test_warns_when_all_attempts_get_the_first_answer(sdk: Sdk):
    job = Job()
    run = sdk.start(retried(Code([require_done])(job.look_in_step())))
    (warning,) = sdk.client.wait(run).warnings
    assert (warning.kind, warning.step, job.looks) == ("stale_answer", "flow.wait_for_job.1", 1)
    assert 'call "status" in a loop with ctx.sleep, or do its work in the retried step itself' in warning.message
    with raises(match="not yet"):
        run.result()


def test_loop_with_sleep_sees_the_change(sdk: Sdk):
    job = Job()

    def go_on(status: str) -> object:
        return status if status == "done" else app.last(ctx.sleep("1ms"), Code([go_on])(job.look_in_step()))

    loop = Code([go_on])(job.look_in_step())
    for program in (loop, retried(loop)):
        job.looks = 0
        run = sdk.start(program)
        assert (run.result(), job.looks, sdk.warnings(run)) == ("done", 3, [])


def test_retried_step_that_looks_itself_sees_the_change(sdk: Sdk):
    job = Job()
    submit = app.in_step("submit", app.constant("job 7"))
    run = sdk.start(retried(app.last(submit, Code([require_done])(Code([job.look])()))))
    assert (run.result(), job.looks, sdk.warnings(run)) == ("done", 3, [])
