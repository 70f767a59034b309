"""What the tests of chat pages share: the keyboard, and the example's fake model with a pause in mid-text."""

import importlib.util
import threading
from typing import Any

from kit import PATIENCE, ROOT
from kit.browser import ENTER, Browser

READY = "form .primary:enabled"

spec = importlib.util.spec_from_file_location("quick_model", ROOT / "examples/chat/fake_model.py")
fake_model = importlib.util.module_from_spec(spec)
spec.loader.exec_module(fake_model)
fake_model.SECONDS_A_WORD = 0


def say(browser: Browser, text: str) -> None:
    """Types a message into the input, which must have the focus."""
    browser.see(READY)
    browser.devtools("Input.insertText", text=text)
    browser.press(ENTER)
    browser.see(".user", text)


class Pausing(fake_model.Model):
    """Waits after the third word of a text until `go_on` is set. Each text begins with its number, as in "1. Hello"."""

    go_on = threading.Event()
    texts = 0
    words = 0

    @classmethod
    def reset(cls) -> None:
        cls.go_on.set()
        cls.texts = 0

    def send_chunk(self, choice: dict[str, Any], usage: dict[str, int] | None = None) -> None:
        if word := choice["delta"].get("content"):
            self.words += 1
            if self.words == 1:
                Pausing.texts += 1
                choice = {"delta": {"content": f"{Pausing.texts}. {word}"}}
            if self.words == 4:
                self.go_on.wait(PATIENCE)
        super().send_chunk(choice, usage)
