"""`ctx.map` runs a workflow for each item, and only the failures are redone.

The workflow `document` loads a text by its id, and then extracts from it, which fails if the text begins with "bad".
"""

from collections import Counter
from typing import Any

import pytest
from kit import eventually

from twins.remote import app, ctx, function, native, raises
from twins.sdk import Sdk

pytestmark = pytest.mark.short_with(way=["replayed"])

BY_NAME = native("lambda id: id.partition(':')[2]", "(id) => id.split(':')[1]")
NAN = native("float('nan')", "NaN")


def ids(sdk: Sdk, names: str) -> list[str]:
    return [f"{sdk.claim}:{name}" for name in names]


def documents(sdk: Sdk, names: str, **options: Any) -> Any:
    return ctx.map(app.document, ids(sdk, names), **options)


def spoil(sdk: Sdk, names: str) -> None:
    sdk.bank.texts |= {name: f"bad {name}" for name in names}


def statuses(sdk: Sdk, run: Any) -> list[str]:
    return [item.status for item in sdk.client.items(run)]


def test_returns_results_in_order_and_counts_equal_items(sdk: Sdk):
    sdk.bank.slow.add("a")
    run = sdk.start([documents(sdk, "abbbbbc"), documents(sdk, ""), documents(sdk, "c"), documents(sdk, "c")])
    eventually(lambda: len(sdk.bank.extracted) == 7)
    sdk.bank.gate.set()
    assert run.result() == [[*"ABBBBBC"], [], ["C"], ["C"]]
    assert Counter(sdk.bank.extracted) == {"a": 1, "b": 5, "c": 3} and sdk.warnings(run) == []


def test_bad_key_stops_map_at_once_and_fails_run_with_count(sdk: Sdk):
    sdk.bank.texts["a"] = "bad key " + "x" * 600
    program = sdk.add(documents(sdk, "a" * 1000, parallel=12))
    run = sdk.start(app.flow(program=program))
    with raises("ItemsFailed", r"\d+ of 1000 items failed, and \d+ did not start; item 0: .*bad key") as raised:
        run.result()
    assert raised.value.count == len(sdk.bank.extracted) == 12

    # Twelve such errors are more than the record of an exception holds.
    for child in (False, True):
        caught = sdk.start(app.failed_items(function(app.flow.options(child=child)(program=program)))).result()
        assert (caught.count, caught.total, caught.errors[0].index) == (12, 1000, 0) and len(caught.errors) < 12
    own = sdk.start(app.failed_items(function(documents(sdk, "a" * 1000, parallel=12)))).result()
    assert [(one.index, one.item) for one in own.errors] == [(index, f"{sdk.claim}:a") for index in range(12)]


def test_tolerated_failures_pass_through_steps_and_results(sdk: Sdk):
    spoil(sdk, "b")
    results = documents(sdk, "abcd", tolerate="25%", key=BY_NAME)
    run = sdk.start(app.pass_on(results))
    first, failed, *rest = run.result()
    (item,) = sdk.client.items(run, status="failed")
    assert [first, *rest] == ["A", "C", "D"] and failed.pop("type").endswith("Declined")
    assert "bad b" in failed.pop("message")
    assert failed == {"index": 1, "key": "b", "run_id": item.run_id, "kind": "permanent", "item": f"{sdk.claim}:b"}
    assert sdk.warnings(run) == []

    spoil(sdk, "c")
    with raises("ItemsFailed", "2 of 4 items failed, more than the 1 tolerated"):
        sdk.start(results).result()


def test_results_and_failures_keep_their_types(sdk: Sdk):
    run = sdk.payroll.start(claim=sdk.claim)
    assert sdk.evaluate(app.classes_of(app.payroll.handle(run.run_id).result())) == ["Paid", "Failed", "Paid"]
    assert sdk.bank.extracted == ["Paid Failed Paid"] and sdk.warnings(run) == []


def test_options_of_workflow_apply_to_each_item(sdk: Sdk):
    items = [{"program": sdk.add(ctx.signal("never"))}] * 2
    results = sdk.start(ctx.map(app.flow.options(timeout="200ms"), items, tolerate=2, parallel=1)).result()
    assert [(failed.index, failed.kind) for failed in results] == [(0, "timeout"), (1, "timeout")]


