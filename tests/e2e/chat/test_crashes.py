"""A page ends with exactly the messages of /chat/messages, whichever fault happens at whichever point of a turn.

visits.py has the points and the checks. With CRANE_E2E_TESTS=all, each point is taken by each client and agent.
"""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from kit import eventually
from model import REFUND
from pages import CLIENTS
from shop import Shop, tokens
from tiers import IS_FULL, longer
from visits import Visit, cases, each, survive, told


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def own_shop(stack, model, clients):
    def start(drain="0s", **options):
        return Shop(stack, model, clients, config=f'{tokens()}node.drain_timeout = "{drain}"', **options)

    return start


def test_the_connection_is_cut(stack, shop):
    visits = [Visit(stack, shop, *case) for case in cases(0, every=2)]
    survive(visits, lambda: each(visits, lambda visit: visit.relay.cut()))


def test_the_worker_is_killed(stack, own_shop):
    # An at-most-once call is given up only when its lease has expired.
    shop = own_shop(lease="6s")
    visits = [Visit(stack, shop, *case) for case in cases(1, every=2)]

    def fault():
        shop.kill_worker()
        shop.start_worker()
        for visit in visits:
            visit.has_lost_worker = True

    survive(visits, fault)


@pytest.mark.parametrize("how", ["killed", "stopped"])
def test_the_node_is(stack, own_shop, how):
    shop = own_shop()
    visits = [Visit(stack, shop, *case) for case in cases(2, every=1 if how == "killed" else 3)]

    def fault():
        if how == "killed":
            shop.server.kill()
        else:
            shop.stop_node()
        shop.server.start().ready()
        for visit in visits:
            visit.has_lost_node = True

    survive(visits, fault)


@pytest.mark.long
def test_a_node_that_has_time_to_stop_repeats_nothing(stack, own_shop):
    shop = own_shop(drain="50s")
    visits = [Visit(stack, shop, *case) for case in cases(0)]

    def fault():
        with ThreadPoolExecutor() as pool:
            stopped = pool.submit(shop.stop_node)
            eventually(lambda: shop.api("GET", "/health/ready").status_code == 503)
            each(visits, Visit.release)
            stopped.result()
        shop.server.start().ready()

    survive(visits, fault)


@pytest.mark.parametrize("is_grounded", [True, *longer(False)])
def test_the_connection_is_cut_after_each_event(shop, model, client, agent, is_grounded):
    def talk(events=None):
        script = model.script(REFUND, is_grounded=is_grounded)
        page = shop.chat(agent, reasoning=is_grounded).page(client, recipe="resume")
        if events is not None:
            page.cut_after(events)
        page.send(script.ticket).settle()
        assert page.decide().settle() == told(script), page.describe()
        assert (script.paid, script.effects) == (["reply 0", "reply 1", "reply 2"], ["get_order", "refund"])
        seen = page.look()
        assert (seen["status"], seen["refusals"]) == ("completed", []), page.describe()
        # Words that come together share an event, so a turn can have fewer events than the first one had.
        got = sum(request["text"].count("data:") for request in page.traffic())
        assert len(seen["errors"]) == (events is not None and got > events), page.describe()
        return got

    total = talk()
    assert total > 15
    each(range(total) if IS_FULL else range(CLIENTS.index(client), total, 4), talk)


def test_a_page_without_the_recipe_fails_the_check(stack, shop, client):
    visit = Visit(stack, shop, "in the last text", client, "native", recipe=False)

    def fault():
        visit.relay.cut()
        visit.page.rest()
        visit.release()
        visit.recorded("completed")

    with pytest.raises(AssertionError, match="in settle"):
        survive([visit], fault)


def test_a_doubled_text_and_a_repeated_call_fail_the_check(stack, shop):
    visit = Visit(stack, shop, "after the end", "ag-ui", "native")
    visit.arrive()
    (script,) = visit.scripts

    def check():
        visit.check(lambda: told(script), turns=1)
        visit.check_refund(script)

    for record, repeated in ((script.paid, "reply 1"), (script.effects, "refund"), (script.effects, "get_order")):
        check()
        record.append(repeated)
        with pytest.raises(AssertionError, match="run_completed"):
            check()
        record.pop()
    *earlier, last = visit.page.look()["messages"]
    visit.page.set(messages=[*earlier, {**last, "content": script.words(2, 1) + last["content"]}])
    with pytest.raises(AssertionError):
        check()


@pytest.mark.parametrize("kind", ["reasoning", "source-url"])
def test_doubled_grounds_fail_the_check(stack, shop, kind):
    visit = Visit(stack, shop, "in the last reasoning", "ai7", "native")
    survive([visit], lambda: None)
    messages = visit.page.look()["messages"]
    parts = messages[1]["parts"]
    parts.append(next(part for part in parts if part["type"] == kind))
    visit.page.set(messages=messages)
    with pytest.raises(AssertionError):
        visit.page.settle()
