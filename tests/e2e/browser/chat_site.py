"""The script of examples/chat in front of a node that tests can kill. The page has another origin than the node."""

import json
import shutil
import subprocess
import uuid
from http.server import SimpleHTTPRequestHandler
from pathlib import Path
from typing import Any

from fixtures import start_worker, wait_for_tool
from kit import ROOT, Node, bearer, eventually, npm
from kit.browser import Browser

HERE, PAGE = Path(__file__).parent, ROOT / "examples/chat/page"
TOKEN = "a-token-that-only-the-tests-have"


def build_pages(folder: Path) -> None:
    """Bundles the example's script and the plain one with AI SDK 7 and 6, and two that ignore errors or updates."""
    script, plain = (PAGE / "chat.tsx").read_text(), (HERE / "chat_plain.tsx").read_text()
    seven, six = npm.installed(PAGE), npm.installed(HERE)
    careless = script.replace(", onError: retry", "")
    deaf = script.replace("followUpdates(chat, crane)", "")
    assert script not in (careless, deaf)
    pages = {"7": (script, seven), "6": (script, six), "careless": (careless, seven), "deaf": (deaf, seven)}
    pages |= {"plain-7": (plain, seven), "plain-6": (plain, six)}
    for name, (source, packages) in pages.items():
        page = folder / name
        page.mkdir()
        (page / "node_modules").symlink_to(packages / "node_modules")
        (page / "chat.tsx").write_text(source)
        shutil.copy(HERE / "chat_view.tsx", page / "view.tsx")
        shutil.copy(PAGE / "view.tsx", page / "example_view.tsx")
        for file in ["index.html", "chat.css", "updates.ts"]:
            shutil.copy(PAGE / file, page)
        options = ["--bundle", "--minify", "--format=esm", "--jsx=automatic", "--outfile=chat.js", "--log-level=error"]
        subprocess.run([seven / "node_modules/.bin/esbuild", "chat.tsx", *options], cwd=page, check=True)


class Site:
    """A node, its worker, and the chat for which the shop gives out passes."""

    def __init__(self, folder: Path, model: str) -> None:
        self.folder, self.url, self.key, self.ttl = folder, "", "", ""
        self.inputs: dict[str, str] = {}
        self.options: dict[str, object] = {}
        build_pages(folder)
        settings = f'api.tokens = ["{TOKEN}"]\nmodels.m = {{ wire = "openai", url = "{model}/v1", model = "m" }}\n'
        self.node = Node(folder, settings, token=TOKEN).ready()
        self.worker = start_worker(self.node, HERE / "chat_worker.py", model)
        wait_for_tool(self.node, "desk", self.worker)

    def new_chat(self) -> None:
        self.key, self.ttl, self.inputs, self.options = uuid.uuid4().hex, "15m", {}, {}

    def new_pass(self) -> dict[str, str]:
        rights = {"confirm": ["refund", "approval"], "tools": ["export"], "regenerate": True, **self.options}
        return self.node.api(
            "POST",
            "/passes",
            {"workflow": "desk", "input": {"chat": self.key, **self.inputs}, "ttl": self.ttl, **rights},
        )

    def start_turn(self, text: str) -> None:
        """Sends a message as the application does, without a pass."""
        self.node.api("POST", "/runs", {"workflow": "desk", "input": {"chat": self.key, "text": text}})

    def stored(self) -> list[dict[str, Any]]:
        response = self.node.send("GET", "/chat/messages", headers=bearer(self.new_pass()["token"]))
        assert response.status == 200, response
        return response.json

    def refunds(self) -> int:
        return self.worker.log.count(f" in {self.key}.")

    def shop(self) -> type[SimpleHTTPRequestHandler]:
        site = self

        class Shop(SimpleHTTPRequestHandler):
            def __init__(self, *arguments: Any) -> None:
                super().__init__(*arguments, directory=site.folder)

            def do_POST(self) -> None:
                try:
                    body = json.dumps(site.new_pass()).encode()
                except (OSError, AssertionError) as error:
                    self.send_error(503, explain=str(error))
                    return
                self.send_response(200)
                self.end_headers()
                self.wfile.write(body)

        return Shop


class Page:
    """A chat in the browser."""

    def __init__(self, browser: Browser, site: Site) -> None:
        self.browser, self.site = browser, site

    def open(self, version: str = "7") -> None:
        self.browser.open(f"{self.site.url}/{version}/")
        # The page has loaded its messages once it asks for the current turn.
        self.browser.until(
            "chat.messages.length || performance.getEntriesByType('resource').some(({ name }) => /stream$/.test(name))"
        )

    def listens(self) -> None:
        """Waits until the page has dealt with the event that begins its updates."""
        self.browser.until("performance.getEntries().filter(({ name }) => /messages$/.test(name)).length > 1")

    def messages(self) -> list[dict[str, Any]]:
        return json.loads(self.browser.run("return JSON.stringify(chat.messages)"))

    def shown(self) -> list[str]:
        """Returns the text of each message as a person sees it, in one line."""
        return self.browser.run(
            "return [...document.querySelectorAll('article')].map((one) => one.innerText.replace(/\\s+/g, ' ').trim())"
        )

    def shows(self, *messages: str) -> None:
        eventually(lambda: self.shown() == list(messages), lambda: (self.shown(), self.errors()))

    def ends_with(self, *messages: str) -> None:
        """Waits until the page shows just these messages, is at rest, and has what the node has."""

        def is_done() -> bool:
            is_ready = self.shown() == list(messages) and self.browser.run("return chat.status") == "ready"
            return is_ready and comparable(self.messages()) == comparable(self.site.stored())

        eventually(is_done, lambda: (self.shown(), self.errors(), self.messages(), self.site.stored()))

    def errors(self) -> list[str]:
        """Returns the errors that the hook has had since the page was loaded."""
        return self.browser.run("return [...errors].map(({ message }) => message)")


def comparable(messages: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Leaves out how a call was decided, which only the deciding page keeps, and the addresses of files."""

    def part(one: dict[str, Any]) -> dict[str, Any]:
        left_out = {"url"} if one.get("state") == "approval-requested" else {"url", "approval"}
        return {name: value for name, value in one.items() if name not in left_out}

    return [{**message, "parts": [part(one) for one in message["parts"]]} for message in messages]
