"""A real browser, through chromedriver. Tests wait for what a person would see in it."""

import base64
import json
import os
import zlib
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from . import npm
from .process import Process
from .programs import tool
from .waiting import PATIENCE, eventually
from .web_client import fetch

TAB, ENTER, SHIFT, ESCAPE = "\ue004", "\ue007", "\ue008", "\ue00c"
REBOUND = "rebound.example"
"""A name that leads to this machine, as after DNS rebinding. The browser resolves no other."""
# Chromium's own pages, and a new process for each navigation, would take a third of its time.
UNUSED_FEATURES = """WebUIOmniboxPopup WebUIOmniboxAimPopup WebUIOmniboxFullPopup InitialWebUI WebUIReloadButton
    PreloadTopChromeWebUI SpareRendererForSitePerProcess BackForwardCache ProactivelySwapBrowsingInstance RenderDocument
    OptimizationHints Translate MediaRouter""".split()
ARGUMENTS = [
    "--headless=new",
    "--kiosk",
    f"--disable-features={','.join(UNUSED_FEATURES)}",
    "--disable-extensions",
    "--disable-site-isolation-trials",
    "--disable-software-rasterizer",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--no-first-run",
    f"--host-resolver-rules=MAP {REBOUND} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    *(["--no-sandbox"] if os.geteuid() == 0 else []),
]
# These save processor time, but would falsify a benchmark. A page of a test lives too briefly to
# gain from optimized scripts, or from a process for each job.
FRUGAL_ARGUMENTS = [
    "--js-flags=--max-optimized-bytecode-size=0,--no-maglev",
    "--enable-features=NetworkServiceInProcess2",
    "--renderer-process-limit=1",
    "--disable-breakpad",
]
VIEWS = [("dark", 375), ("light", 1280)]
# A look within the page costs far less than a command of the driver. The pauses grow as those of `eventually` do,
# and the script ends after five seconds, so that the test's patience counts.
WAIT = """
    for (const began = performance.now(); performance.now() - began < 5000; ) {
        try {
            const value = (%s);
            if (value) return value;
        } catch {}
        await new Promise((next) => setTimeout(next, Math.min(200, 20 + (performance.now() - began) / 4)));
    }"""
AUDIT = """
    const { violations } = await axe.run({ resultTypes: ['violations'], preload: false });
    return violations.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`)"""


