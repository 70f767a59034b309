"""The rules for items that are hidden from the documentation, and their negative controls. `outer` is the client."""

from pathlib import Path

import pytest
import rules
from reach import promised
from surface import Surface, read, write
from test_names import changed, surface, unit

INNER = """
pub struct Query { pub limit: u8 }
#[non_exhaustive] pub struct Page { pub size: u8 }
impl Page { pub fn first() {} }
#[non_exhaustive] pub enum Event { Lost }
pub trait Store { fn get(&self); }
pub mod node { pub struct Config; pub fn start() {} }
"""
OUTER = """
pub use inner::Event;
pub fn list(query: inner::Query) -> inner::Page { loop {} }
"""
SECRET = "#[doc(hidden)] pub struct Secret { pub key: u8 }"
HIDDEN = changed(
    f"""{INNER} {SECRET}
    #[doc(hidden)] pub mod wiring {{ pub enum Part {{ A(crate::Secret) }} pub trait Wire {{}} }}
    mod private {{ pub struct Named; pub mod all {{ pub struct Globbed; }} }}
    #[doc(hidden)] pub use private::Named;
    #[doc(hidden)] pub use private::all::*;
    #[doc(hidden)] impl Page {{ pub fn of(secret: Secret) {{}} }}
    impl From<Secret> for Page {{ fn from(_: Secret) -> Self {{ loop {{}} }} }}
    impl wiring::Wire for Page {{}}
    """,
    ("pub size: u8", "pub size: u8, #[doc(hidden)] pub secret: Secret"),
    ("pub fn first", "#[doc(hidden)] pub const fn open(secret: Secret) {} pub fn first"),
    ("{ Lost }", "{ Lost, #[doc(hidden)] Told { secret: Secret } }"),
    ("fn get", "#[doc(hidden)] fn peek(&self, secret: Secret) {} fn get"),
)
"""`INNER`, with each way to hide something."""


def listed(current: Surface) -> Surface:
    return read(write(promised(current, "outer", "")))


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Surface:
    return listed(surface(tmp_path_factory.mktemp("release"), INNER, OUTER))


def test_new_hidden_items_follow_no_rule_and_are_in_no_list(release: Surface, tmp_path: Path) -> None:
    current = surface(tmp_path, HIDDEN, OUTER + "pub use inner::{Secret, wiring};")
    assert not list(rules.faults({"first": release}, current))
    assert listed(current) == release


def test_the_same_items_count_if_they_are_visible(release: Surface, tmp_path: Path) -> None:
    current = surface(tmp_path, changed(HIDDEN, ("#[doc(hidden)]", "")), OUTER)
    types = ["enum inner::wiring::Part", "struct inner::Globbed", "struct inner::Named", "struct inner::Secret"]
    assert rules.unable_to_grow([release], current) == types
    assert set(rules.removed(listed(current), release)) >= {
        *types,
        *(f"{name} of struct inner::Page" for name in ("field secret", "fn open", "fn of", "impl From<Secret>")),
        "impl Wire of struct inner::Page",
        "variant Told of enum inner::Event",
        "fn peek of trait inner::Store",
    }


def test_one_visible_path_offers_an_item(release: Surface, tmp_path: Path) -> None:
    inner = INNER + "#[doc(hidden)] pub mod wiring { pub struct Part; }"
    current = surface(tmp_path, inner, OUTER + "pub use inner::wiring::Part;")
    assert rules.unable_to_grow([release], current) == ["struct outer::Part"]
    assert listed(current).keys() - release.keys() == {"struct outer::Part"}


def test_a_released_item_stays_when_it_is_hidden(release: Surface, tmp_path: Path) -> None:
    starts = ("pub struct Query", "pub fn first", "pub mod node")
    hidden = changed(INNER, *((start, f"#[doc(hidden)] {start}") for start in starts))
    current = surface(tmp_path, hidden, OUTER)
    assert not list(rules.faults({"first": release}, current))
    assert unit(tmp_path, "program", rules.assertions([release], current)).compiles(tmp_path)

    changes = (
        ("limit: u8", "limit: u8, pub added: *const u8"),
        ("first()", "first(n: u8)"),
        ("pub fn start", "fn start"),
    )
    current = surface(tmp_path, changed(hidden, *changes), OUTER)
    assert not unit(tmp_path, "program", rules.assertions([release], current)).compiles(tmp_path)
    assert rules.removed(release, current) == ["fn inner::node::start"]
    assert list(rules.changed(release, current)) == ["fn first of struct inner::Page"]
    assert list(rules.grown(release, current)) == ["struct inner::Query has gained field added"]


def test_finds_offered_signatures_that_name_a_new_hidden_type(release: Surface, tmp_path: Path) -> None:
    changes = {
        "field added of struct inner::Page": ("pub size", "pub added: Vec<Secret>, pub size"),
        "field Told.0 of enum inner::Event": ("Lost", "Lost, Told(Secret)"),
        "fn first of struct inner::Page": ("first()", "first(secret: Secret)"),
        "signature of fn inner::node::stop": ("pub fn start", "pub fn stop(secret: crate::Secret) {} pub fn start"),
    }
    current = surface(tmp_path, changed(INNER, *changes.values()) + SECRET, OUTER)
    found = [fault for fault in rules.faults({"first": release}, current) if "hidden" in fault]
    assert set(found) == {
        f"{item} is offered, but names the hidden type inner::Secret; mark it #[doc(hidden)] too, or offer that type"
        for item in changes
    }


def test_a_crate_without_items_is_in_no_list(tmp_path: Path) -> None:
    assert listed(surface(tmp_path, "static PRIVATE: u8 = 0;", "pub fn run() {}")).keys() == {
        "mod outer",
        "fn outer::run",
    }
