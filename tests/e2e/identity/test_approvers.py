"""Whom `not_submitter` excludes, the inbox of the role `approve`, and who may decide for others.

The application `app` starts runs. The tokens in `CLERKS` can both start and approve them.
"""

import json
import os
import subprocess
import sys
import uuid
from pathlib import Path

import crane
import httpx
import pytest
from bound_site import CHAT, SHAPES, cluster, listed, ok, put, upload
from kit import PATIENCE, Postgres, Process, bearer, eventually, run_crane
from kit.web_server import Response, Server
from sites import Site, static

CLERKS = ["ada", "bo", "cy", "dora"]
FOUR_EYES = {"groups": ["finance"], "not_submitter": True}
PAYOUT = {"steps": [{"id": "w", "wait": {"approval": "Pay?", "approvers": FOUR_EYES}}]}
NOTE = {"steps": [{"id": "a", "tool": "echo"}]}
TOKENS = (
    static("root")
    + static("app", 'role = ["work", "submit"]')
    + static("acme", 'role = "submit"\ntenant = "acme"\nstarts = ["payment"]')
    + static("accountant", 'role = "approve"\ngroups = ["finance"]')
    + static("pager", 'role = ["approve", "work"]\ngroups = ["paged"]')
    + "".join(static(name, 'role = "submit"\ngroups = ["finance"]') for name in CLERKS)
)


@pytest.fixture(scope="module")
def mailbox(stack) -> Server:
    return stack.enter_context(Server(lambda _: Response()))


@pytest.fixture(scope="module", params=SHAPES)
def site(request, stack, start_site, mock, mailbox, tmp_path_factory) -> Site:
    settings = 'tenants.label = "customer"\ntools.http.allow = ["127.0.0.1"]\n' + TOKENS
    settings += mock.settings("staff", 'roles.approve = ["clerks"]')
    settings += mock.settings("customers", 'claims.tenant = "org"\nroles.approve = ["buyers"]')
    if request.param == "postgresql":
        settings = stack.enter_context(Postgres()).config + settings
    sites = [start_site(settings)] if request.param == "node" else cluster(start_site, settings, 3)
    site = sites[0]
    put(site, "/plans/payment", PAYOUT)
    for one in sites:
        put(
            one,
            "/subscriptions/mail",
            {"events": ["wait.opened"], "url": mailbox.url, "labels": {"mail": "yes"}, "links": True},
        )
    command = [sys.executable, Path(__file__).with_name("approvers_worker.py")]
    stack.enter_context(
        Process(tmp_path_factory.mktemp("worker"), *command, variables={"CRANE_SERVER": site.url, "CRANE_TOKEN": "app"})
    )
    names = ("payout", "claim", "chat", "expense")
    eventually(lambda: all(site.get("root", f"/tools/{name}").is_success for name in names), lambda: site.log)
    return site


def question(site: Site, run: str, token: str | None = "root") -> dict:
    return eventually(
        lambda: ok(site.get(token, f"/runs/{run}/approvals")), lambda: site.get("root", f"/runs/{run}").text
    )[0]


def decide(site: Site, token: str | None, wait: dict, verb: str = "approve", **body) -> httpx.Response:
    return site.post(
        token, f"/runs/{wait['run_id']}/steps/{wait['step']}/{verb}", body, params={"since": wait["since"]}
    )


def check_excluded(site: Site, run: str, clerks: list[str]) -> list[str]:
    """Has the approval refuse exactly these clerks and take another person, and returns the names on its page."""
    wait = question(site, run)
    assert [name for name in CLERKS if question(site, run, name)["excludes_you"]] == clerks
    for name in clerks:
        assert decide(site, name, wait).status_code == 403
        assert decide(site, name, wait, "answer", approved=True).status_code == 403
    assert wait in ok(site.get("root", "/waits?limit=100"))
    ok(decide(site, "accountant", wait))
    return sorted(wait["excluded"])


def started(site: Site, starter: str, token: str = "app", path: str = "/runs", **body) -> str:
    return ok(site.post(token, path, body, headers={"crane-started-by": starter}))["run_id"]


