"""`GET /chat/updates` on PostgreSQL, whose log shows each read, and while nodes fail or are upgraded."""

import os
import re
import signal
from contextlib import ExitStack

import pytest
from kit import bearer, clusters, eventually, wait_for_owners
from kit.postgres import Postgres
from kit.programs import program
from shop import TENANTS, Shop, tokens
from tiers import IS_FULL, longer
from watching import COMMENT, Updates, asking_at


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def start(stack, model, clients):
    """Starts nodes with these names, and returns a shop at the first and all nodes. The last may be `older`."""

    def start(names, database, older=None):
        settings = f"{database.config if database else ''}{model.settings}{TENANTS}{tokens()}"
        nodes = stack.enter_context(
            clusters.members(None, settings + 'cluster.lease = "20s"', token="root", names=names)
        )
        nodes[-1].command[0] = older or program()
        for node in reversed(nodes):
            node.start()
            if database:
                node.ready()
        wait_for_owners([node.ready() for node in nodes], evenly=True)
        return Shop(stack, model, clients, server=nodes[0]), nodes

    return start


@pytest.mark.parametrize("names", ["a", *longer("ab")])
def test_idle_pages_read_nothing(stack, start, names):
    database = stack.enter_context(Postgres())
    shop, nodes = start(names, database)
    database.sql("ALTER SYSTEM SET log_statement = 'all'")
    database.sql("SELECT pg_reload_conf()")
    chat = shop.chat("parrot")
    idle = stack.enter_context(Updates(chat, nodes[-1]))
    # This is the control: the log has the read with which the stream begins.
    (line,) = set(re.findall(r"of/([0-9a-f-]{36})/head", database.log))

    def is_quiet():
        """A node does read for a while after it has missed a response of another."""
        before, busy = database.log.count(line), shop.chat("parrot")
        with Updates(busy, nodes[-1]) as updates:
            for turns in range(1, 4):
                busy.submit("Hello")
                updates.show(*["completed"] * turns)
        if IS_FULL:
            assert idle.read() == COMMENT
        return database.log.count(line) == before

    assert eventually(is_quiet) if len(nodes) > 1 else is_quiet()
    chat.submit("Hello")
    idle.show("completed")


@pytest.mark.long
@pytest.mark.parametrize("store", ["replicated", "postgres"])
def test_a_node_dies_before_it_has_told_a_change(stack, start, store):
    shop, (own, _, victim) = start("abc", store == "postgres" and stack.enter_context(Postgres()))
    chat, run = asking_at(shop, "c")
    with Updates(chat, own) as updates:
        eventually(lambda: updates.read() == COMMENT)
        own.process.send_signal(signal.SIGSTOP)
        eventually(lambda: victim.ask("DELETE", f"/runs/{run}").status < 500)
        victim.until(run, "cancelled")
        victim.kill()
        own.process.send_signal(signal.SIGCONT)
        # The stream may end if the store has no leader for a while, which has a page read as well.
        assert updates.wait() or store == "replicated"
    messages = eventually(lambda: chat.ask("GET", "/messages"), holds=lambda response: response.is_success).json()
    assert messages[-1]["metadata"]["status"] == "stopped"


@pytest.mark.long
@pytest.mark.parametrize("store", ["replicated", "postgres"])
def test_a_rolling_upgrade(stack, start, store):
    older = os.environ["CRANE_168B84C5_BIN"]
    shop, (own, _, old) = start("abc", store == "postgres" and stack.enter_context(Postgres()), older)
    chat, run = asking_at(shop, "c")
    assert old.send("GET", "/chat/updates", headers=bearer(chat.token)).status == 401
    with Updates(chat, own) as updates:
        # The node reads the store meanwhile, but the page is left alone.
        eventually(lambda: updates.read() == COMMENT)
        old.api("DELETE", f"/runs/{run}")
        updates.show("stopped")
        old.stop()
        old.command[0] = program()
        old.start().ready()
        chat.submit("Hello")
        updates.show("stopped", "asking")
