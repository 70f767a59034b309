"""A chat or a loop takes space in proportion to its text."""

from itertools import product

import pytest
from deployments import SHAPES, STORES, deploy
from notebooks import Notebook
from tiers import longer

SIZE = 4_000


@pytest.mark.parametrize(("store", "shape"), longer(*product(STORES, SHAPES)))
def test_a_turn_of_a_long_history_costs_about_as_much_as_one_of_a_short_history(store: str, shape: str) -> None:
    with deploy(store) as site:
        empty = site.space()
        site.grow(shape, "short", 30, SIZE)
        short = site.space()
        site.grow(shape, "long", 120, SIZE)
        long = site.space()
    ratios = {name: (long[name] - short[name]) / 120 / ((short[name] - empty[name]) / 30) for name in empty}
    if store == "replicated":
        # The log has whole values until it is cut.
        del ratios["journal"]
    # Whole copies would make each ratio 4.
    assert max(ratios.values()) < 2, ratios
    assert long["payloads"] - short["payloads"] < 15 * 120 * SIZE


def test_a_chat_through_the_proxy_stores_its_text_a_few_times() -> None:
    with deploy("embedded") as site:
        site.grow("proxy", "a", 30, SIZE)
        times = {name: size / 30 / SIZE for name, size in site.space().items()}
    assert times["payloads"] < 15 and times["journal"] < 25, times


@pytest.mark.parametrize("store", longer(*STORES))
def test_nodes_that_restart_before_each_turn_store_no_whole_copies(store: str) -> None:
    with deploy(store, count=1) as site:
        book = Notebook(site).grow(4, 100_000).grow(4, 1_000)
        before = site.space()["payloads"]
        for _ in range(4):
            site.nodes[0].stop()
            site.start()
            book.grow(1, 1_000)
        assert site.space()["payloads"] - before < 400_000
        book.check()
