"""A model that follows a script, and a bank. A test can hold both at any point, and they count what they do."""

import json
import re
import secrets
from dataclasses import dataclass

import kit
from kit import PATIENCE, wires
from kit.model import EVENT_STREAM, refusal
from kit.stops import Stops

# The answer of a provider that refuses a request has this in its text.
PROVIDER_ERROR = "HIDDEN-error-of-the-provider"


@dataclass
class Reply:
    """So many words, and then a call of each tool. With `status`, the provider refuses the request instead."""

    words: int = 3
    calls: tuple[str, ...] = ()
    status: int = 200


ANSWER = (Reply(),)
LOOKUP = (Reply(2, ("get_order",)), Reply())
ONE_REFUND = (Reply(1, ("refund",)), Reply())
REFUND = (Reply(2, ("get_order",)), Reply(2, ("refund",)), Reply())


class Script(Stops):
    """The replies to a message that contains `ticket`. Each request gets other words, so a repeated one shows.

    The points are "reply R, word W" before each word, "reply R, end" after the last one, and "TOOL begins" and
    "TOOL ends" around a tool's effect. All count from 0. A point that is reached again gets " 2", " 3" and so on.
    `paid` has "reply R" for each request, and `effects` the name of each tool that has had its effect.

    If it `is_grounded`, each reply reasons first, with the point "reply R, thought" halfway, and cites a web page.
    """

    def __init__(self, replies, stop_at, is_grounded):
        super().__init__(stop_at)
        self.is_grounded = is_grounded
        self.ticket, self.replies = f"ticket-{secrets.token_hex(6)}", replies
        self.requests, self.paid, self.effects = [], [], []
        self.breaks_at = None
        """The point in a reply at which the provider hangs up, once."""
        self.texts = {}
        """The whole text of each reply's latest attempt."""
        self.thoughts, self.links = {}, {}
        """Its reasoning, and its source."""

    def words(self, reply, count):
        """The beginning of a reply's text."""
        return "".join(re.findall(r"\S+ ?", self.texts[reply])[:count])

    def speak(self, reply, words):
        for index, word in enumerate(words):
            self.reach(point := f"reply {reply}, word {index}")
            if self.breaks_at == point:
                self.breaks_at = None
                raise ConnectionAbortedError
            yield word
        self.reach(f"reply {reply}, end")

    def ground(self, reply, wording, events):
        """Adds reasoning and a source to the stream of a reply."""
        self.thoughts[reply], self.links[reply] = f"{wording}-hmm {wording}-so", f"https://example.test/{wording}"
        cited = {"type": "url_citation", "url_citation": {"url": self.links[reply], "title": "Teapots"}}
        yield (first := next(events))
        yield first | wires.chat_chunk({"reasoning_content": f"{wording}-hmm "})
        self.reach(f"reply {reply}, thought")
        yield first | wires.chat_chunk({"reasoning_content": f"{wording}-so", "annotations": [cited]})
        yield from events

    def held(self):
        assert self.has_stopped.wait(PATIENCE), f"{self.stop_at} was not reached, only {list(self.points)}"

    def release(self):
        self.move_stop("")


class ScriptedModel(kit.Model):
    """Also serves `/tool` for the tools of the apps. `settings` is its entry for crane.toml."""

    def __init__(self):
        super().__init__(
            lambda request: self.use_tool(**request.json) if request.path == "/tool" else self.reply(request)
        )
        self.settings = self.config(price=(1, 1), more="max_output = 1000")
        self.scripts = {}

    def script(self, replies=ANSWER, hold="", is_grounded=False):
        script = Script(replies, hold, is_grounded)
        self.scripts[script.ticket] = script
        return script

    def release(self):
        for script in self.scripts.values():
            script.release()

    def server_close(self):
        self.release()
        super().server_close()

    def use_tool(self, order, tool):
        script = self.scripts[order]
        script.reach(f"{tool} begins")
        script.effects.append(tool)
        script.reach(f"{tool} ends")
        return kit.Response.json(None)

    def reply(self, request):
        """The last ticket that a user has named chooses the script, and the answers behind it count its replies."""
        script, number = None, 0
        for message in request.json["messages"]:
            number += message["role"] == "assistant"
            if message["role"] == "user" and (named := re.findall(r"ticket-[0-9a-f]{12}", json.dumps(message))):
                script, number = self.scripts[named[-1]], 0
        reply = script.replies[number]
        script.requests.append(request)
        if reply.status != 200:
            return refusal(reply.status, PROVIDER_ERROR)

        wording = secrets.token_hex(3)
        words = [f"{wording}-{index}é " for index in range(reply.words)]
        script.texts[number] = "".join(words)
        script.paid.append(f"reply {number}")
        calls = [kit.Call(tool, {"order": script.ticket}) for tool in reply.calls]
        answer = kit.Reply(script.speak(number, words), calls, kit.Usage(1000, 1000))
        if not script.is_grounded:
            return answer
        events = script.ground(number, wording, wires.chat_events(request.json, answer))
        return kit.Response(200, map(wires.frame, events), EVENT_STREAM)