def test_the_person_for_whom_a_run_is_started_cannot_approve_it(site):
    assert check_excluded(site, site.submit("app", plan=PAYOUT), []) == ["app"]
    for token, path, body in [
        ("app", "/runs", {"plan": PAYOUT}),
        ("app", "/plans/payment/run", {}),
        ("acme", "/runs", {"plan_name": "payment", "delay": "1ms"}),
    ]:
        run = ok(site.post(token, path, {**body, "on_behalf_of": "ADA"}))
        assert run["on_behalf_of"] == "ADA"
        assert check_excluded(site, run["run_id"], ["ada"]) == ["ADA", token]


@pytest.mark.parametrize("person", ["Éva@Example.com", "SUBJECT-7"])
def test_a_person_who_signs_in_is_known_by_name_and_by_subject(site, mock, person):
    eva = mock.token("subject-7", email="éva@example.com", groups=["clerks", "finance"])
    wait = question(site, site.submit("app", plan=PAYOUT, on_behalf_of=person), eva)
    assert (wait["excluded"], wait["excludes_you"]) == ([person, "app"], True)
    assert [decide(site, eva, wait, verb).status_code for verb in ("approve", "reject")] == [403, 403]
    ok(decide(site, mock.altered(eva, sub="subject-8", email="finn@example.com"), wait))


def test_a_value_that_could_exclude_nobody_is_refused(site):
    fork = f"/runs/{site.submit('app', plan=NOTE)}/fork"
    bodies = {"/runs": {"plan": NOTE}, "/plans/payment/run": {}, fork: {}, "/passes": {"workflow": "chat"}}
    for path, body in bodies.items():
        for person in ("", "ada ", "a\nb", "x" * 257, 7, ["ada"]):
            response = site.post("app", path, {**body, "on_behalf_of": person})
            assert [error["path"] for error in response.json()["details"]["errors"]] == ["on_behalf_of"]


def test_started_runs_add_to_the_people_also_with_a_key(site):
    claim = site.submit("ada", workflow="claim", input={"key": uuid.uuid4().hex}, on_behalf_of="bo")
    plain, keyed = site.when("root", claim, "completed")["result"]
    assert check_excluded(site, plain, ["ada", "bo", "dora"]) == ["ada", "app", "bo", "dora"]
    check_excluded(site, keyed, ["ada", "bo"])
    # That is all which an earlier SDK sends.
    check_excluded(site, site.submit("app", plan=PAYOUT, labels={"started_by": plain}), ["ada", "bo", "dora"])
    check_excluded(site, started(site, keyed, path="/plans/payment/run"), ["ada", "bo"])


def test_a_key_compares_the_person_and_not_the_inherited_people(site):
    key, starter = {"idempotency-key": uuid.uuid4().hex}, {"crane-started-by": site.submit("ada", plan=NOTE)}
    requests = [(key | starter, None), (key, None), (key | starter, "bo")]
    sent = (site.post("app", "/runs", {"plan": NOTE, "on_behalf_of": who}, headers=more) for more, who in requests)
    assert [response.status_code for response in sent] == [201, 200, 409]


def test_children_forks_and_retries_keep_the_people(site):
    def child(parent: str) -> str:
        return eventually(lambda: listed(site, "root", parent=parent), lambda: "no child")[0]

    def fork(token: str, source: str, **body) -> str:
        return ok(site.post(token, f"/runs/{source}/fork", body))["run_id"]

    parent = site.submit("ada", plan={"steps": [{"id": "a", "plan": "payment", "child_runs": True}]}, on_behalf_of="bo")
    check_excluded(site, child(parent), ["ada", "bo"])
    check_excluded(site, child(fork("app", fork("cy", parent, on_behalf_of="dora"))), CLERKS)
    run = fork("cy", child(parent))
    ok(decide(site, "dora", question(site, run), "reject"))
    site.when("root", run, "failed")
    ok(site.post("root", f"/runs/{run}/retry"))
    check_excluded(site, run, ["ada", "bo", "cy"])


