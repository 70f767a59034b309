"""A page gets the web sources of its texts, and other sources and reasoning only if its pass says so."""

import json
import os
import sys
import threading
from contextlib import ExitStack
from itertools import cycle, product
from pathlib import Path

import kit
import pytest
from citing import FORMS, PIECES, SECRET, TEXT, THOUGHT, WEB, anthropic, completions
from kit import clusters, eventually, wait_for_owners, wires
from kit.model import EVENT_STREAM
from model import REFUND, Reply
from pages import CLIENTS, outline
from shop import TENANTS, Shop, tokens
from tiers import IS_FULL, longer
from visits import told

ROUTES = {"openai": "chat/completions", "openai-responses": "responses", "anthropic": "messages"}
CITED = {name: value.replace(SECRET, "***") for name, value in WEB.items()}
REASONING, SAID = ("reasoning", THOUGHT.replace(SECRET, "***")), [("text", TEXT), ("source", CITED["url"])]


class Library(kit.Model):
    """Answers in the `form` that a test has set. A stream waits behind its text until it `may_end`."""

    def __init__(self):
        super().__init__(self.reply)
        self.form, self.may_end, self.last = FORMS["anthropic"], threading.Event(), None

    def reply(self, request):
        self.last = request.json
        if request.json.get("stream") or "stream" in request.path:
            return kit.Response(200, self.frames(), EVENT_STREAM)
        return kit.Response.json(self.form.whole)

    def frames(self):
        for frame in map(wires.frame, self.form.events):
            yield frame
            if TEXT.encode() in frame:
                self.may_end.wait(kit.PATIENCE)

    def message(self, form, how, *, stream=True, holds=False, **more):
        """What makes the workflow ask for an answer in this form."""
        self.form, wire = form, form.wire
        (self.may_end.clear if holds else self.may_end.set)()
        if how in ("llm", "agent"):
            return json.dumps([how, {"model": wire}])
        if wire == "gemini":
            path = "v1beta/models/gemini:" + ("streamGenerateContent?alt=sse" if stream else "generateContent")
            body = {"contents": [{"role": "user", "parts": [{"text": "Tea?"}]}]}
        else:
            path, asked = f"v1/{ROUTES[wire]}", [{"role": "user", "content": "Tea?"}]
            body = {"input": asked} if wire == "openai-responses" else {"messages": asked, "max_tokens": 500}
            body |= {"model": wire, "stream": stream}
        return json.dumps([how, {"url": f"{self.url}/{wire}/{path}", "json": body | more}])


@pytest.fixture(scope="module")
def library():
    with Library() as library:
        yield library
        library.may_end.set()


@pytest.fixture(scope="module")
def school(model, clients, library, tmp_path_factory):
    key = tmp_path_factory.mktemp("grounds") / "key"
    key.write_text(SECRET)
    config = f'{tokens()}secrets.KEY.file = "{key}"\n'
    for wire in [*ROUTES, "gemini"]:
        url = f"{library.url}/{wire}/{'v1beta' if wire == 'gemini' else 'v1'}"
        members = f'wire = "{wire}", url = "{url}", model = "{wire}", key = "secret://KEY"'
        members += ', forward_headers = ["x-customer-key"]'
        config += f"models.{wire} = {{ {members}, price = {{ input = 1, output = 1 }} }}\n"
    with ExitStack() as stack:
        shop = Shop(stack, model, clients, config=config)
        command = [sys.executable, Path(__file__).with_name("scholar.py")]
        variables = {"CRANE_SERVER": shop.server.url, "CRANE_TOKEN": "root"}
        shop.workers["python"] = kit.Process(shop.server.folder, *command, variables=variables, log="scholar.log")
        shop.workers["python"].printed("serving")
        yield shop


def chat_in(school, **options):
    return school.chat("scholar", tools=[], confirm=[], **options)


def check_never_started_over(page):
    assert page.look()["errors"] == [] and "MESSAGES_SNAPSHOT" not in page.received(), page.describe()


def answer(page):
    parts = page.settle()[1:]
    assert page.look()["status"] == "completed", page.chat.runs()
    check_never_started_over(page)
    return parts


SHORT = list(zip(FORMS, cycle(["proxied", "llm"]), cycle(CLIENTS)))


