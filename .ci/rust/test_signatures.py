"""The rules for signatures, exhaustive types and examples, and their negative controls. `outer` is the client."""

from pathlib import Path

import pytest
import rules
from reach import promised
from surface import Surface, read, write
from test_names import changed, surface, unit

INNER = """
pub struct Query { pub limit: u8, pub order: Option<Order> }
pub enum Order { Newest, Oldest }
#[non_exhaustive] pub enum Event { Started { at: u8 }, Lost, #[non_exhaustive] Ended { code: u8 } }
#[non_exhaustive] pub struct Page { pub event: Event, pub span: Span, pub cost: Cost }
pub struct Span { pub from: u8 }
pub struct Cost { pub cents: u8 }
pub struct Unreached { pub size: u8 }
pub mod node {
    pub struct Config { pub port: u16 }
    pub struct Report { pub runs: u8 }
    pub trait Tool: Send { fn call(&self); fn undo(&self) {} }
    pub fn report() -> Report { loop {} }
}
pub mod other { pub struct Span; }
pub type Outcome<T, E = std::io::Error> = Result<T, E>;
pub const LIMIT: u8 = 1;
pub const fn zero() {}
pub fn each<'a, T: Clone + Send>(items: &'a [T], visit: impl Fn(&T) -> bool) -> Outcome<&'a T> { loop {} }
pub fn name() -> &'static str { "" }
pub fn spawn<T>(task: T) {}
impl From<Cost> for u64 { fn from(_: Cost) -> Self { 0 } }
impl Iterator for Unreached { type Item = u8; fn next(&mut self) -> Option<Self::Item> { None } }
"""
BENCH = "pub mod bench { pub struct Load { pub rate: u8 } pub fn run(load: Load) -> Vec<Load> { loop {} } }"
OUTER = f"""
pub struct Client(());
impl Client {{
    pub fn new() -> Self {{ loop {{}} }}
    pub async fn list(&self, query: inner::Query) -> inner::Outcome<inner::Page> {{ loop {{}} }}
    pub fn load(&self, load: bench::Load) {{}}
}}
{BENCH}
"""
EXAMPLE = """
use inner::{node::{self, Config, Tool}};
fn main() { Config { port: 1 }; node::report(); }
"""


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Surface:
    return read(write(promised(surface(tmp_path_factory.mktemp("release"), INNER, OUTER), "outer", EXAMPLE)))


def test_accepts_moves_additions_and_other_spellings(release: Surface, tmp_path: Path) -> None:
    inner = changed(
        f"{INNER} {BENCH} pub use bench::*;",
        ("pub size: u8", "pub size: u8, pub added: u8"),
        ("pub event: Event", "pub event: Event, pub added: u8"),
        ("{ code: u8 }", "{ code: u8, added: u8 }, Added"),
        ("fn call(&self);", "fn call(&self) {} fn added(&self) {}"),
        ("pub fn name", "pub const fn name"),
        ("<'a, T: Clone + Send>(items: &'a [T], visit: impl Fn(&T)", "<'b, U: Send>(all: &'b [U], f: impl Fn(&U)"),
        ("Outcome<&'a T>", "Result<&'b U, std::io::Error> where U: Clone"),
    )
    outer = changed(OUTER, (BENCH, "pub use inner as bench;"), ("-> Self", "-> Client"), ("Client(())", "Client(u8)"))
    assert not list(rules.faults({"first": release}, surface(tmp_path, inner, outer)))
    assert unit(tmp_path, "example", EXAMPLE).compiles(tmp_path)


def test_finds_changed_signatures(release: Surface, tmp_path: Path) -> None:
    changes = {
        "field size of struct inner::Unreached": ("size: u8", "size: u16"),
        "field span of struct inner::Page": ("span: Span", "span: other::Span"),
        "field Started.at of enum inner::Event": ("at: u8", "at: Option<u8>"),
        "variant Lost of enum inner::Event": ("Lost", "Lost {}"),
        "signature of trait inner::node::Tool": ("Tool: Send", "Tool: Send + Sync"),
        "fn call of trait inner::node::Tool": ("call(&self)", "call(&mut self)"),
        "signature of const inner::LIMIT": ("LIMIT: u8", "LIMIT: usize"),
        "signature of fn inner::each": ("Fn(&T) -> bool", "Fn(T) -> bool"),
        "signature of fn inner::name": ("name()", "name(short: bool)"),
        "signature of fn inner::spawn": ("spawn<T>", "spawn<T: 'static>"),
        "impl From<Cost> of struct inner::Cost": ("for u64", "for u32"),
        "type Iterator.Item of struct inner::Unreached": ("Item = u8", "Item = i8"),
        "signature of fn outer::bench::run": ("Vec<Load>", "Option<Load>"),
    }
    inner = changed(INNER + BENCH, *changes.values(), ("const fn zero", "fn zero"), ("fn undo", "fn new() {} fn undo"))
    current = surface(tmp_path, inner, changed(OUTER, (BENCH, "pub use inner::bench;"), ("async fn", "fn")))
    assert set(rules.changed(release, current)) == {*changes, "fn list of struct outer::Client"}
    gone = ["const signature of fn inner::zero", "dyn compatibility of trait inner::node::Tool"]
    assert rules.removed(release, current) == gone
    assert len(list(rules.faults({"first": release}, current))) == len(changes) + 1 + len(gone)


def test_finds_reached_types_that_have_grown(release: Surface, tmp_path: Path) -> None:
    changes = {
        "struct inner::Query has gained field added": ("pub limit", "pub added: u8, pub limit"),
        "enum inner::Order has gained variant Added": ("Oldest", "Oldest, Added"),
        "enum inner::Event has gained field Started.added": ("at: u8", "at: u8, added: u8"),
        "variant Lost of enum inner::Event has ceased to be exhaustive": ("Lost", "#[non_exhaustive] Lost"),
        "struct inner::Span has ceased to be exhaustive": ("pub from", "private: u8, pub from"),
        "struct inner::Cost has ceased to be exhaustive": ("pub struct Cost", "#[non_exhaustive] pub struct Cost"),
        "struct inner::node::Config has gained field added": ("pub port", "#[doc(hidden)] pub added: u8, pub port"),
        "struct inner::node::Report has gained field added": ("pub runs", "pub added: u8, pub runs"),
        "trait inner::node::Tool has gained required fn undo": ("undo(&self) {}", "undo(&self);"),
    }
    current = surface(tmp_path, changed(INNER, *changes.values()), OUTER)
    assert set(rules.faults({"first": release}, current)) == {
        f"{change} since the release first; put new data into a new or #[non_exhaustive] type" for change in changes
    }
    assert not unit(tmp_path, "example", EXAMPLE).compiles(tmp_path)