def test_the_people_outlast_their_run_and_a_crash(start_site):
    site = start_site('tenants.label = "customer"\n' + TOKENS)
    starter = site.submit("ada", plan=PAYOUT)
    # So many names are more than a value that stays in its event.
    for number in range(30):
        starter = started(site, starter, plan=NOTE, on_behalf_of=str(number).ljust(256, "é"))
    run = started(site, starter, plan=PAYOUT)
    site.when("root", starter, "completed")
    ok(site.post("root", f"/runs/{starter}/erase?wait=30s"))
    assert site.get("root", f"/runs/{starter}").status_code == 404
    site.restart()
    assert len(check_excluded(site, run, ["ada"])) == 32


@pytest.mark.long
def test_a_person_is_refused_while_an_earlier_node_could_ignore_it(stack, start_site):
    database = stack.enter_context(Postgres())
    site = start_site(database.config + 'tenants.label = "customer"\n' + TOKENS)
    put(site, "/tools/chat", CHAT)
    source = site.submit("ada", plan=NOTE)
    bodies = {
        "/runs": {"plan": NOTE},
        f"/runs/{source}/fork": {},
        "/passes": {"workflow": "chat", "input": {"key": "k"}},
    }
    # An earlier node leaves this column false.
    for is_upgraded, statuses, clerks in [(False, [422] * 3, []), (True, [201, 201, 200], ["ada"])]:
        database.sql(f"UPDATE crane.nodes SET keeps_additions = {is_upgraded}")
        sent = (site.post("app", path, {**body, "on_behalf_of": "bo"}) for path, body in bodies.items())
        assert [response.status_code for response in sent] == statuses
        check_excluded(site, started(site, source, plan=PAYOUT), clerks)


def test_people_of_another_tenant_are_excluded_and_not_named(site):
    starter = site.submit("cy", plan=NOTE, on_behalf_of="dora", labels={"customer": "rival"})
    run = started(site, starter, plan=PAYOUT, labels={"customer": "acme"})
    assert check_excluded(site, run, ["cy", "dora"]) == ["app", "people of another tenant"]
    assert "dora" not in site.get("acme", f"/runs/{run}/events").text
    assert check_excluded(site, started(site, starter, "acme", plan_name="payment"), []) == ["acme"]


def test_a_pass_names_the_person_of_its_turns(site):
    key = uuid.uuid4().hex
    order = {"workflow": "chat", "input": {"key": key}, "labels": {"chat": key}, "on_behalf_of": "bo"}
    headers = bearer(ok(site.post("app", "/passes", order))["token"])
    body = {"id": "c", "messages": [{"id": "m", "role": "user", "parts": [{"type": "text", "text": "Pay me"}]}]}
    with site.http.stream("POST", f"{site.url}/chat/ai-sdk", json=body, headers=headers) as response:
        assert response.is_success, response.read()
    [turn] = listed(site, "root", label=f"chat={key}")
    ok(site.post("app", f"/runs/{turn}/signals/go"))
    check_excluded(site, turn, ["bo"])


def test_a_turn_gains_the_people_of_the_messages_that_it_takes(site):
    message = {"workflow": "chat", "input": {"key": uuid.uuid4().hex, "text": ""}}
    turn, _ = (started(site, site.submit(name, plan=NOTE), **message) for name in ("ada", "bo"))
    of_another_person = site.submit("app", **message, on_behalf_of="cy")
    for run, clerks, taken in [(turn, ["ada", "bo"], 1), (of_another_person, ["cy"], 0)]:
        ok(site.post("app", f"/runs/{run}/signals/go"))
        check_excluded(site, run, clerks)
        assert site.when("root", run, "completed")["result"] == taken


def expense(site: Site, groups: list[str] | None) -> tuple[str, str, str]:
    """A run, the file of its call, and another file of it."""
    files = {name: upload(site, "root", name) for name in ("receipt", "contract")}
    run = site.submit("app", workflow="expense", input={**files, "groups": groups}, labels={"mail": "yes"})
    return run, files["receipt"]["$file"]["id"], files["contract"]["$file"]["id"]


