"""The books find a second payment and a refund of nothing, and excuse no more than their rules say."""

from collections import Counter

import pytest

from workflows.oracle.ledger.books import Books
from workflows.oracle.ledger.excuses import Excuse, Payment, Reason, Warned
from workflows.oracle.ledger.programs import payment

AROUND, CLAIM = "0/3", "0/3/5.1"
STEP = payment()
FUNCTION = "run/flow"
A, B, C = (f"{FUNCTION}.pay.{number}" for number in (1, 2, 3))
"""Equal calls of one function."""
ELSEWHERE = "child/flow.pay.1"


def pay(books: Books, *calls: str, safeguard: str = "search", claim: str = CLAIM) -> Books:
    for call in calls:
        books.request(STEP, Payment(claim, call, safeguard, reference=call))
    return books


def warned(call: str, reason: Reason = Reason.CALL_WARNED, claim: str = CLAIM, runs: str = "run child") -> Warned:
    return Warned(reason, call, claim, frozenset(runs.split()))


def unexcused(books: Books, *warnings: Warned) -> list[str]:
    return [fault.call for fault in books.verdict(warnings).faults]


def test_each_second_payment_needs_warning_of_its_own():
    assert unexcused(pay(Books(), A)) == []
    books = pay(Books(), A, B, C)
    assert unexcused(books) == [B, C]
    assert unexcused(books, warned(B)) == unexcused(books, warned(B), warned(B)) == [C]
    verdict = books.verdict([warned(B), warned(C)])
    assert (verdict.faults, verdict.excused) == ([], Counter({Reason.CALL_WARNED: 2}))


@pytest.mark.parametrize(
    "warning",
    [
        warned(A),
        warned(B, claim="0/4"),
        warned(B, claim=""),
        warned(B, Reason.RETRY_WARNED),
        warned(A, Reason.FORK_WARNED, runs="fork"),
        warned("run/flow.flow.1", claim=AROUND),
    ],
)
def test_warning_about_something_else_excuses_nothing(warning: Warned):
    assert unexcused(pay(Books(), A, B), warning) == [B]


def test_warned_call_may_pay_before_the_call_that_it_repeats():
    books = Books()
    books.request(payment(unheard=1), Payment(CLAIM, A, "search", A))
    assert unexcused(pay(books, B, A), warned(B)) == []


def test_warning_of_new_call_does_not_cover_its_retry():
    books = pay(Books(), A, A)
    assert unexcused(books, warned(A)) == [A]
    assert unexcused(books, warned(A, Reason.RETRY_WARNED)) == []


def test_warning_of_fork_covers_one_payment_of_that_fork():
    books = pay(Books(), A, "fork/flow.pay.1", "fork/flow.pay.2")
    assert unexcused(books, warned(A, Reason.FORK_WARNED, runs="fork")) == ["fork/flow.pay.2"]


def test_warning_around_covers_each_claim_once():
    books = pay(pay(Books(), A, ELSEWHERE, "child/flow.flow.1.pay.1"), B, "child/flow.pay.2", claim="0/3/6")
    assert unexcused(books, warned("run/flow.flow.1", claim=AROUND)) == ["child/flow.flow.1.pay.1"]


@pytest.mark.parametrize(("call", "faults"), [(AROUND, [C]), (CLAIM, [C]), ("0/3/5", [B, C]), ("0/4", [B, C])])
def test_order_excuses_one_later_payment_within_its_call(call: str, faults: list[str]):
    books = pay(Books(), A)
    books.excuse(Excuse(Reason.HOLD_ANSWERED, call))
    pay(books, B, C).excuse(Excuse(Reason.HOLD_ANSWERED, CLAIM))
    assert unexcused(books) == faults


def test_wrong_answers_about_one_payment_excuse_one_more():
    books = pay(Books(), A)
    for reason in (Reason.FAIL_ANSWERED, Reason.REPEAT_ANSWERED):
        books.write_off(books.standing()[0], reason)
    assert books.acknowledged() == []
    assert unexcused(pay(books, B, C)) == [C]


def test_harmless_repeat_uses_order_of_retry_up():
    books = pay(Books(), A, safeguard="reference")
    books.excuse(Excuse(Reason.RETRIED, CLAIM))
    assert unexcused(pay(books, A, B, safeguard="reference")) == [B]


def test_payment_leaves_shared_excuse_to_one_that_has_no_other():
    books = pay(Books(), A)
    books.excuse(Excuse(Reason.HOLD_ANSWERED, CLAIM))
    books.excuse(Excuse(Reason.KEPT, CLAIM, by=FUNCTION))
    assert unexcused(pay(books, B, ELSEWHERE)) == []


