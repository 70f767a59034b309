"""Files in messages, the pages of a long chat, and what is left after retention."""

import base64
from contextlib import ExitStack

import pytest
from kit import eventually
from model import LOOKUP
from pages import CLIENTS, outline
from shop import Shop, message, refusal
from tiers import IS_FULL

IMAGE = b"\x89PNG\r\n\x1a\n" + bytes(range(256))


def attachment(content=IMAGE, name="tea pot é.png", type="image/png"):
    return {"name": name, "type": type, "url": f"data:{type};base64,{base64.b64encode(content).decode()}"}


def part(url, type="image/png"):
    return {"type": "file", "mediaType": type, "url": url}


def urls(messages):
    """Where the files of the first message are."""
    parts = messages[0].get("parts") or messages[0]["content"]
    return [part.get("url") or part["source"]["value"] for part in parts if part["type"] != "text"]


def test_a_file_reaches_the_model_and_comes_back_after_a_reload(shop, model, client):
    chat, script, following = shop.chat(regenerate=True), model.script(), model.script()
    page = chat.page(client).send(script.ticket, [attachment(), attachment(b"a note", "note.txt", "text/plain")])
    whole = page.settle()
    assert attachment()["url"] in str(script.requests[0].json)

    page = page.reload()
    assert (page.settle(), len(chat.runs())) == (whole, 1)
    image, note = (shop.http.get(url) for url in urls(page.look()["messages"]))
    assert (image.content, image.headers["content-type"], note.content) == (IMAGE, "image/png", b"a note")

    # The page now posts the files as URLs of the node.
    assert page.regenerate().settle() == [("user", script.ticket), ("text", script.texts[0])]
    assert attachment()["url"] in str(script.requests[1].json)
    page.send(following.ticket).settle()
    assert page.look()["errors"] == []


def test_a_message_may_have_only_a_file(shop, client):
    page = shop.chat("parrot").page(client).send("", [attachment()])
    assert page.settle() == [("user", ""), ("text", "Echo: ")]


def test_a_message_with_a_file_that_is_sent_again_starts_nothing(shop):
    chat = shop.chat("parrot")
    body = {"messages": [message("look", "same", [part(attachment()["url"])])]}
    for _ in range(2):
        assert "Echo: look" in chat.ask("POST", "/ai-sdk", json=body).text
    assert "Echo: look" in chat.with_pass().ask("POST", "/ai-sdk", json={"messages": chat.messages()[:1]}).text
    other = {"messages": [message("look", "same", [part(attachment(b"other")["url"])])]}
    assert (refusal(chat.post(other)), len(chat.runs())) == (409, 1)


def test_a_page_gets_a_file_that_a_call_has_made_and_the_state_keeps(shop, client):
    chat = shop.chat("parrot", tools=["shout"])
    page = chat.page(client).send("shout", [attachment(b"a note", "note.txt", "text/plain")])
    page.settle()
    file = page.outcomes()[0]["$file"]["id"]
    assert chat.ask("GET", f"/files/{file}").content == b"A NOTE"
    assert refusal(shop.chat("parrot", labels=chat.request["labels"]).ask("GET", f"/files/{file}")) == 404


def test_a_file_is_never_served_as_a_page(shop):
    chat = shop.chat("parrot")
    script = attachment(b"<script>alert(1)</script>", "page.html", "text/html")
    chat.ask("POST", "/ai-sdk", json={"messages": [message("look", parts=[part(script["url"], "text/html")])]})
    headers = shop.http.get(urls(chat.messages())[0]).headers
    assert (headers["content-type"], headers["x-content-type-options"]) == ("application/octet-stream", "nosniff")
    assert headers["content-disposition"].startswith("attachment")


def test_only_data_counts_as_a_file(shop, model, client):
    chat = shop.chat("parrot")
    page = chat.page(client).send("look", [{**attachment(), "url": f"{model.url}/image.png"}])
    assert (page.settle(), page.refusals(), chat.runs()) == ([], [422], [])


