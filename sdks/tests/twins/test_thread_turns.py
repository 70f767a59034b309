"""The SDKs' side of threads: the state, steering and mistakes. workflows/threads has the rules of the node."""

import itertools
from typing import Any

import kit
import pytest

from twins.remote import app, ctx, function, native, raises
from twins.sdk import Sdk

pytestmark = pytest.mark.short_with(way=["replayed"])

PAUSE = app.in_step("pause", function(None))
"""A call after which a replay begins."""
_numbers = itertools.count()


class Thread:
    """A new thread, whose turns run the programs that a test passes."""

    def __init__(self, sdk: Sdk) -> None:
        self.sdk = sdk
        self.key = f"a/{next(_numbers)} &ü"
        self.handle = sdk.chat.thread(self.key)

    def message(self, *program: object, text: str = "first", **options: object) -> Any:
        """Code that sends a message."""
        flow = app.chat.options(**options) if options else app.chat
        return flow.start(chat=self.key, text=text, program=self.sdk.add(*program))

    def start(self, *program: object, **options: Any) -> Any:
        return self.sdk.evaluate(self.message(*program, **options))

    def run(self, *program: object) -> Any:
        """Returns the result of a turn, which must have no warning."""
        result = (turn := self.start(*program)).result()
        assert self.sdk.warnings(turn) == []
        return result

    def burst(self, program: object, *texts: str) -> list[Any]:
        """Starts a turn that finds more messages in its inbox."""
        messages = [self.message(program), *(self.message(None, text=text) for text in texts)]
        return self.sdk.in_burst(function(messages))


@pytest.fixture
def thread(sdk: Sdk) -> Thread:
    return Thread(sdk)


def test_state_stays_if_a_turn_sets_none_or_fails_and_null_resets_it(thread: Thread):
    assert thread.handle.set_state(0).status == "completed"
    assert thread.run(PAUSE, ctx.state(7)) == 0
    with raises("Declined"):
        thread.run(ctx.set_state(1), app.fail(app.Declined("no luck")))
    assert thread.handle.get().state == 0
    assert thread.run(ctx.set_state(None), ctx.state(7)) == 7
    assert thread.handle.get().state is None
    thread.handle.set_state(["seed"])
    assert thread.run(ctx.state([])) == ["seed"]
    thread.handle.set_state(None)
    assert thread.run(ctx.state([])) == []


def test_agent_continues_the_thread_and_is_steered(sdk: Sdk, thread: Thread):
    def answer(request: kit.Request) -> kit.Reply:
        last = request.json["messages"][-1]
        has_to_call = last["role"] == "user" and request.json.get("tools") and len(sdk.model.requests) == 1
        return kit.Reply(calls=[kit.Call("echo", {}, "c")]) if has_to_call else kit.Reply(f"said {last['content']}")

    def reply(prompt: str, *tools: str) -> object:
        return ctx.agent("reply", prompt=prompt, tools=tools, continue_=ctx.thread, steer=True)

    def asked() -> list[str]:
        return [one["content"] for one in sdk.model.requests[-1].json["messages"] if one["role"] == "user"]

    sdk.model.answer = answer
    thread.burst(reply("one", "echo"), "two")[0].result()
    assert (thread.run(reply("three")), asked()) == ("said three", ["one", "two", "three"])
    assert (state := thread.handle.get().state)[-1].content == "said three"
    thread.run(ctx.set_state(state[-2:]))
    assert (thread.run(reply("four")), asked()) == ("said four", ["three", "four"])


CONTINUE = ctx.agent("reply", prompt="hi", continue_=ctx.thread)
MISTAKES: dict[str, tuple[object, str]] = {
    "before continue": ([ctx.set_state([]), CONTINUE], "beside continue"),
    "after continue": ([CONTINUE, ctx.set_state([])], "beside continue"),
    "too large": (ctx.set_state(native("'é' * 2**23", "'é'.repeat(2 ** 23)")), "the state has 16777218 bytes"),
    "no JSON": (ctx.set_state({"a": native("object()", "() => {}")}), "has a object at state.a|state.a is a function"),
    "quiet alone": (ctx.inbox(quiet="1s"), "add within=|quiet but no within"),
    "limit": (ctx.inbox(limit=0), "invalid limit 0"),
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_mistake_fails_the_turn_and_leaves_the_state(sdk: Sdk, thread: Thread, mistake: str):
    program, message = MISTAKES[mistake]
    sdk.let_model_say("hello")
    thread.handle.set_state([])
    with raises(match=message):
        thread.run(program)
    assert thread.handle.get().state == []


def test_step_cannot_set_the_state_and_is_not_tried_again(sdk: Sdk, thread: Thread):
    sdk.bank.answers = [ctx.set_state(1)]
    with raises(match='cannot set the state inside step "keyed"'):
        thread.run(sdk.payment("keyed"))
    assert (len(sdk.bank.paid), thread.handle.get().state) == (1, None)


def test_state_may_nest_as_deeply_as_the_node_allows(thread: Thread):
    state: object = ["\\", '"[[', "{"]
    for level in range(63):
        state = {"]": state} if level % 2 else [[], state]
    thread.run(ctx.set_state(state))
    assert thread.run(app.to_json(ctx.state())) == thread.sdk.to_json(state)
    with raises(match="the state nests deeper than 64 levels"):
        thread.run(ctx.set_state([state]), ctx.set_state(None))


def test_negative_durations_count_as_zero(thread: Thread):
    turn = thread.start(ctx.inbox(within=-1, quiet=-1), delay=-1)
    assert (turn.result(), turn.get().delayed_until) == ([], None)


@pytest.mark.parametrize("member", ["state", "set_state", "inbox", "thread", "interrupted"])
def test_workflow_without_thread_has_no_state(sdk: Sdk, member: str):
    arguments = [1] * (member == "set_state")
    with raises(match=r'ctx\.\w+ needs a thread, which workflow "flow" does not have'):
        sdk.start(getattr(ctx, member)(*arguments)).result()
