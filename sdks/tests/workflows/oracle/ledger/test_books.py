"""The books find a second payment and a refund of nothing, and excuse no more than their rules say."""

from workflows.oracle.ledger.books import Books, Payment
from workflows.oracle.ledger.programs import payment

CLAIM = "0/3/5.1"
STEP = payment()


def pay(books: Books, reference: str, safeguard: str = "search") -> str:
    return books.request(STEP, Payment(CLAIM, "run", safeguard, reference))


def is_faulty(books: Books) -> bool:
    return books.verdict(is_warned=False) is not None


def test_second_payment_needs_warning():
    books = Books()
    pay(books, "a")
    assert not is_faulty(books)
    pay(books, "b")
    assert is_faulty(books) and books.verdict(is_warned=True) is None


def test_order_excuses_only_later_payments_within_its_call():
    for call, is_excused in [("0/3", True), (CLAIM, True), ("0/3/5", False), ("0/4", False)]:
        books = Books()
        pay(books, "a")
        books.allow_repeat(call)
        pay(books, "b")
        books.allow_repeat(CLAIM)
        assert is_faulty(books) != is_excused, call


def test_fork_excuses_only_what_its_guard_cannot_see():
    for guarded in [set[str](), {CLAIM}]:
        books = Books()
        pay(books, "a")
        books.note_fork(guarded)
        pay(books, "b")
        assert is_faulty(books) == bool(guarded)


def test_bank_pays_once_for_idempotency_key_only():
    for safeguard, payments in [("reference", 1), ("once", 2)]:
        books = Books()
        pay(books, "a", safeguard)
        pay(books, "a", safeguard)
        assert len(books.standing()) == payments


def test_refunded_claim_may_be_paid_again_but_not_refunded_again():
    books = Books()
    pay(books, "a")
    books.refund(STEP, CLAIM, "undo a")
    books.refund(STEP, CLAIM, "undo a")
    assert books.search(STEP, CLAIM, "a") == "nothing"
    pay(books, "b")
    books.refund(STEP, CLAIM, "undo b")
    assert not is_faulty(books)
    books.refund(STEP, CLAIM, "undo b again")
    assert books.verdict(is_warned=True)


def test_bank_loses_requests_and_then_answers():
    books, step = Books(), payment(unheard=1, lost=1, search_down=1, fails=True)
    seen = [(books.request(step, Payment(CLAIM, "run", "search", one)), len(books.standing())) for one in "abc"]
    assert seen == [("lose", 0), ("lose", 1), ("decline", 1)]
    assert [books.search(step, CLAIM, one) for one in "bba"] == ["lose", "finish", "nothing"]
