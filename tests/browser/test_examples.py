"""The examples chat and invoices, each started by the command of its README."""

import os
import shutil
import signal
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from chromium import Browser
from programs import ROOT, Process, fetch

CHAT = "http://127.0.0.1:8000"


@contextmanager
def example(name: str, folder: Path) -> Iterator[Process]:
    left_out = shutil.ignore_patterns("crane-data", "inbox", "submitted", "booked")
    shutil.copytree(ROOT / "examples" / name, folder / "examples" / name, ignore=left_out)
    process = Process(folder, "bash", "-c", os.environ[f"START_{name.upper()}"])
    try:
        yield process
    finally:
        process.stop()


@pytest.mark.parametrize("files", [["chat/app.py"], ["invoices/app.py", "invoices/invoice.yaml"]])
def test_application_is_short(files: list[str]) -> None:
    lines = [line for name in files for line in (ROOT / "examples" / name).read_text().splitlines()]
    assert sum(1 for line in lines if line.strip()) <= 45


def say(browser: Browser, text: str) -> None:
    browser.see("form button:enabled")
    browser.fill("input", text)
    browser.click("form button")
    browser.see(".own", text)


def test_chat_streams_remembers_and_refunds_once_after_a_yes(browser: Browser, tmp_path: Path) -> None:
    with example("chat", tmp_path) as chat:
        chat.printed("Uvicorn running")
        browser.open(CHAT)
        browser.run("""
            window.shown = [];
            const note = (changes) => shown.push(...changes.flatMap((one) => [...one.addedNodes].map((n) => n.data)));
            new MutationObserver(note).observe(document.body, { childList: true, subtree: true })""")
        say(browser, "What did I <b>order</b>?")
        browser.see(".reply", "a teapot for 42 EUR (A-17) and green tea")
        browser.see("form button:enabled")
        assert any(text and "You have" in text and "number" not in text for text in browser.run("return shown"))

        say(browser, "Refund A-18")
        browser.click(".question button", "No")
        browser.see(".reply", "refunded nothing")

        say(browser, "Refund A-17")
        browser.see(".question button", "Yes")
        browser.audit("chat")
        chat.stop(signal.SIGKILL)
        chat.start()
        chat.printed("Uvicorn running", times=2)
        browser.open(CHAT)
        browser.see(".question", "Refund order A-17?")
        assert "refunded" not in chat.output
        browser.click(".question button", "Yes")
        browser.see(".reply", "42 EUR for a teapot are on their way")

        say(browser, "What did I say first?")
        browser.see(".reply", "Your first message was “What did I <b>order</b>?”")
        keeps_customers_apart(browser)
        assert [line for line in chat.output.splitlines() if "refunded" in line] == ["refunded 42 EUR to ada for A-17"]


def keeps_customers_apart(browser: Browser) -> None:
    browser.run("const user = document.querySelector('select'); user.value = 'ben'; user.onchange()")
    browser.until("!document.querySelector('.own')")
    say(browser, "Refund A-18")
    browser.see(".question button", "Yes")
    approval = f"{CHAT}/approvals/" + browser.run("return document.querySelector('.question').dataset.path")
    assert fetch(f"{CHAT}/approvals", cookie="user=ada") == (200, b"{}")
    assert fetch(approval, True, cookie="user=ada")[0] == 404
    assert fetch(approval, True, cookie="user=ben")[0] == 200
    browser.see(".reply", "There is no order A-18 in this account")


def test_invoices_are_booked_and_an_approver_sees_the_large_one(browser: Browser, tmp_path: Path) -> None:
    with example("invoices", tmp_path) as pipeline:
        pipeline.printed("booked P-204 of Paper Mill: 198.50 EUR")
        link = pipeline.printed(r"please check R-77: (\S+)")
        scan = (tmp_path / "examples/invoices/submitted/roof.pdf").read_bytes()

        browser.open(pipeline.printed(r"http://\S+token=\S+"))
        browser.click("a", "Waiting")
        browser.click(".file button", "Download")
        assert browser.downloaded("roof.pdf") == scan

        browser.open(link)
        browser.see("h1", "Pay 4230.5 EUR to North Roofing?")
        browser.audit("invoice")
        assert fetch(browser.run("return document.querySelector('.files a').href")) == (200, scan)
        assert "booked R-77" not in pipeline.output
        browser.click("button", "Approve")
        pipeline.printed("booked R-77 of North Roofing: 4230.50 EUR")
        assert (tmp_path / "examples/invoices/booked/North_Roofing_R-77.pdf").read_bytes() == scan
