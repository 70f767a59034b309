"""The queues that bound a process's connections. sdks/tests/transactions has the tests on databases."""

import math
import threading

import pytest

import crane
from crane._engine.transaction_permits import Permit, Source


def requested(source: Source, seconds: float = math.inf, **kind: bool) -> Permit:
    permit = Permit(source, seconds, **kind)
    permit.request(lambda: None)
    return permit


def waiting(*permits: Permit) -> list[bool]:
    return [permit.is_waiting for permit in permits]


def test_permits_are_granted_in_order_but_urgent_ones_first_and_forced_ones_at_once() -> None:
    source = Source("book", 1, object())
    first, left, second, third = (requested(source) for _ in range(4))
    urgent, forced = requested(source, is_urgent=True), requested(source, is_forced=True)
    assert waiting(first, forced, urgent, second) == [False, False, True, True]
    for permit in (left, first, forced):
        permit.release()
    assert waiting(urgent, second, third) == [False, True, True]
    urgent.release()
    assert waiting(second, third) == [False, True]


def test_a_source_that_leads_to_a_full_database_queues_again_and_another_database_goes_on() -> None:
    database = object()
    holder, same, other = requested(Source("book", 1, database)), Source("enter", 1), Source("note", 1)
    late, elsewhere = requested(same), requested(other)
    assert not late.identify(database)
    assert not late.request(lambda: None)
    assert (elsewhere.is_waiting, elsewhere.identify(object())) == (False, True)
    holder.release()
    assert not late.is_waiting


def test_a_permit_counts_again_after_its_last_wait_unless_it_is_released() -> None:
    source = Source("book", 1, object())
    parent, child, late = (requested(source) for _ in range(3))
    with parent.aside():
        with parent.aside():
            assert waiting(child, late) == [False, True]
        child.release()
        assert not late.is_waiting
        late.release()
    assert (last := requested(source)).is_waiting
    with parent.aside():
        parent.release()
    last.release()
    assert not requested(source).is_waiting


def test_a_holder_that_hangs_loses_its_permit() -> None:
    source, granted = Source("book", 1, object()), threading.Event()
    requested(source, 0.05)
    assert Permit(source, math.inf).request(granted.set) or granted.wait(60)


def test_an_invalid_limit_says_where_it_is_set(monkeypatch: pytest.MonkeyPatch) -> None:
    def book(db: object) -> None:
        pass

    with pytest.raises(ValueError, match='max_connections of transaction "book": 0'):
        crane.transaction("default", max_connections=0)(book)
    monkeypatch.setenv("CRANE_MAX_CONNECTIONS", "many")
    with pytest.raises(ValueError, match="CRANE_MAX_CONNECTIONS: 'many'"):
        crane.transaction("default")(book)