class Browser:
    """A session of chromedriver."""

    def __init__(self, driver: str, downloads: Path, audits_both_views: bool, arguments: list[str]) -> None:
        self.audits_both_views = audits_both_views
        self.url, self.downloads = f"{driver}/session", downloads
        wanted = {"goog:chromeOptions": {"args": arguments}, "timeouts": {"script": PATIENCE * 1000}}
        self.url += "/" + self.send("", {"capabilities": {"alwaysMatch": wanted}})["sessionId"]
        self.devtools("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(downloads))
        self.show("light", 1280)

    def send(self, path: str, body: object = None, method: str | None = None) -> Any:
        response = fetch(self.url + path, body, method=method)
        if response.status != 200:
            raise RuntimeError(response.json["value"]["message"])
        return response.json["value"]

    def devtools(self, command: str, **parameters: object) -> None:
        self.send("/goog/cdp/execute", {"cmd": command, "params": parameters})

    def open(self, url: str) -> None:
        self.send("/url", {"url": url})

    def reload(self) -> None:
        self.send("/refresh", {})

    def run(self, script: str) -> Any:
        """Runs the body of an async function in the page."""
        return self.send("/execute/sync", {"script": f"return (async () => {{ {script} }})()", "args": []})

    def until(self, expression: str) -> Any:
        """Evaluates an expression until it is true, also while pages load."""

        def look() -> Any:
            try:
                return self.run(WAIT % expression)
            except RuntimeError:
                return None

        return eventually(look, lambda: (expression, self.text(), self.errors()))

    def text(self) -> str:
        return self.run("return document.body.innerText")

    def has(self, selector: str, text: str = "") -> bool:
        return self.run(f"return Boolean({element(selector, text)})")

    def each(self, selector: str, member: str = "textContent") -> list[Any]:
        """Returns a member of each element that matches."""
        return self.run(f"return [...document.querySelectorAll({json.dumps(selector)})].map((one) => one.{member})")

    def see(self, selector: str, text: str = "") -> None:
        self.until(f"Boolean({element(selector, text)})")

    def click(self, selector: str, text: str = "") -> None:
        # The elements of SVG have no `click`.
        click = "one.click ? one.click() : one.dispatchEvent(new MouseEvent('click', { bubbles: true }))"
        self.until(f"((one) => ({click}, true))({element(selector, text)})")

    def fill(self, selector: str, value: str) -> None:
        """Replaces the text of a field, and tells the page as typing does."""
        self._set_value(selector, value, ["input"])

    def choose(self, selector: str, value: str) -> None:
        """Chooses an option of a `select`, or fills a field and leaves it."""
        self._set_value(selector, value, ["input", "change"])

    def _set_value(self, selector: str, value: str, events: list[str]) -> None:
        field = f"Object.assign({element(selector, '')}, {json.dumps({'value': value})})"
        tell = "(type) => field.dispatchEvent(new Event(type, { bubbles: true }))"
        self.until(f"((field) => {json.dumps(events)}.every({tell}))({field})")

    def press(self, keys: str, holding: str = "") -> None:
        """Types into the element that has the focus."""
        strokes = [{"type": kind, "value": key} for key in keys for kind in ("keyDown", "keyUp")]
        if holding:
            strokes = [{"type": "keyDown", "value": holding}, *strokes, {"type": "keyUp", "value": holding}]
        self.send("/actions", {"actions": [{"type": "key", "id": "keyboard", "actions": strokes}]})

    @contextmanager
    def another_tab(self) -> Generator[None, None, None]:
        """Works in a new tab, and closes it."""
        first = self.send("/window")
        self.send("/window", {"handle": self.send("/window/new", {"type": "tab"})["handle"]})
        try:
            yield
        finally:
            self.send("/window", method="DELETE")
            self.send("/window", {"handle": first})

    def downloaded(self, name: str) -> bytes:
        """Waits for a download, and removes it."""
        path = self.downloads / name
        eventually(lambda: path.exists() and path.stat().st_size, lambda: list(self.downloads.iterdir()))
        content = path.read_bytes()
        path.unlink()
        return content

    def errors(self) -> list[str]:
        """Returns the exceptions and violations of policies since the last call."""
        log = self.send("/se/log", {"type": "browser"})
        return [entry["message"] for entry in log if entry["level"] == "SEVERE" and entry["source"] != "network"]

    def show(self, scheme: str, width: int) -> None:
        self.devtools("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])
        self.devtools("Emulation.setDeviceMetricsOverride", width=width, height=900, deviceScaleFactor=1, mobile=False)

    def is_too_wide(self) -> bool:
        return self.run("const root = document.documentElement; return root.scrollWidth > root.clientWidth")

    def barriers(self) -> list[str]:
        """Returns what axe finds, or that the page is wider than the screen."""
        if not self.run("return 'axe' in window"):
            axe = npm.installed(npm.KIT) / "node_modules/axe-core/axe.min.js"
            self.send("/execute/sync", {"script": axe.read_text(), "args": []})
        return ["too wide"] if self.is_too_wide() else self.run(AUDIT)

    def audit(self, name: str) -> None:
        """Checks the page on a dark phone and on a light desktop. SCREENSHOTS names a folder for pictures of both.

        Without `audits_both_views`, the name decides which view axe gets.
        """
        for number, (scheme, width) in enumerate(VIEWS, zlib.crc32(name.encode())):
            self.show(scheme, width)
            if folder := os.environ.get("SCREENSHOTS"):
                Path(folder, f"{name}-{width}.png").write_bytes(base64.b64decode(self.send("/screenshot")))
            assert not self.is_too_wide(), f"{name} is wider than {width} pixels"
            if self.audits_both_views or number % 2:
                assert not (barriers := self.barriers()), barriers


@contextmanager
def start_chromium(
    folder: Path, *, audits_both_views: bool = True, is_frugal: bool = False
) -> Generator[Browser, None, None]:
    """Yields a browser whose profile and downloads are in a folder."""
    (folder / "downloads").mkdir()
    with Process(
        folder, tool("chromedriver", "chromium-driver"), "--port=0", variables={"HOME": str(folder)}
    ) as driver:
        port = driver.printed(r"successfully on port (\d+)")
        arguments = ARGUMENTS + FRUGAL_ARGUMENTS if is_frugal else ARGUMENTS
        browser = Browser(f"http://127.0.0.1:{port}", folder / "downloads", audits_both_views, arguments)
        yield browser
        browser.send("", method="DELETE")


def element(selector: str, text: str) -> str:
    """An expression for the first visible element that matches the selector and contains the text."""
    has_text = f"one.checkVisibility() && one.textContent.includes({json.dumps(text)})"
    return f"[...document.querySelectorAll({json.dumps(selector)})].find((one) => {has_text})"