def test_item_that_does_not_fit_fails_by_itself(sdk: Sdk):
    done, failed = sdk.start(ctx.map("document", [{"id": ids(sdk, "a")[0]}, {"id": []}], tolerate=1)).result()
    assert (done, failed.index) == ("A", 1) and "id" in failed.message


def test_works_inside_step_whose_next_attempt_repeats_no_item(sdk: Sdk):
    sdk.bank.answers = [app.fail(app.Error("not yet"))]
    body = function([documents(sdk, "ab"), app.pay_now(**sdk.order())])
    assert sdk.start(app.in_step("both", body, retry={"initial": "1ms"})).result()[0] == ["A", "B"]
    assert (sorted(sdk.bank.extracted), len(sdk.bank.paid)) == (["a", "b"], 2)


def test_map_that_loses_race_cancels_open_items_and_starts_no_more(sdk: Sdk):
    items = [{"program": sdk.add(sdk.reservation(), ctx.signal("never"))}] * 5
    run = sdk.start(app.map_until("stop", app.flow, items, 2), ctx.signal("end"))
    eventually(lambda: len(sdk.client.waits(labels=sdk.labels)) == 3)
    children = [item.run_id for item in sdk.client.items(run, status="running")]
    run.signal("stop")
    assert [sdk.client.wait(child).status for child in children] == ["cancelled"] * 2
    run.signal("end")
    run.result()
    assert sdk.bank.undone == [1, 1] and sum(bool(item.run_id) for item in sdk.client.items(run)) == 2


def test_one_warning_stands_for_all_changed_items(sdk: Sdk):
    items = native("[('a', n) for n in range(3)]", "[0, 1, 2].map((n) => ({ value: new Date(n) }))")
    run = sdk.start(app.in_step("all", function(ctx.map(app.untyped, items))))
    (warning,) = sdk.client.wait(run).warnings
    assert warning.kind == "changed_value" and 'workflow "untyped"' in warning.message and warning.count <= 2


def mistake(target: object, items: object, expected: str, **options: Any) -> Any:
    return pytest.param(ctx.map(target, items, **options), expected, id=expected)


MISTAKES = [
    mistake(app.reserve, [1], 'but got step "reserve"'),
    mistake(app.look, [1], 'but got tool "look"'),
    mistake(function(1), [1], "ctx.map runs a workflow, but got"),
    mistake([1], app.document, "the workflow first"),
    mistake(app.document, "abc", "once for each character"),
    mistake(app.document, 7, "cannot iterate over"),
    mistake(app.document, ["1:a", "2:a"], "the items 0 and 1 both have the key", key=BY_NAME),
    mistake(app.document, ["1:a", "1:" + "ä" * 128], "the key of item 1 has 256 bytes", key=BY_NAME),
    mistake(app.document, ["a"], "the key of item 0 is", key=native("lambda _: None", "() => null")),
    mistake(app.document, ["a"], "invalid key", key="id"),
    mistake(app.document, ["a", function(1)], "item 1 of the map"),
    mistake(app.wage, [{"claim": 1, "cents": 2}, 3], "item 1 of the map is"),
    mistake(app.wage, [3], " each item"),
    mistake(app.document, ["a"], "invalid parallel 0 of ctx.map; use a whole number", parallel=0),
    mistake(app.document, ["a"], "of ctx.map; use a whole number", parallel=NAN),
    mistake(app.document, ["a"], "parallel: must be a whole number from 1 to", parallel=100_000),
    mistake(app.document, ["a"], "of ctx.map; use a number of items", tolerate=NAN),
    mistake(app.document, ["a"], "invalid tolerate 0.05 of ctx.map", tolerate=0.05),
    mistake(app.document, ["a"], "tolerate:", tolerate="some"),
    mistake(app.document.options(undo=app.undo), ["a"], "cannot have undo"),
    mistake(app.document.options(approve=True), ["a"], "cannot have approve"),
    mistake(app.document.options(priority="low"), ["a"], "option of a run"),
    mistake(app.desk, ["a"], "has the option `thread`"),
]


def test_explains_mistakes_before_any_item_starts(sdk: Sdk):
    messages = sdk.start([app.message_of(function(one.values[0])) for one in MISTAKES]).result()
    assert [(one.id, message) for one, message in zip(MISTAKES, messages, strict=True) if one.id not in message] == []
    assert sdk.bank.loaded == []


