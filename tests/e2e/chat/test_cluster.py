"""Any node of three serves a chat, whichever has made its pass and whichever owns its run."""

from contextlib import ExitStack, suppress
from http.client import IncompleteRead
from itertools import product

import kit
import pytest
from kit import bearer, wait_for_owners
from model import REFUND
from pages import CLIENTS
from shop import AGENTS, TENANTS, Shop, tokens
from tiers import IS_FULL
from visits import Visit, cases, each, told
from watching import Updates, asking_at


@pytest.fixture(scope="module")
def cluster(tmp_path_factory, model, clients):
    """A shop at the first node, and all nodes by their names."""
    # A long lease keeps the runs where they are on a busy machine. A killed node loses them at once.
    settings = f'{model.settings}{TENANTS}{tokens()}cluster.lease = "20s"'
    with (
        kit.cluster(tmp_path_factory.mktemp("cluster"), settings, token="root", names="abc") as nodes,
        ExitStack() as stack,
    ):
        wait_for_owners(nodes, evenly=True)
        shop = Shop(stack, model, clients, server=nodes[0])
        shop.worker_urls = ",".join(node.url for node in nodes)
        shop.start_worker()
        yield shop, dict(zip("abc", nodes, strict=True))


def test_each_node_takes_the_pass_and_has_the_same_stream(cluster, model, client, agent):
    shop, nodes = cluster
    urls, chat = [node.url for node in nodes.values()], shop.chat(agent)
    script = model.script(REFUND, hold="reply 0, word 1")
    pages = [chat.page(client) for _ in urls]
    for page, url in zip(pages, urls, strict=True):
        page.set(url=url)
    pages[1].send(script.ticket)
    script.held()
    for page in (pages[0], pages[2]):
        page.load()
    for page in pages:
        page.wait_for_text(script.words(0, 1))
    script.release()
    assert [page.settle() for page in pages] == [told(script)[:-1]] * 3
    assert pages[2].decide().settle() == told(script)
    assert (script.paid, script.effects) == (["reply 0", "reply 1", "reply 2"], ["get_order", "refund"])

    def read(url, token=chat.token):
        if client == "ag-ui":
            body = {"threadId": "thread", "runId": "run", "messages": []}
            return shop.http.post(f"{url}/chat/ag-ui", json=body, headers=bearer(token))
        return shop.http.get(f"{url}/chat/ai-sdk/chat/stream", headers=bearer(token))

    (stream,) = {read(url).text for url in urls}
    assert script.texts[2].split("-")[0] in stream
    assert [read(url, chat.token[:-8]).status_code for url in urls] == [401] * 3


def test_pages_at_all_nodes_get_updates(cluster):
    shop, nodes = cluster
    chat = shop.chat("parrot")
    with ExitStack() as stack:
        streams = [stack.enter_context(Updates(chat, node)) for node in nodes.values()]
        chat.submit("Hello")
        for updates in streams:
            updates.show("completed")
        chat.erase("thread")
        for updates in streams:
            updates.end()


def test_an_answer_that_is_stopped_at_another_node_stays_at_each(cluster, model, client, agent):
    shop, nodes = cluster
    chat, script = shop.chat(agent), model.script(hold="reply 0, word 2")
    pages = {name: chat.page(client) for name in nodes}
    sender = chat.page(client).send(script.ticket)
    script.held()
    for name, page in pages.items():
        page.set(url=nodes[name].url)
        page.load().wait_for_text(script.words(0, 2))
    owner = shop.api("GET", f"/runs/{chat.runs()[0]['run_id']}").json()["node"]
    assert pages[min(set(nodes) - {owner})].stop()["body"] == {"stopped": True}
    for page in (sender, *pages.values()):
        assert page.settle()[1:] == page.load().settle()[1:] == [("text", script.words(0, 2))]
        assert (page.look()["status"], page.look()["errors"]) == ("stopped", [])


def test_a_node_is_killed_with_its_runs_and_its_pages(cluster):
    """This test is the last one, because the node stays away."""
    shop, nodes = cluster
    at_victim, elsewhere = [nodes[name].url for name in "cb"], [nodes["b"].url]
    with ExitStack() as stack:
        routes = (at_victim, elsewhere)
        # With seven, no route stays with one client or agent.
        visits = [Visit(stack, shop, *case, routes[n // 7 % 2]) for n, case in enumerate(cases(0) if IS_FULL else [])]

        def in_the_text_at_the_victim(case):
            # A run's id decides where it is. The chance that none of these is at the victim is 1 in 10 million.
            for _ in range(40):
                visit = Visit(stack, shop, "in the first text", *case)
                visit.arrive()
                if visit.first_run()["node"] == "c":
                    return visits.append(visit)
                visit.release()
            raise AssertionError("the victim gets no runs")

        each(visits, Visit.arrive)
        chosen = list(product(CLIENTS, AGENTS, routes))
        each(chosen if IS_FULL else [chosen[n] for n in (0, 3, 5, 6, 8, 11)], in_the_text_at_the_victim)

        def note(visit):
            visit.has_lost_node = bool(visit.held) and visit.first_run()["node"] == "c"

        each(visits, note)
        watched, _ = asking_at(shop, "c")
        cut = stack.enter_context(Updates(watched, nodes["c"]))
        nodes["c"].kill()
        each(visits, Visit.release)
        each(visits, Visit.finish)
        with suppress(ConnectionError, IncompleteRead):
            cut.end()
        with Updates(watched, nodes["b"]) as updates:
            watched.approve()
            updates.show("completed")