def test_fork_excuses_only_claims_that_were_not_paid():
    for paid, faults in [(frozenset[str](), []), (frozenset([CLAIM]), [ELSEWHERE])]:
        books = Books()
        books.excuse(Excuse(Reason.FORKED_UNPAID, "", is_for_new_function=True, without=paid))
        assert unexcused(pay(books, A, ELSEWHERE)) == faults


@pytest.mark.parametrize(
    ("source", "is_repeated_first", "faults"), [("run", False, 0), ("run", True, 1), ("other", False, 1)]
)
def test_fork_shares_allowed_repeat_only_until_its_source_has_paid(source: str, is_repeated_first: bool, faults: int):
    books = pay(Books(), A)
    books.excuse(Excuse(Reason.HOLD_ANSWERED, AROUND, is_for_new_function=True))
    books.allow_repeat("run", AROUND)
    if is_repeated_first:
        pay(books, ELSEWHERE)
    books.pass_on_repeats(source, books.standing())
    if not is_repeated_first:
        pay(books, ELSEWHERE)
    assert len(unexcused(pay(books, "fork/flow.pay.1"))) == faults


def test_each_kept_result_is_reason_for_one_more_call():
    books = pay(Books(), A)
    for number, call in [(2, B), (3, C)]:
        books.settle(CLAIM, books.standing()[-1].call)
        books.step_called_again(FUNCTION, CLAIM, number, kept=1)
        pay(books, call)
    assert unexcused(books) == [C]


def test_call_beside_running_one_needs_warning():
    books = pay(Books(), A)
    books.step_called_again(FUNCTION, CLAIM, number=2, kept=1)
    assert unexcused(pay(books, B)) == [B]


def test_call_that_a_retry_has_reset_does_not_hold_up_kept_ones():
    for is_reset, faults in [(True, []), (False, [C])]:
        books = pay(Books(), A, B)
        books.settle(CLAIM, B)
        if is_reset:
            books.start_over(CLAIM, A)
        books.step_called_again(FUNCTION, CLAIM, number=3, kept=1)
        assert unexcused(pay(books, C), warned(B)) == faults


def test_reset_call_is_new_only_if_it_has_not_paid():
    for unheard, faults in [(2, []), (0, [B])]:
        books = pay(Books(), A)
        books.settle(CLAIM, A)
        books.request(payment(unheard=unheard), Payment(CLAIM, B, "once", B))
        books.start_over(CLAIM, B)
        books.step_called_again(FUNCTION, CLAIM, number=2, kept=1)
        assert unexcused(pay(books, B), *[warned(B)] * (not unheard)) == faults


def test_call_that_is_to_be_repeated_runs_until_an_equal_one_takes_its_place():
    for in_its_place, faults in [([B], []), ([], [C])]:
        books = pay(Books(), A)
        books.order_repeat(CLAIM, A)
        for call in in_its_place:
            books.excuse(Excuse(Reason.REPEAT_ANSWERED, CLAIM))
            pay(books, call).settle(CLAIM, call)
        books.step_called_again(FUNCTION, CLAIM, number=3, kept=1)
        assert unexcused(pay(books, C)) == faults


@pytest.mark.parametrize(
    ("safeguard", "kept", "faults"), [("once", 0, [ELSEWHERE]), ("once", 1, []), ("reference", 0, [])]
)
def test_workflow_that_gave_no_result_must_not_repeat_at_most_once_call(safeguard: str, kept: int, faults: list[str]):
    books = pay(Books(), A, safeguard=safeguard)
    books.workflow_called_again("top/flow", AROUND, kept, is_running=False)
    assert unexcused(pay(books, ELSEWHERE, safeguard=safeguard)) == faults


def test_workflow_that_has_not_paid_excuses_only_while_it_runs():
    for is_running, faults in [(True, []), (False, [ELSEWHERE])]:
        books = Books()
        books.workflow_called_again("top/flow", AROUND, kept=0, is_running=is_running)
        assert unexcused(pay(books, A, ELSEWHERE)) == faults


@pytest.mark.parametrize(
    ("safeguard", "earlier", "faults"), [("reference", A, []), ("once", A, [ELSEWHERE]), ("reference", B, [ELSEWHERE])]
)
def test_dropped_workflow_excuses_repeatable_call_that_it_has_begun(safeguard: str, earlier: str, faults: list[str]):
    books = Books()
    books.request(payment(unheard=1), Payment(CLAIM, A, safeguard, reference=A))
    books.workflow_called_again("top/flow", AROUND, kept=0, is_running=False)
    assert unexcused(pay(books, earlier, ELSEWHERE, safeguard=safeguard)) == faults


