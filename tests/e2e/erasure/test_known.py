"""A new kind of run or table must get a marker. test_stores.py checks the tables of PostgreSQL."""

import base64
import re
import zlib

from kit import ROOT
from known import KINDS, TABLES, assert_known
from search import Findings


def code_of(path: str) -> str:
    """A file of Rust without its comments and tests."""
    return re.sub(r"(?m)^\s*//.*$", "", (ROOT / path).read_text().partition("#[cfg(test)]")[0])


def test_every_kind_of_run_is_known() -> None:
    [variants] = re.findall(r"(?s)pub enum RunKind \{(.*?)\n\}", code_of("crates/core/src/run/state/kind.rs"))
    assert_known("kinds of run", set(re.findall(r"(?m)^    (\w+)", variants)), KINDS)


def test_every_table_is_known() -> None:
    assert_known("tables", set(re.findall(r'"([^"]*)"', code_of("crates/store/src/tables.rs"))), TABLES)


def test_the_search_reads_the_packed_answer_of_a_proxied_call_in_a_dump() -> None:
    packed = base64.b64encode(zlib.compress(b"the answer is private-packed, and no other")[2:-4])
    found = Findings("private")
    found.read("dump", b"\\\\x" + (b'{"body":"%s"}' % packed).hex().encode())
    assert found.report("private") == "\n  packed: dump"