@pytest.mark.parametrize(
    ("name", "how", "client"), list(product(FORMS, ["proxied", "llm", "agent"], CLIENTS)) if IS_FULL else SHORT
)
def test_each_wire_is_shown_live_resumed_and_in_the_history(school, library, name, how, client):
    chat, form = chat_in(school, reasoning=True, sources=True), FORMS[name]
    page = chat.page(client).send(library.message(form, how, holds=True))
    page.wait_for_text(TEXT)
    late, plain = chat.page(client).resume(), chat.with_pass(reasoning=False, sources=False).page(client).load()
    for one in (late, plain):
        one.wait_for_text(TEXT)
    assert outline(page.look()["messages"])[1:] == [REASONING, ("text", TEXT)]
    library.may_end.set()
    others = [("source", other) for other in form.others]
    everything = [REASONING, *SAID, *others]
    assert answer(page) == everything
    assert [part for part in outline(late.rest()["messages"]) if part[0] != "user"] == everything
    assert plain.settle()[1:] == SAID
    assert late.look()["errors"] == plain.look()["errors"] == []
    assert "all ca" not in plain.received() and "salaries" not in plain.received()
    assert plain.chat.messages("ag-ui")[-1]["metadata"] == {"sources": [CITED]}
    assert outline(chat.with_pass(sources=False).messages())[1:] == [REASONING, *SAID]
    assert outline(chat.with_pass(reasoning=False).messages())[1:] == [*SAID, *others]


@pytest.mark.parametrize("name", FORMS)
def test_an_answer_that_did_not_stream_shows_nothing_unless_its_text_is_shown(school, library, name):
    chat, form = chat_in(school, reasoning=True, sources=True), FORMS[name]
    assert answer(chat.page("ai6").send(library.message(form, "proxied", stream=False))) == []
    shown = outline(chat.with_pass(unstreamed=True).messages())[1:]
    assert shown == [REASONING, *SAID, *(("source", other) for other in form.others)]


@pytest.mark.parametrize(
    ("how", "more", "hiding", "showing"),
    [
        ("step", {}, {}, {"steps": ["post"]}),
        ("llm", {}, {"steps": []}, {"steps": ["answer"]}),
        ("proxied", {"response_format": {"type": "json_schema", "json_schema": {}}}, {}, {"unstreamed": True}),
    ],
)
def test_a_hidden_call_shows_nothing(school, library, client, how, more, hiding, showing):
    chat = chat_in(school, reasoning=True, sources=True, **hiding)
    page = chat.page(client).send(library.message(FORMS["openrouter"], how, holds=True, **more))
    eventually(chat.runs)
    control = chat.with_pass(**showing).page(client).load()
    control.wait_for_text(TEXT)
    library.may_end.set()
    assert control.settle()[1:] == [REASONING, *SAID]
    assert answer(page) == []
    assert "all ca" not in page.received() and "example.test" not in page.received()


def test_a_forwarded_key_is_hidden_in_reasoning(school, library):
    form = completions([{"reasoning": piece} for piece in ("With own-HID", "DEN-key")], {}, {}, {})
    how, request = json.loads(library.message(form, "proxied", holds=True))
    chat = chat_in(school, reasoning=True)
    chat.submit(json.dumps([how, {**request, "headers": {"x-customer-key": "own-HIDDEN-key"}}]))
    page = chat.page("ai6").load()
    page.wait_for_text("With ***", "reasoning")
    library.may_end.set()
    assert page.settle() == [("reasoning", "With ***"), ("text", TEXT)]


def followed(school, run, then):
    """The pieces that a follower gets until an attempt ends badly or the run ends. `then` is called in mid-text."""
    url, seen = f"{school.server.url}/api/v1/runs/{run}/events", ""
    with school.http.stream("GET", url, headers=kit.bearer("root")) as response:
        for line in response.iter_lines():
            if line.startswith("event:") and line.endswith(("failed", "cancelled")):
                break
            text = json.loads(line[5:]).get("text", "") if line.startswith("data:") else ""
            seen += text
            if "Take " in text:
                then()
    school.api("DELETE", f"/runs/{run}")
    return seen