def test_the_role_approve_gets_text_arguments_and_files_while_it_can_decide(site):
    run, receipt, contract = expense(site, ["finance"])
    wait = question(site, run, "accountant")
    assert wait in ok(site.get("accountant", "/waits?kind=approval"))
    assert (wait["call"]["text"], wait["call"]["arguments"]["cents"], wait["labels"]) == ("Pay 700 EUR?", 70_000, {})
    for query in ({}, {"run": run}):
        assert ok(site.get("accountant", f"/files/{receipt}", params=query)) == "receipt"
        assert site.get("accountant", f"/files/{contract}", params=query).status_code == 404
    assert decide(site, "accountant", wait, input={"cents": 1}).status_code == 403
    blank = ok(decide(site, "accountant", wait))
    assert site.when("root", run, "completed")["result"] == 70_000
    assert site.get("accountant", f"/files/{receipt}").status_code == 404
    assert ok(decide(site, "accountant", wait)) == blank
    late = decide(site, "accountant", wait, "reject")
    assert (late.status_code, "completed" in late.text) == (409, False)
    other = question(site, site.submit("app", plan=PAYOUT))
    assert ok(decide(site, "accountant", other, "reject")) == {**blank, "run_id": other["run_id"]}


def test_an_approver_does_not_learn_why_an_approval_is_over(site):
    wait = question(site, site.submit("app", plan=PAYOUT))
    ok(site.request("root", "DELETE", f"/runs/{wait['run_id']}"))
    late, control = (decide(site, token, wait) for token in ("accountant", "ada"))
    assert (late.status_code, "cancel" in late.text, "cancel" in control.text) == (409, False, True)


def test_the_commands_and_the_sdk_work_with_the_role_approve(site):
    first, second = (question(site, site.submit("app", plan=PAYOUT, on_behalf_of="dora"))["run_id"] for _ in range(2))
    variables = {"CRANE_SERVER": site.url, "CRANE_TOKEN": "accountant"}
    assert "dora" in run_crane(site.folder, "waits", "-o", "json", variables=variables).stdout
    run_crane(site.folder, "runs", "approve", first, "w", variables=variables)
    with crane.sync.Client(site.url, token="accountant") as client:
        [wait] = (wait for wait in client.waits() if wait.run_id == second)
        client.approve(wait, wait.step)
    assert [site.when("root", run, "completed")["result"]["by"] for run in (first, second)] == ["accountant"] * 2


def for_groups(*groups: str) -> dict:
    waits = ({"approval": "?", "approvers": {"groups": [group]}} for group in groups)
    return {"steps": [{"id": f"w{number}", "wait": wait} for number, wait in enumerate(waits)]}


def test_the_pages_of_an_inbox_count_only_its_own_approvals(site):
    runs = [site.submit("app", plan=for_groups("paged", "x", "paged", "paged", "x")) for _ in range(2)]
    for run in runs:
        site.when("root", run, "waiting")
    found, query = [], {"limit": 2}
    for _ in range(3):
        page = site.get("pager", "/waits", params=query)
        found += [(wait["run_id"], wait["step"]) for wait in ok(page)]
        query["before"] = page.headers.get("x-next")
    assert (found, query["before"]) == ([(run, step) for run in runs[::-1] for step in ("w0", "w2", "w3")], None)
    assert ok(site.get("pager", "/waits?kind=ask")) == []
    assert [site.get("pager", path).status_code for path in ("/proxy", "/runs", "/waits?label=a=b")] == [200, 403, 403]


def test_an_inbox_finds_a_run_that_has_asked_another_group_before(site):
    def steps(token: str) -> list[str]:
        return [wait["step"] for wait in ok(site.get(token, "/waits?limit=100")) if wait["run_id"] == run]

    plan = for_groups("finance", "paged")
    plan["steps"][1]["depends_on"] = ["w0"]
    run = site.submit("app", plan=plan)
    for step, asked, other in [("w0", "accountant", "pager"), ("w1", "pager", "accountant")]:
        eventually(lambda: steps("root"), holds=[step].__eq__)
        assert (steps(other), steps(asked)) == ([], [step])
        ok(decide(site, asked, question(site, run)))


