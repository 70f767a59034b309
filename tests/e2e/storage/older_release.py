"""Chunks and the program of 168b84c5, which CRANE_OLD_BIN names. The suite leaves this file out by default."""

import os

import pytest
from deployments import STORES, deploy
from kit import Node, eventually, program
from notebooks import Notebook

OLD = os.environ["CRANE_OLD_BIN"]


def switch(node: Node, path: str) -> Node:
    node.stop()
    node.command[0] = path
    return node.start()


def assert_refuses(node: Node) -> None:
    node.stop()
    node.log_file.write_text("")
    switch(node, OLD)
    eventually(lambda: node.process.poll() is not None or node.url in node.log)
    assert node.process.poll() and "version" in node.log and "damaged" not in node.log, node.log
    switch(node, program()).ready()


@pytest.mark.parametrize("store", STORES)
def test_its_store_goes_on_growing_and_is_then_refused(store: str) -> None:
    with deploy(store, path=OLD, count=1) as site:
        book = Notebook(site).grow(4, 50_000)
        switch(site.nodes[0], program()).ready()
        book.grow(4, 1_000)
        before = site.space()["payloads"]
        book.grow(4, 1_000)
        # The state and the argument may each be stored once more, in larger chunks. Whole copies take 1.8 MB.
        assert site.space()["payloads"] - before < 600_000
        assert_refuses(site.nodes[0])
        book.check()
        site.verify()


@pytest.mark.parametrize("store", STORES)
def test_it_opens_a_store_whose_large_values_share_nothing(store: str) -> None:
    with deploy(store, count=1) as site:
        book = Notebook(site).grow(2, 1_000)
        site.grow("loop", "a", 1, 100_000)
        switch(site.nodes[0], OLD).ready()
        book.grow(1).check()


@pytest.mark.parametrize("store", ["replicated", "postgresql"])
def test_it_reads_all_values_during_a_rolling_upgrade(store: str) -> None:
    with deploy(store, path=OLD, count=3) as site:
        book = Notebook(site).grow(3)
        for node in site.nodes:
            switch(node, program()).ready()
            book.grow(4).check()
        site.verify()
