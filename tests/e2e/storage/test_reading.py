"""Values that share chunks come back whole: after kills, from backups and copies, and through SQL."""

import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor

import pytest
from deployments import STORES, deploy
from kit import Postgres, eventually, run_crane
from notebooks import Notebook

pytestmark = pytest.mark.long


@pytest.mark.parametrize("store", STORES)
def test_values_survive_kills_between_and_during_turns(store: str) -> None:
    with deploy(store) as site, ThreadPoolExecutor(1) as pool:
        book = Notebook(site).grow(6)
        site.stop()
        if site.database:
            site.database.kill()
            site.database.start()
        site.start()
        book.check()
        growing = pool.submit(book.grow, 14, 3_000)
        eventually(lambda: len(book.state) > 8 or growing.done(), pause=0.02)
        site.stop()
        site.start()
        growing.result()
        book.check()
        site.verify()


@pytest.mark.parametrize("store", STORES)
def test_a_download_reads_a_long_value_in_ranges(store: str) -> None:
    """A node reads 4 MiB at a time."""
    with deploy(store) as site:
        book = Notebook(site).grow(5, 800_000).grow(2)
        site.stop()
        site.start()
        book.check()


@pytest.mark.parametrize("store", STORES)
def test_a_restored_backup_has_all_values_and_grows(store: str) -> None:
    with deploy(store, count=1) as site:
        book, (node,) = Notebook(site).grow(8), site.nodes
        if site.database:
            node.stop()
            site.database.load(f"DROP SCHEMA crane CASCADE;\n{site.database.dump()}")
        else:
            node.crane("store", "backup", "saved")
            node.kill()
            shutil.rmtree(node.folder / "crane-data")
            run_crane(node.folder, "store", "restore", "saved", "--nothing-lost", variables=node.variables)
        site.start()
        book.grow(2).check()
        site.verify()


@pytest.mark.parametrize("store", ["embedded", "replicated"])
def test_a_copy_in_postgresql_has_all_values_and_shares_them(store: str) -> None:
    with Postgres() as database, deploy(store, count=1) as site:
        book, (node,) = Notebook(site).grow(30, 4_000), site.nodes
        node.kill()
        run_crane(node.folder, "store", "copy", "--to", database.url, "--allow-unsafe")
        (node.folder / "crane.toml").write_text(database.config)
        site.database = database
        site.start()
        book.grow(2, 4_000).check()
        assert site.space()["payloads"] < 15 * 32 * 4_000
        site.verify()


def test_the_sql_views_have_whole_values_and_no_chunks() -> None:
    with deploy("postgresql") as site:
        book, database = Notebook(site).grow(6, 20_000), site.database
        assert database
        query = """
            SELECT coalesce(json_object_agg(s.run_id, p.value::json), '{}') FROM crane.crane_steps s
            JOIN crane.crane_payloads p ON p.run_id = s.run_id AND p.hash = s.input #>> '{$payload,hash}'
            WHERE s.step = 'notes.look.1'"""
        found = eventually(lambda: json.loads(database.sql(query)), holds=lambda rows: len(rows) == 6)
        assert [run for run in found if found[run] != book.arguments[run]] == []
        for row in json.loads(database.sql("SELECT json_agg(p) FROM crane.crane_payloads p")):
            assert list(row) == ["run_id", "hash", "bytes", "value"]
            assert len(row["value"].encode()) == row["bytes"] and json.loads(row["value"])


def test_no_route_serves_a_chunk_by_its_hash() -> None:
    """No route takes a hash, so a caller could only give it as the id of a file, or write a reference into a value."""
    with deploy("postgresql") as site:
        Notebook(site).grow(4)
        (node,), database = site.nodes, site.database
        assert database
        assert not [path for path in node.api("GET", "/openapi.json")["paths"] if re.search("hash|chunk|payload", path)]
        query = "SELECT encode(hash, 'hex'), length(data) FROM crane.payload_chunks"
        chunks = [line.split("|") for line in database.sql(query).split()]
        assert chunks
        for name, size in chunks[:5]:
            assert node.ask("GET", f"/files/{name[:32]}").status == 404
            reference = {"$payload": {"bytes": int(size), "hash": name}}
            plan = {"steps": [{"id": "a", "tool": "echo"}], "output": "${input}"}
            run = site.finish(site.api("POST", "/runs", {"plan": plan, "input": reference}))
            assert [site.api("GET", f"/runs/{run}/{part}") for part in ("input", "result")] == [reference] * 2