@pytest.mark.parametrize("end", ["completes", "breaks", "is cancelled"])
@pytest.mark.parametrize(("how", "member"), [("proxied", "content"), ("llm", "reasoning"), *longer(("llm", "content"))])
def test_only_a_whole_answer_shows_what_may_begin_a_secret(school, library, how, member, end):
    text = f"{TEXT} Take {SECRET[:-1]}"
    form = completions([{member: text}], {}, {}, {})
    form.events[1:] = form.events[-2:] if end == "completes" else []
    run = chat_in(school).submit(library.message(form, how, holds=True))
    then = (lambda: school.api("DELETE", f"/runs/{run}")) if end == "is cancelled" else library.may_end.set
    assert followed(school, run, then).strip() == (text if end == "completes" else f"{TEXT} Take")
    library.may_end.set()


@pytest.mark.parametrize("fails", [False, True])
@pytest.mark.parametrize("how", ["spell", "speller"])
def test_only_a_call_that_succeeds_shows_what_may_begin_a_secret(school, library, how, fails):
    _, request = json.loads(library.message(FORMS["azure"], "step", holds=True))
    options = {"text": f"Take {SECRET[:-1]}", "request": {**request, "url": f"{library.url}/stream"}, "fails": fails}
    run = chat_in(school).submit(json.dumps([how, options]))
    assert followed(school, run, library.may_end.set) == ("Take " if fails else options["text"])


def parallel(text):
    calls = [{"index": at, "id": f"c{at}", "function": {"name": "f", "arguments": text}} for at in range(2)]
    return {"content": text, "reasoning_content": text, "tool_calls": calls}


SPLIT = {**FORMS, "parallel": completions([*map(parallel, PIECES)], {}, {}, {})}


@pytest.mark.parametrize(
    ("name", "how"),
    [("parallel", "echo"), *product(FORMS if IS_FULL else ["openrouter"], ["echo", "agent"])],
)
def test_no_piece_of_a_secret_is_recorded(school, library, name, how):
    """The proxy stores what its client gets, but packed. So the workflow returns that."""
    chat = chat_in(school)
    run = chat.submit(library.message(SPLIT[name], how))
    chat.result(run)
    record = school.api("GET", f"/runs/{run}").text + school.api("GET", f"/runs/{run}/events").text
    assert TEXT in record
    assert [piece for piece in PIECES[:2] if piece in record] == []


def test_a_follow_link_gets_no_reasoning(school, library):
    run = chat_in(school).submit(library.message(FORMS["anthropic"], "llm", holds=True))

    def before_the_text(url, **options):
        with school.http.stream("GET", url, **options) as response:
            seen = ""
            for piece in response.iter_text():
                if TEXT in (seen := seen + piece):
                    return seen
        raise AssertionError(seen)

    events = before_the_text(f"{school.server.url}/api/v1/runs/{run}/events", headers=kit.bearer("root"))
    assert {frame.splitlines()[0] for frame in events.split("\n\n") if "With" in frame} == {"event: step_reasoning"}
    assert "With" not in before_the_text(school.api("POST", f"/runs/{run}/follow", json={}).json()["url"])
    library.may_end.set()


def test_an_agent_still_returns_its_signed_reasoning_to_the_provider(school, library):
    chat = chat_in(school)
    for _ in range(2):
        chat.say(library.message(FORMS["anthropic"], "agent"))
    block = {"type": "thinking", "thinking": REASONING[1], "signature": "HIDDEN"}
    assert library.last["messages"][1]["content"][0] == block


@pytest.mark.parametrize("how", ["proxied", *longer("llm")])
def test_reasoning_after_the_first_word_stands_behind_the_text(school, library, client, how):
    message = library.message(anthropic({"type": "thinking", "thinking": "Or cold?"}), how, holds=True)
    page = chat_in(school, reasoning=True).page(client).send(message)
    page.wait_for_text(TEXT)
    library.may_end.set()
    assert answer(page) == [REASONING, *SAID, ("reasoning", "Or cold?")]


