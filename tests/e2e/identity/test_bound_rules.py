"""The cases in which a route has a rule of its own for a bound caller. The token `staff` is the control."""

import pytest
from bound_site import CHAT, PLANS, listed, ok, put
from kit import bearer
from sites import static


@pytest.fixture(scope="module")
def site(start_site):
    starts = '["note", "asking", "doubtful", "support", "desks"]'
    bound = static("acme", f'role = "operate"\ntenant = "acme"\nstarts = {starts}')
    site = start_site('tenants.label = "customer"\n' + static("root") + static("staff", 'role = "operate"') + bound)
    for name in ("note", "asking", "doubtful"):
        put(site, f"/plans/{name}", PLANS[name])
    put(site, "/tools/support", {**CHAT, "workflow": {"thread": {"key": "${input.key}", "name": "case"}}})
    put(site, "/tools/desk", CHAT)
    return site


def test_the_thread_of_a_workflow_in_its_starts_may_have_another_name(site):
    def status(name):
        return site.request("acme", "PUT", f"/threads/{name}/state?key=k", json={"state": 1}).status_code

    assert [status("case"), status("desk")] == [201, 403]


@pytest.mark.parametrize("path", ["/runs", "/passes"])
def test_a_workflow_that_is_not_declared_gets_no_hint(site, path):
    bound, unbound = (site.post(token, path, {"workflow": "desks"}) for token in ("acme", "staff"))
    assert (bound.status_code, unbound.status_code) == (422, 422)
    assert ["did you mean" in response.text for response in (bound, unbound)] == [False, True]


def test_a_label_that_deliveries_have_still_finds_its_own_runs(site):
    def run(customer, **labels):
        return ok(
            site.post("root", "/runs?wait=30s", {"plan_name": "note", "labels": {"customer": customer, **labels}})
        )

    own, other = (run(customer, subscription="gold")["run_id"] for customer in ("acme", "rival"))
    run("acme")
    assert listed(site, "acme", label="subscription=gold") == [own]
    assert listed(site, "staff", label="subscription=gold") == [other, own]
    assert ok(site.get("acme", "/stats?label=subscription=gold"))["selection"]["total"]["runs"] == 1


def test_a_feed_that_resumes_says_that_changes_were_lost(site):
    with site.http.stream("GET", "/runs/events", headers={**bearer("acme"), "last-event-id": "0"}) as feed:
        assert next(line for line in feed.iter_lines() if line.startswith("event:")) == "event: lagged"


def test_a_retry_neither_assumes_nor_repeats_a_call(site):
    run = ok(site.post("acme", "/runs?wait=30s", {"plan_name": "doubtful"}))["run_id"]
    for options in ({"assume": {"a": 1}}, {"repeat": ["a"]}):
        assert site.post("acme", f"/runs/{run}/retry", options).status_code == 403
    ok(site.post("staff", f"/runs/{run}/retry", {"assume": {"a": 1}}))


def test_a_string_is_an_answer_to_a_question_and_no_decision(site):
    run = ok(site.post("acme", "/runs", {"plan_name": "asking"}))["run_id"]
    site.when("acme", run, "waiting")
    decision = f"/runs/{run}/steps/a/answer"
    assert [site.post(token, decision, "repeat").status_code for token in ("acme", "staff")] == [403, 422]
    ok(site.post("acme", f"/runs/{run}/steps/b/answer", "repeat"))