def test_payment_of_another_fork_does_not_stand_inside_a_running_workflow():
    for forks, faults in [({"fork"}, []), (set(), [ELSEWHERE])]:
        books = Books()
        books.excuse(Excuse(Reason.FORKED_UNPAID, "", is_for_new_function=True))
        pay(books, "fork/flow.pay.1")
        books.workflow_called_again("top/flow", AROUND, kept=0, is_running=True, other_forks=forks)
        assert unexcused(pay(books, A, ELSEWHERE)) == faults


def test_payment_without_safeguard_excuses_only_the_next():
    assert unexcused(pay(pay(Books(), A, safeguard="none"), B, C)) == [C]
    assert unexcused(pay(pay(Books(), A), B, safeguard="none")) == [B]


def test_call_without_safeguard_may_be_repeated_by_itself_and_by_one_other_call():
    books = pay(pay(Books(), A, safeguard="none"), B, A)
    assert unexcused(books) == []
    assert unexcused(pay(books, A, C)) == [A, C]
    assert unexcused(pay(pay(Books(), A, A, safeguard="none"), B, C)) == [C]


def test_workflow_that_is_kept_after_retry_is_reason_for_one_more():
    books = pay(Books(), A)
    books.workflow_called_again("top/flow", AROUND, kept=0, is_running=False)
    assert [books.keeps_more("top/flow", AROUND, kept) for kept in (0, 1)] == [False, True]
    books.workflow_called_again("top/flow", AROUND, kept=1, is_running=False)
    assert not books.keeps_more("top/flow", AROUND, 1)
    assert unexcused(pay(books, ELSEWHERE, "other/flow.pay.1")) == ["other/flow.pay.1"]


@pytest.mark.parametrize(
    ("recorded", "held", "faults"),
    [(CLAIM, "0/4", [C]), (CLAIM, CLAIM, [B, C]), ("0/4", CLAIM, [B, C]), ("", "0/4", [B, C])],
)
def test_keep_excuses_only_claim_whose_result_it_gives_away(recorded: str, held: str, faults: list[str]):
    books = pay(Books(), A)
    books.give_result_away(recorded, held)
    assert unexcused(pay(books, B, C)) == faults


def test_undo_anyway_allows_one_refund_for_each_call_in_doubt():
    books = Books()
    for call in (A, B, C):
        books.request(payment(unheard=3), Payment(CLAIM, call, "search", call))
    books.settle(CLAIM, B)
    books.settle(CLAIM, C)
    books.undo_anyway({A: CLAIM, B: CLAIM})
    for call in (A, B, C):
        books.refund(STEP, CLAIM, call, f"undo {call}")
    assert (unexcused(books), books.ordered_refunds) == ([C], 2)


def test_killed_body_excuses_only_until_its_next_attempt():
    for attempts, faults in [([], [C]), ([A], [B, C])]:
        books = pay(Books(), A, safeguard="reference")
        books.lose_body(CLAIM, A)
        assert unexcused(pay(books, *attempts, B, C, safeguard="reference")) == faults


def test_refund_of_second_payment_lets_it_be_made_once_more():
    books = pay(Books(), A, B)
    books.refund(STEP, CLAIM, B, "undo")
    assert unexcused(pay(books, B, C), warned(B)) == [C]


def test_bank_pays_once_for_idempotency_key_only():
    for safeguard, payments in [("reference", 1), ("once", 2)]:
        assert len(pay(Books(), A, A, safeguard=safeguard).standing()) == payments


def test_refunded_claim_may_be_paid_again_but_not_refunded_again():
    books = pay(Books(), A)
    books.refund(STEP, CLAIM, A, "undo a")
    books.refund(STEP, CLAIM, A, "undo a")
    assert books.search(STEP, CLAIM, A) == "nothing"
    pay(books, B).refund(STEP, CLAIM, B, "undo b")
    books.allow_refund(CLAIM)
    books.refund(STEP, CLAIM, B, "as ordered")
    assert unexcused(books) == []
    books.refund(STEP, CLAIM, B, "once more")
    assert unexcused(books) == [B]


def test_bank_loses_requests_and_then_answers():
    books, step = Books(), payment(unheard=1, lost=1, search_down=1, fails=True)
    seen = [(books.request(step, Payment(CLAIM, one, "search", one)), len(books.standing())) for one in (A, B, C)]
    assert seen == [("lose", 0), ("lose", 1), ("decline", 1)]
    assert [books.search(step, CLAIM, one) for one in (B, B, A)] == ["lose", "finish", "nothing"]
