"""What a page gets while a turn runs, and after a reload or a broken connection."""

import pytest
from model import REFUND


@pytest.mark.parametrize("agent", ["agent", "proxied", "vercel"])
def test_a_turn_streams_its_texts_and_calls_and_goes_on_after_an_approval(shop, model, client, agent):
    script = model.script(REFUND, hold="reply 0, word 1")
    page = shop.chat(agent).page(client).send(script.ticket)
    script.held()
    page.wait_for_text(script.words(0, 1))
    script.release()
    asked = page.settle()
    texts = [("text", text) for text in script.texts.values()]
    assert asked == [("user", script.ticket), texts[0], ("call", "get_order"), texts[1], ("call", "refund")]
    assert (page.look()["status"], script.effects) == ("asking", ["get_order"])

    assert page.decide().settle() == [*asked, ("text", script.texts[2])]
    assert (page.look()["status"], script.effects) == ("completed", ["get_order", "refund"])
    assert script.paid == ["reply 0", "reply 1", "reply 2"]
    assert [request["method"] for request in page.traffic()] == ["POST", "POST"]
