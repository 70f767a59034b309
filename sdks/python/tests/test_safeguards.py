"""Neither an edited default, nor the options of a call, nor a call inside another one takes a safeguard away."""

import contextvars
import sqlite3
from collections.abc import Callable
from dataclasses import make_dataclass
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest
from payouts import LOST, Office, Receipt, raising
from pydantic import create_model

import crane
from crane import Approve
from crane._engine.options import form_of
from crane._protocol.tool_context import is_in_tool

FINANCE = Approve(text="Pay?", groups=["finance"], not_submitter=True)


def paying(office: Office, default: Any, *args: object, **options: Any) -> Callable[[], Any]:
    def transfer(order: Any = default) -> str:
        office.bank.pay(7)
        return repr(order)

    step = crane.step(transfer, **options)
    return lambda: step(*args)


def order(**defaults: Any) -> object:
    fields: dict[str, Any] = {name: (Any, value) for name, value in defaults.items()}
    return create_model("Order", **fields)()


def dated(day: int) -> object:
    return make_dataclass("Dated", [("days", tuple[date, ...], (date(2030, 1, day),))], frozen=True)()


def edited(office: Office, versions: list[Callable[[], Any]]) -> crane.sync.RunHandle[Any]:
    """A run that waits for a person in the first version, and continues in the last."""
    deployed = [0]

    async def program() -> Any:
        # It blocks the loop, so the function is suspended at once.
        return versions[deployed[-1]]()

    run = office.start(program)
    next(event for event in office.client.events(run) if event.type == "code_suspended")
    deployed.append(-1)
    return run


@pytest.mark.parametrize(
    ("before", "after", "approves"),
    [
        ([100], [900], (True, True)),
        ([100], [900], (Approve(), False)),
        ([("ada", "bob")], [("bob", "ada")], (True, True)),
        ([{"ada": 1}], [{"bob": 1}], (True, True)),
        ([None, [order(cents=100)]], [None, [order(cents=900)]], (Approve(), Approve())),
        ([None, {"first": dated(1)}], [None, {"first": dated(2)}], (True, True)),
        ([1798797652.1234567], [1798797699.5], (True, True)),
        ([datetime(2030, 1, 1)], [datetime(2030, 1, 2)], (True, True)),
        ([Decimal("1.10")] * 2, [Decimal(9)] * 2, (True, True)),
        (["a" * 300_000], ["b"], (Approve(), Approve())),
    ],
)
def test_approved_step_runs_with_the_recorded_default(office: Office, before: Any, after: Any, approves: Any):
    versions = [paying(office, *before, approve=approves[0]), paying(office, *after, approve=approves[1])]
    office.server.approve(run := edited(office, versions))
    assert (run.result(), len(office.bank.paid)) == (repr(before[-1]), 1)


def test_approved_transaction_runs_with_the_recorded_default(office: Office, tmp_path: Path):
    def booking(default: int) -> Callable[[], int]:
        @crane.transaction(lambda: sqlite3.connect(tmp_path / "books.db"), approve=True)
        def book(db: sqlite3.Connection, cents: int = default) -> int:
            return cents

        return book

    office.server.approve(run := edited(office, [booking(100), booking(900)]))
    assert run.result() == 100


def test_added_field_and_order_of_a_set_are_no_change(office: Office):
    # The two numbers collide, so the first to be added comes first.
    orders = [order(tags=set[int]([0, 8]), big=2**70), order(tags=set[int]([8, 0]), big=2**70, note="")]
    office.server.approve(run := edited(office, [paying(office, None, one, approve=True) for one in orders]))
    assert run.result() == repr(orders[1])


def test_default_that_cannot_be_rebuilt_is_refused_until_it_is_restored(office: Office):
    office.bank.answers = [raising(crane.NoEffect())]
    defaults = [[Decimal(100)], [Decimal(900)]]
    versions = [paying(office, cents, reconcile="ask", retry={"initial": "1h", "max": "1h"}) for cents in defaults]
    office.server.skip(run := edited(office, versions))
    with pytest.raises(crane.Permanent, match='"order" changed after'):
        run.result()
    versions.pop()
    office.client.retry(run)
    assert (run.result(), len(office.bank.paid)) == (repr(defaults[0]), 2)


@pytest.mark.parametrize(("has_begun", "shown"), [(False, 900), (True, 100)])
def test_call_that_asks_again_shows_what_it_may_run_with(office: Office, has_begun: bool, shown: int):
    office.bank.answers, defaults = [LOST] * has_begun, [100]
    run = office.start(lambda: paying(office, defaults[-1], approve=Approve(), idempotent=False)())
    (office.server.approve if has_begun else office.server.reject)(run)
    failed = office.client.wait(run)
    defaults.append(900)
    office.client.retry(failed)
    assert (call := office.server.question(run).call) and call.arguments == {"order": shown}
    office.server.approve(run)
    assert (run.result(), len(office.bank.paid)) == (repr(shown), 1 + has_begun)


@pytest.mark.parametrize("options", [{"approve": True}, {"approvers": {"groups": ["finance"]}}, {"idempotent": False}])
def test_none_resets_a_short_form(options: dict[str, Any]):
    resets: dict[str, Any] = dict.fromkeys(options)
    assert (form := form_of(crane.step(order, **options).options(**resets))) and not form.is_protected


def test_none_keeps_the_look_up_and_false_removes_the_approval(office: Office):
    office.bank.answers, office.bank.finds = [LOST], lambda: Receipt(8)
    pay = office.payers["step"].options(approve=FINANCE).options(approve=False, reconcile=None)
    assert office.start(lambda: pay(7).id).result() == 8


@pytest.mark.parametrize(("payer", "approve"), [("tool", None), ("once_tool", True), ("once_tool", FINANCE)])
def test_protected_tool_is_refused_inside_a_tool(office: Office, payer: str, approve: Any):
    office.bank.answers = [lambda: office.payers[payer].options(approve=approve)(7)]
    with pytest.raises(RuntimeError, match="called as a plain function"):
        office.pay("once_tool").result()
    assert len(office.bank.paid) == 1


def test_protected_step_is_refused_in_a_worker_with_only_tools(office: Office, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("crane._workflow.step.hosts", [])
    (context := contextvars.Context()).run(is_in_tool.set, True)
    with pytest.raises(RuntimeError, match="Crane cannot enforce"):
        context.run(office.payers["step"], 7)