def test_an_issuer_gives_the_role_to_customers(site, mock):
    token = mock.token("gil", groups=["buyers", "finance"], org="acme")
    me = ok(site.get(token, "/me"))
    assert (me["role"], me["only_approves"], me["groups"]) == ("read", True, ["buyers"])
    runs = (
        site.submit("app", plan=for_groups("buyers", "finance"), labels={"customer": it}) for it in ("acme", "rival")
    )
    own, foreign = (question(site, run) for run in runs)
    assert ok(site.get(token, "/waits")) == [{**own, "labels": {}}]
    assert [decide(site, token, wait).status_code for wait in (own, foreign)] == [200, 404]


def test_the_page_of_a_link_names_the_arguments(site, mailbox):
    run, receipt, contract = expense(site, None)
    mail = eventually(lambda: [one for one in mailbox.requests if run.encode() in one.body], lambda: site.log)[0]
    link = mail.json["data"]["link"]
    page = "".join(ok(site.http.get(link)).splitlines())
    assert "<h1>Pay 700 EUR?</h1><dl><dt>cents</dt><dd><span>70000</span>" in page
    assert "<dt>name</dt><dd><span>&lt;b&gt;Ada&lt;/b&gt;</span>" in page
    assert "{" not in page.partition("<body>")[2]
    assert [site.http.get(link, params={"file": file}).status_code for file in (receipt, contract)] == [200, 404]


@pytest.mark.parametrize("settings", ["", static("root")], ids=["open", "tokens"])
def test_only_the_testing_kit_decides_for_somebody(start_site, settings):
    site = start_site(settings, _CRANE_KIT_TOKEN="kit")
    wait = question(site, site.submit("root", plan=PAYOUT, on_behalf_of="ada"))
    bo = {"by": "bo", "groups": ["finance"]}
    for token, body in [("root", {}), ("root", bo), ("kit", {**bo, "by": "Ada"}), ("kit", {**bo, "groups": ["x"]})]:
        assert decide(site, token, wait, **body).status_code == 403, (token, body)
    assert decide(site, "kit", wait, groups=["owner:"]).status_code == 422
    ok(decide(site, "kit", wait, **bo))
    assert site.when("root", wait["run_id"], "completed")["result"]["by"] == "bo"


@pytest.mark.parametrize("callers", ["none", "token", "issuer"])
def test_the_token_of_an_embedded_node_decides_all_unless_it_knows_other_callers(tmp_path, mock, callers):
    settings = {"none": "", "token": static("root"), "issuer": mock.settings("staff", 'roles.read = ["x"]')}
    (tmp_path / "crane.toml").write_text(settings[callers])
    command = [os.environ["CRANE_BIN"], "attach", "--script", "script"]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, cwd=tmp_path, env={"USER": "ada"}, **pipes) as node:
        contact = json.loads(node.stdout.readline())
        options = {"base_url": f"{contact['server']}/api/v1", "headers": bearer(contact["token"]), "timeout": PATIENCE}
        with httpx.Client(**options) as http:

            def approver(plan: dict) -> str | int:
                path = f"/runs/{ok(http.post('/runs', json={'plan': plan}))['run_id']}"
                eventually(lambda: ok(http.get(f"{path}/approvals")), lambda: "no approval")
                response = http.post(f"{path}/steps/w/approve")
                events = ok(http.get(f"{path}/events?last=100"))
                sent = (event["by"] for event in events if event["type"] == "signal_received")
                return next(sent, response.status_code)

            assert approver({"steps": [{"id": "w", "wait": {"approval": "Pay?"}}]}) == "ada"
            assert approver(PAYOUT) == ("ada (owner of the embedded node)" if callers == "none" else 403)
            assert ok(http.get("/me")).get("decides_all", False) == (callers == "none")