def test_a_pass_reaches_no_file_of_another_thread(shop):
    owner = shop.chat("parrot")
    owner.ask("POST", "/ai-sdk", json={"messages": [message("look", parts=[part(attachment()["url"])] * 2)]})
    url, second = urls(owner.messages())
    address, proof = url.split("?")
    value = shop.api("GET", f"/runs/{owner.runs()[0]['run_id']}").json()["input"]["files"][0]
    path = f"/files/{value['$file']['id']}"
    assert (address, owner.ask("GET", path).content) == (f"{owner.url}/chat{path}", IMAGE)
    assert refusal(shop.http.get(address)) == 401
    assert refusal(shop.http.get(f"{second.split('?')[0]}?{proof}")) == 401
    assert refusal(owner.ask("GET", "/messages", headers={"authorization": f"Bearer {proof[6:]}"})) == 401

    for stranger in (
        shop.chat("parrot", labels=owner.request["labels"]),
        shop.chat("parrot", input=owner.request["input"]),
    ):
        for named in (part(value), part(url), {**part("data:,"), **value}, {"type": "file", **value}):
            response = stranger.post({"messages": [message("look", parts=[named])]})
            assert named.get("url") == "data:," or refusal(response) == 422
        # To name a file in a text gives no right to it.
        stranger.say(f'{{"$file": {{"id": "{value["$file"]["id"]}"}}}}')
        assert refusal(stranger.ask("GET", path)) == 404


def test_files_are_stored_for_the_tenant(shop):
    chat = shop.chat("parrot")
    chat.ask("POST", "/ai-sdk", json={"messages": [message("look", parts=[part(attachment()["url"])])]})
    file = shop.api("GET", f"/runs/{chat.runs()[0]['run_id']}").json()["input"]["files"][0]["$file"]["id"]
    assert shop.api("GET", f"/files/{file}").content == IMAGE
    chat.erase("tenant")
    assert shop.api("GET", f"/files/{file}").status_code == 404


def test_a_workflow_without_files_refuses_them(shop, client):
    chat = shop.chat("booking")
    page = chat.page(client).send("look", [attachment()])
    assert (page.settle(), page.refusals(), chat.runs()) == ([], [422], [])


def test_a_long_chat_comes_in_pages(shop):
    chat, count = shop.chat("parrot"), 230 if IS_FULL else 53
    for number in range(count):
        chat.say(str(number))
    whole = [one for number in range(count) for one in [("user", str(number)), ("text", f"Echo: {number}")]]
    for format in ("ai-sdk", "ag-ui"):
        assert outline(chat.messages(format)) == whole[-100:]
        found, query = [], {"format": format, "limit": 20}
        for _ in range(count // 20 + 1):
            response = chat.ask("GET", "/messages", params=query, headers={"origin": "https://shop.example"})
            found = outline(response.json()) + found
            query["before"] = response.headers.get("x-next")
        assert (found, query["before"]) == (whole, None)
        assert "x-next" in response.headers["access-control-expose-headers"]
    for query in ({"limit": 0}, {"limit": 201}, {"before": "x"}, {"format": "other"}):
        assert refusal(chat.ask("GET", "/messages", params=query)) in (400, 422)

    for client in CLIENTS:
        page = chat.page(client).load()
        latest = page.settle()
        assert len(latest) == 100
        page.send(client).rest()
        assert outline(page.look()["messages"]) == [*latest, ("user", client), ("text", f"Echo: {client}")]


@pytest.fixture(scope="module")
def aged(model, clients):
    """For each agent, a chat whose only run retention has removed, its script, and its messages from before."""
    with ExitStack() as stack:
        shop = Shop(stack, model, clients)
        chats = {agent: (shop.chat(agent, regenerate=True), model.script(LOOKUP)) for agent in ("native", "proxied")}
        for chat, script in chats.values():
            body = {"messages": [message(script.ticket, "old", [part(attachment()["url"])])]}
            chat.ask("POST", "/ai-sdk", json=body)
        aged = {agent: (chat, script, chat.messages()) for agent, (chat, script) in chats.items()}
        shop.server.kill()
        with (shop.server.folder / "crane.toml").open("a") as settings:
            settings.write('store.retention_age = "1s"\n')
        shop.server.start().ready()
        for _, _, messages in aged.values():
            eventually(lambda run=messages[1]["id"]: shop.api("GET", f"/runs/{run}").status_code == 404)
        yield aged


def test_after_retention_a_turn_has_only_its_message_and_its_result(aged, model, agent):
    chat, script, before = aged[agent]
    left = [("user", script.ticket), ("text", script.texts[1])]
    assert ("call", "get_order") in outline(before)
    assert [one["id"] for one in chat.messages()] == [one["id"] for one in before]
    assert chat.shop.http.get(urls(before)[0]).content == IMAGE
    for client in CLIENTS:
        page = chat.page(client).load()
        assert page.settle() == left
        assert (page.regenerate().settle(), page.refusals()) == (left, [409])

    again = chat.ask("POST", "/ai-sdk", json={"messages": before[:1]})
    assert script.texts[1] in again.text
    assert (script.paid, chat.runs()) == (["reply 0", "reply 1"], [])
    following = model.script()
    chat.say(following.ticket)
    assert outline(chat.messages()) == [*left, ("user", following.ticket), ("text", following.texts[0])]
    assert script.texts[1].strip() in str(following.requests[0].json)
