"""The rules for names and their negative controls, on two small crates that rustdoc reads."""

import subprocess
from pathlib import Path

import pytest
import rules
from compiler import Unit
from members import surface_of
from surface import EXHAUSTIVE, Item, Member, Surface, read, write
from workspace import Workspace

INNER = """
mod private {
    #[derive(Clone)]
    pub struct Step { pub queued: bool, pub name: u8 }
    impl Step { pub const MAX: u8 = 1; pub fn id(&self) {} }
}
pub use private::*;
pub enum Event { Started { at: u8 }, Ended(u8), Lost }
pub trait Store { type Key; fn get(&self); }
#[doc(hidden)]
pub fn hidden() {}
#[macro_export]
macro_rules! step { () => {} }
pub mod cycle { pub use crate::cycle as again; pub use super::*; }
"""
OUTER = """
pub mod client { pub use inner::*; }
pub use inner::Event::*;
pub use std::time::Duration;
pub mod api { pub struct Page(pub u8); impl From<u8> for Page { fn from(n: u8) -> Self { Self(n) } } }
"""


def changed(text: str, *changes: tuple[str, str]) -> str:
    for old, new in changes:
        assert old in text
        text = text.replace(old, new)
    return text


def unit(folder: Path, name: str, source: str) -> Unit:
    (folder / f"{name}.rs").write_text(source)
    externs = [] if name == "inner" else [f"--extern=inner={folder}/libinner.rmeta"]
    return Unit(name, folder / f"{name}.rs", ["--edition=2024", "--crate-type=lib", *externs])


def surface(folder: Path, inner: str = INNER, outer: str = OUTER) -> Surface:
    units = unit(folder, "inner", inner), unit(folder, "outer", outer)
    assert units[0].compiles(folder)
    return surface_of(Workspace(crate.document(folder) for crate in units))


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Surface:
    """Has only names, like the lists of the releases before 168b84c5."""

    def names(item: Item) -> Item:
        later = (EXHAUSTIVE, "signature", "constructor", "dyn ")
        return Item(item.home, frozenset(Member(name) for name, *_ in item.members if not name.startswith(later)))

    return read(write({path: names(item) for path, item in surface(tmp_path_factory.mktemp("release")).items()}))


def test_follows_reexports_and_lists_members_once(release: Surface) -> None:
    assert set(write(release).splitlines()) >= {
        "struct inner::Step | const MAX | field name | field queued | fn id | impl Clone | impl Send | impl Sync",
        "struct outer::client::Step = inner::Step",
        "struct outer::client::cycle::Step = inner::Step",
        "fn outer::client::hidden = inner::hidden",
        "macro outer::client::step = inner::step",
        "variant outer::Lost",
        "struct outer::Duration",
    }
    assert not [path for path in release if "private" in path]


def test_accepts_a_move_to_another_crate(release: Surface, tmp_path: Path) -> None:
    module = OUTER.splitlines()[-1]
    moved = surface(tmp_path, INNER + module, changed(OUTER, (module, "pub use inner::api;")))
    assert moved["struct outer::api::Page"].home == "struct inner::api::Page"
    assert not list(rules.faults({"first": release}, moved))


def test_accepts_an_alias_and_a_field_behind_deref(release: Surface, tmp_path: Path) -> None:
    added = """
    pub type Step = Renamed;
    #[derive(Clone)] #[non_exhaustive] pub struct Rest { pub name: u8 }
    impl std::ops::Deref for Renamed { type Target = Rest; fn deref(&self) -> &Rest { &self.rest } }
    """
    changes = (
        ("struct Step", "struct Renamed"),
        ("pub name: u8", "pub rest: crate::Rest"),
        ("impl Step", "impl Renamed"),
    )
    assert not list(rules.faults({"first": release}, surface(tmp_path, changed(INNER, *changes) + added)))


def test_finds_members_that_are_gone(release: Surface, tmp_path: Path) -> None:
    inner = changed(
        INNER,
        ("pub queued: bool", "queued: bool"),
        ("pub const MAX: u8 = 1; pub fn id", "pub fn queued(&self) {} fn id"),
        ("#[derive(Clone)]", ""),
        ("{ at: u8 }, Ended(u8)", "{ time: u8 }"),
        ("type Key;", ""),
    )
    outer = changed(OUTER, ("Page(pub u8)", "Page(u8, *const u8)"), ("From<u8>", "From<i8>"), ("n: u8", "n: i8"))
    assert set(rules.removed(release, surface(tmp_path, inner, outer))) == {
        *(f"{member} of struct inner::Step" for member in ("field queued", "const MAX", "fn id", "impl Clone")),
        *(f"{member} of enum inner::Event" for member in ("field Started.at", "variant Ended", "field Ended.0")),
        *(f"{member} of struct outer::api::Page" for member in ("field 0", "impl From<u8>", "impl Send", "impl Sync")),
        "type Key of trait inner::Store",
        "variant outer::Ended",
    }


def test_finds_a_path_that_is_gone_or_leads_elsewhere(release: Surface, tmp_path: Path) -> None:
    outer = changed(OUTER, ("inner::*;", "inner::*; pub trait Store {}"), ("pub use std::time::Duration;", ""))
    store = "trait outer::client::Store"
    assert list(rules.faults({"first": release}, surface(tmp_path, outer=outer))) == [
        f"{item} is in the release first, and is gone; offer it again, if need be with `pub use`"
        for item in (f"fn get of {store}", "struct outer::Duration", f"type Key of {store}")
    ]


def test_finds_new_types_that_cannot_grow(release: Surface, tmp_path: Path) -> None:
    added = """
    pub struct Open { #[doc(hidden)] pub a: u8 }
    pub struct Pair(pub u8, pub u8);
    pub struct Unit;
    pub enum Choice { A }
    #[non_exhaustive] pub struct Marked { pub a: u8 }
    #[non_exhaustive] pub enum MarkedChoice { A }
    pub struct Closed { pub a: u8, b: u8 }
    pub struct ClosedPair(pub u8, u8);
    pub(crate) enum Internal { A }
    pub use {inner::Step as Renamed, std::cmp::Ordering};
    """
    assert list(rules.faults({"first": release}, surface(tmp_path, outer=OUTER + added))) == [
        f"{item} is new and public; mark it #[non_exhaustive], or #[doc(hidden)] if it is only for our crates"
        for item in ("enum outer::Choice", "struct outer::Open", "struct outer::Pair", "struct outer::Unit")
    ]


def test_fails_at_a_broken_link_in_the_documentation(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(subprocess.CalledProcessError):
        surface(tmp_path, outer=OUTER + "/// See [`Missing`].\npub fn linked() {}")
    assert "unresolved link to `Missing`" in capfd.readouterr().err
