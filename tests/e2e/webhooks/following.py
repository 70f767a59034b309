"""Reads the stream of a follow link."""

import http.client
import json
from typing import Any
from urllib.parse import urlsplit

from kit import PATIENCE, Node


class Stream:
    """One connection to a follow link, at any node. `text` is all that it has received."""

    def __init__(self, node: Node, link: str, last_id: str | None = None) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=PATIENCE)
        self.connection.request("GET", urlsplit(link).path, headers={"Last-Event-ID": last_id} if last_id else {})
        self.response = self.connection.getresponse()
        self.text, self.last_id = "", last_id
        self.messages: list[dict[str, Any]] = []

    def __enter__(self) -> "Stream":
        return self

    def __exit__(self, *_: object) -> None:
        self.connection.close()

    def next(self) -> dict[str, Any] | None:
        """Returns the next message; None at the end."""
        while line := self.response.readline().decode():
            self.text += line
            if line.startswith("id: "):
                self.last_id = line.removeprefix("id: ").strip()
            if line.startswith("data: "):
                self.messages.append(json.loads(line.removeprefix("data: ")))
                return self.messages[-1]
        return None

    def until(self, **members: object) -> dict[str, Any]:
        """Returns the next message that has these members."""
        while message := self.next():
            if all(message.get(name) == value for name, value in members.items()):
                return message
        raise AssertionError(f"no message has {members}: {self.text}")

    def asked(self, kind: str) -> dict[str, Any]:
        """Returns the next open question of this kind."""
        while True:
            for question in self.until(type="status")["questions"]:
                if question["kind"] == kind:
                    return question

    def rest(self) -> "Stream":
        while self.next():
            pass
        return self

    def texts(self) -> list[str]:
        """Returns each text that was streamed, as a page would put it together."""
        texts: dict[str, str] = {}
        for piece in (message for message in self.messages if message["type"] == "text"):
            texts[piece["id"]] = texts.get(piece["id"], "")[: piece["from"]] + piece["text"]
        return list(texts.values())