@pytest.mark.parametrize("how", ["llm", *longer("proxied")])
def test_long_reasoning_and_many_sources_are_cut_off(school, library, how):
    links = [f"https://example.test/{number}" for number in range(120)]
    form = completions([{"reasoning": "€" * 10_000}] * 10, {}, {}, {"citations": [links[0] + "x" * 3000, *links]})
    page = chat_in(school, reasoning=True).page("ai7").send(library.message(form, how))
    sources = [("source", link) for link in links[:100]]
    assert answer(page) == [("reasoning", "€" * (256 * 1024 // 3)), ("text", TEXT), *sources]


def test_the_sources_of_calls_side_by_side_need_no_new_start(school, model, client):
    first, second = model.script(hold="reply 0, word 1", is_grounded=True), model.script(is_grounded=True)
    page = chat_in(school, reasoning=True).page(client).send(json.dumps(["both", [first.ticket, second.ticket]]))
    page.wait(lambda seen: ("source", second.links.get(0)) in outline(seen["messages"]))
    first.release()
    expected = told(first)[1:] + told(second)[1:]
    # The AI SDK appends the sources when they come.
    assert sorted(outline(page.rest()["messages"])[1:]) == sorted(expected)
    check_never_started_over(page)
    assert page.reload().settle()[1:] == expected


def test_an_approval_needs_no_new_start(shop, model, client, agent):
    """The second reply has only reasoning and a call, so it shows no source."""
    script = model.script((REFUND[0], Reply(0, ("refund",)), Reply()), is_grounded=True)
    page = shop.chat(agent, reasoning=True).page(client).send(script.ticket)
    page.settle()
    assert answer(page.decide()) == [part for part in told(script)[1:] if part[1] not in ("", script.links[1])]


@pytest.mark.parametrize("place", ["thought", "word 1"])
def test_stopped_reasoning_stays(shop, model, client, agent, place):
    script = model.script(hold=f"reply 0, {place}", is_grounded=True)
    page = shop.chat(agent, reasoning=True).page(client).send(script.ticket)
    script.held()
    expected = [("reasoning", script.thoughts[0]), ("text", script.words(0, 1))]
    if place == "thought":
        expected = [("reasoning", script.thoughts[0].split()[0])]
    page.wait(lambda seen: outline(seen["messages"])[1:] == expected)
    assert page.stop()["status"] == 200
    assert page.settle()[1:] == expected
    check_never_started_over(page)
    assert outline(page.chat.with_pass(reasoning=False).messages())[1:] == expected[1:]


def test_the_reasoning_of_a_failed_attempt_is_taken_back(shop, model, client):
    script = model.script(hold="reply 0, word 1", is_grounded=True)
    page = shop.chat(reasoning=True).page(client).send(script.ticket)
    script.held()
    page.wait_for_text(script.thoughts[0], "reasoning")
    script.breaks_at, script.is_grounded = "reply 0, word 1", False
    script.release()
    assert page.settle() == told(script)


def test_a_retry_forgets_stopped_reasoning(shop, model, agent):
    script = model.script(hold="reply 0, thought", is_grounded=True)
    page = shop.chat(agent, reasoning=True).page("ai6").send(script.ticket)
    script.held()
    page.wait_for_text(script.thoughts[0].split()[0], "reasoning")
    page.stop()
    page.settle()
    script.is_grounded, run = False, page.chat.runs()[0]["run_id"]
    assert shop.api("POST", f"/runs/{run}/retry").is_success
    page.chat.result(run)
    assert page.reload().settle() == told(script)


@pytest.mark.long
def test_a_node_of_the_last_release_still_serves_the_turns_of_others(model, clients):
    settings = f'{model.settings}{TENANTS}{tokens()}cluster.lease = "20s"'
    with clusters.members(None, settings, token="root", names="abc") as nodes, ExitStack() as stack:
        old = nodes[-1]
        old.command[0] = os.environ["CRANE_168B84C5_BIN"]
        wait_for_owners([node.ready() for node in [node.start() for node in nodes]], evenly=True)
        shop = Shop(stack, model, clients, server=nodes[0])

        def turn_elsewhere():
            """What a page at that node gets of a turn that another node runs."""
            for _ in range(20):
                chat, script = shop.chat(), model.script(hold="reply 0, word 1", is_grounded=True)
                chat.url = old.url
                page = chat.page("ai7").send(script.ticket)
                script.held()
                page.wait_for_text(script.words(0, 1))
                owner = shop.api("GET", f"/runs/{chat.runs()[0]['run_id']}").json()["node"]
                script.release()
                kinds = [kind for kind, _ in answer(page)]
                assert "hmm" not in page.received()
                if owner != "c":
                    return kinds
            raise AssertionError("the other nodes get no runs")

        assert turn_elsewhere() == ["text"]
        old.stop()
        old.command[0] = kit.program()
        old.start().ready()
        wait_for_owners(nodes, evenly=True)
        assert turn_elsewhere() == ["text", "source"]