def test_stubs_reach_items(sdk: Sdk):
    assert (
        sdk.evaluate(app.with_stub(app.load, "stubbed", function(app.flow.run(program=sdk.add(documents(sdk, "ab"))))))
        == ["STUBBED"] * 2
    )
    assert sdk.bank.loaded == []


def test_lists_items_over_pages_and_by_error(sdk: Sdk):
    spoil(sdk, "b")
    run = sdk.start(documents(sdk, "a" * 100 + "b", tolerate="all", parallel=50))
    ended = sdk.client.wait(run)
    (map,) = ended.maps
    assert (ended["items"].done, ended["items"].failed, ended["items"].total) == (100, 1, 101)
    assert [item.index for item in sdk.client.items(run, step=map.step)] == [*range(101)]
    assert [item.input for item in sdk.client.items(run, error=map.errors[0].error)] == [{"id": f"{sdk.claim}:b"}]


@pytest.mark.parametrize("how", ["alone", "bulk"])
def test_retry_from_step_reads_repaired_data_of_failed_items(sdk: Sdk, how: str):
    spoil(sdk, "b")
    run = sdk.start(documents(sdk, "abc", parallel=1))
    with raises("ItemsFailed"):
        run.result()
    assert statuses(sdk, run) == ["done", "failed", "pending"]
    sdk.bank.texts.clear()
    assert sdk.client.wait(sdk.client.retry(run)).status == "failed"
    assert sdk.bank.loaded == ["a", "b"]

    if how == "alone":
        sdk.client.retry(run, from_="load")
    else:
        sdk.client.wait(sdk.client.bulk("retry", {"labels": sdk.labels, "status": "failed"}, expect=1, from_="load"))
    assert run.result() == ["A", "B", "C"]
    assert sdk.bank.loaded == ["a", "b", "b", "c"] and sdk.bank.extracted.count("a") == 1


def test_fork_redoes_failed_items_and_keeps_others_in_changed_list(sdk: Sdk):
    spoil(sdk, "b")
    run = sdk.start(documents(sdk, "abc", tolerate=1))
    assert run.result()[1].index == 1
    sdk.bank.texts.clear()
    sdk.bank.extracted.clear()
    sdk.deploy(run, documents(sdk, "dcba", tolerate=1))
    assert sdk.client.preview_fork(run, failed_items=True)["items"].kept == 2
    fork = sdk.client.fork(run, failed_items=True, from_="load")
    assert sdk.client.wait(fork).result == ["D", "C", "B", "A"] and sorted(sdk.bank.extracted) == ["b", "d"]
    assert sdk.client.fork(run, failed_items=True, from_="load").run_id == fork.run_id


@pytest.mark.parametrize(("if_changed", "second"), [("keep", "A"), ("repeat", "A!")])
def test_retry_with_changed_list_takes_items_by_key(sdk: Sdk, if_changed: str, second: str):
    def batch(*items: tuple[str, str]) -> Any:
        inputs = [{"id": ids(sdk, name)[0], "suffix": suffix} for name, suffix in items]
        key = native("lambda item: item['id']", "(item) => item.id")
        return ctx.map(app.document, inputs, key=key, if_changed=if_changed, parallel=1)

    spoil(sdk, "c")
    run = sdk.start(batch(("a", ""), ("b", ""), ("c", "")))
    with raises("ItemsFailed"):
        run.result()
    sdk.deploy(run, batch(("b", ""), ("a", "!"), ("d", "")))
    sdk.client.retry(run)
    assert run.result() == ["B", second, "D"] and sdk.bank.extracted.count("b") == 1


def test_call_that_keeps_does_not_take_result_of_map(sdk: Sdk):
    run = sdk.start(documents(sdk, "ab"), app.fail(app.Declined("a bug")))
    with raises(match="a bug"):
        run.result()
    sdk.deploy(run, app.document.options(if_changed="keep")(id=ids(sdk, "c")[0]))
    sdk.client.retry(run)
    (held,) = eventually(lambda: sdk.client.waits(labels=sdk.labels, kind="diverged"))
    assert held.divergence.call.input == {"id": f"{sdk.claim}:c"}
