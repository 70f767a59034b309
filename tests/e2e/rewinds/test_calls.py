"""No kind of call is repeated after a restore. All runs go through one restore, and their workers live through it."""

import pytest
from kit import eventually
from teller import SDKS, open_teller

ASKING = ["step", "tool", "agent_tool", "sleep"]
FINDING = ["found_step", "found_tool", "agent_found_tool"]
GO = {"id": "go", "wait": {"signal": "go"}}
each_sdk = pytest.mark.parametrize("sdk", SDKS)


def lose_payments(teller, *flags):
    workers = [teller.hire(sdk) for sdk in SDKS]
    paid = [teller.order(sdk, way) for sdk in SDKS for way in [*ASKING, *FINDING, "repeatable", "undo"]]
    paid += [teller.order("python", "transaction"), "http"]
    unpaid = [teller.order(sdk, way, "-unpaid") for sdk in SDKS for way in ASKING + FINDING]
    pairs = [teller.order(sdk, "pair") for sdk in SDKS]
    for name in ["http", "retried"]:
        teller.plan(name, GO, teller.http(name, id="pay", depends_on=["go"]))
    for name in teller.runs:
        teller.wait(name, "signal")
    teller.node.api("DELETE", f"/runs/{teller.runs['retried']}")
    teller.plan(
        "failed",
        {"id": "go", "tool": "fail", "input": {"times": 1}, "retry": {"max_attempts": 1}},
        teller.http("failed", id="pay", depends_on=["go"]),
    )
    assert [teller.ended(name)["status"] for name in ["retried", "failed"]] == ["cancelled", "failed"]
    teller.back_up()

    def proceed():
        for name in ["retried", "failed"]:
            teller.node.api("POST", f"/runs/{teller.runs[name]}/retry")
        for name in [*paid, "retried"]:
            teller.go(name)

    proceed()
    for name in pairs:
        teller.go(name, "ada")
    expected = {*paid, "retried", "failed", *(f"{name}-ada" for name in pairs)}
    ended = {name: teller.ended(name)["error"] for name in [*paid, "retried", "failed"]}
    assert not [error for name, error in ended.items() if error and "undo" not in name], str(ended)
    eventually(lambda: set(teller.bank.paid), holds=lambda found: found == expected)
    teller.restore(*flags)
    proceed()
    for name in unpaid:
        teller.go(name)
    for name in pairs:
        teller.go(name, "bob")
    return workers


@pytest.fixture(scope="module")
def teller():
    with open_teller() as teller:
        workers = lose_payments(teller, "--rewound")
        yield teller
        for worker in workers:
            worker.check_alive()


@each_sdk
@pytest.mark.parametrize("way", ASKING)
def test_a_person_settles_a_call_without_a_look_up(teller, sdk, way):
    paid, unpaid = f"{sdk}-{way}", f"{sdk}-{way}-unpaid"
    assert not teller.answer(paid, "assume", output=paid)
    teller.repeat(unpaid)
    for name in [paid, unpaid]:
        assert (teller.ended(name)["result"], teller.bank.asked[name]) == (name, 1)


@each_sdk
@pytest.mark.parametrize("way", FINDING)
@pytest.mark.parametrize("suffix", ["", "-unpaid"])
def test_a_look_up_finds_the_payment_or_lets_it_be_made(teller, sdk, way, suffix):
    name = f"{sdk}-{way}{suffix}"
    assert (teller.reconciled(name)["result"], teller.bank.asked[name]) == (name, 1)


@each_sdk
def test_parallel_calls_that_swap_their_order_keep_their_receipts(teller, sdk):
    name = f"{sdk}-pair"
    both = [f"{name}-ada", f"{name}-bob"]
    eventually(lambda: not teller.look_again(name) and teller.bank.paid[both[1]])
    teller.go(name, "ada")
    assert teller.ended(name)["result"] == both
    assert [teller.bank.asked[one] for one in both] == [1, 1]


@pytest.mark.parametrize("name", ["http", "retried", "failed"])
def test_a_plan_asks_even_if_it_had_ended_in_the_backup(teller, name):
    assert (teller.wait(name)["step"], teller.bank.asked[name]) == ("pay", 1)


@pytest.mark.parametrize(("name", "times"), [("python-transaction", 1), *((f"{sdk}-repeatable", 2) for sdk in SDKS)])
def test_other_calls_need_nobody(teller, name, times):
    assert (teller.ended(name)["result"], teller.bank.asked[name]) == (name, times)


@each_sdk
def test_an_undo_is_in_doubt_too(teller, sdk):
    name = f"{sdk}-undo"
    eventually(lambda: "sold out" in str(teller.show(name)))
    teller.node.crane("store", "rewound", "--clear", teller.runs[name])
    assert not teller.answer(name, "assume", output=name)
    assert (teller.ended(name)["status"], teller.bank.asked[name]) == ("failed", 1)


@each_sdk
def test_a_new_run_is_not_in_doubt(teller, sdk):
    name = teller.order(sdk, "step", "-new")
    teller.go(name)
    assert teller.ended(name)["result"] == name


@pytest.mark.long
@pytest.mark.parametrize(("flags", "found"), [(["--nothing-lost"], 2), ([], 1)])
def test_without_a_certain_mark_calls_are_paid_twice(flags, found):
    with open_teller() as teller:
        lose_payments(teller, *flags)
        expected = {
            f"{sdk}-{way}": found if way in FINDING else 2 for sdk in SDKS for way in [*ASKING, *FINDING, "undo"]
        }
        expected |= {"http": 2, "retried": 2, "failed": 2}
        for name in expected:
            teller.ended(name)
        assert {name: teller.bank.paid[name] for name in expected} == expected


@pytest.mark.long
def test_doubt_ends_with_a_sleep_that_was_due_after_the_mark():
    with open_teller() as teller:
        # The lost time may have paid without a sleep that begins only after the restore.
        for name, before in [("new", ["go"]), ("after", [])]:
            sleep = {"id": "sleep", "wait": "30s", "depends_on": before}
            teller.plan(name, GO, sleep, teller.http(name, id="pay", depends_on=["sleep"]))
        teller.back_up()
        teller.restore("--rewound")
        for name in teller.runs:
            teller.go(name)
        teller.wait("new")
        assert (teller.ended("after")["status"], teller.bank.paid) == ("completed", {"after": 1})
