"""Files on the command line, in the console and behind links."""

import json
import os
import struct
import zlib
from functools import partial
from http.server import SimpleHTTPRequestHandler
from pathlib import Path

from fixtures import Desk, serving
from kit import fetch, run_crane
from kit.browser import Browser

SCRIPT = "<script>localStorage[location.href] = 1</script>"
PAGES = {"page.html": f"<!doctype html>{SCRIPT}", "logo.svg": f'<svg xmlns="http://www.w3.org/2000/svg">{SCRIPT}</svg>'}


def png(width: int, height: int) -> bytes:
    def chunk(content: bytes) -> bytes:
        return struct.pack(">I", len(content) - 4) + content + struct.pack(">I", zlib.crc32(content))

    rows = b"".join(b"\0" + (b"\x90" if row % 40 > 30 else b"\xf0") * width for row in range(height))
    head = b"IHDR" + struct.pack(">IIBBBBB", width, height, 8, 0, 0, 0, 0)
    return b"\x89PNG\r\n\x1a\n" + chunk(head) + chunk(b"IDAT" + zlib.compress(rows)) + chunk(b"IEND")


def test_a_data_directory_takes_and_returns_files(tmp_path: Path) -> None:
    run, content = partial(run_crane, tmp_path), os.urandom(3 << 20)
    (tmp_path / "scan.pdf").write_bytes(content)
    (tmp_path / "plan.yaml").write_text('input: {scan: null}\nsteps: [{id: a, tool: echo}]\noutput: "${input}"')
    for wrong, error in [
        (["scan=missing.pdf"], "cannot read missing.pdf"),
        (["scan=."], "is a directory"),
        (["scan.pdf"], "NAME=PATH"),
        (["scan=scan.pdf", "--input", "scan=1"], "given twice"),
    ]:
        assert error in run("run", "plan.yaml", "--file", *wrong, code=2).stderr
    assert not (tmp_path / "crane-data").exists()

    command = ("run", "plan.yaml", "--file", "scan=scan.pdf", "--key", "k")
    result = run(*command).stdout
    file = json.loads(result)["scan"]["$file"]
    assert (file["name"], file["type"], file["bytes"]) == ("scan.pdf", "application/pdf", len(content))
    run("files", "get", result, "copy.pdf")
    assert (tmp_path / "copy.pdf").read_bytes() == content
    assert "0" * 32 in run("files", "get", "0" * 32, "copy.pdf", code=1).stderr
    assert (tmp_path / "copy.pdf").read_bytes() == content

    again = run(*command)
    assert again.stdout == result and "already has this key" in again.stderr
    (tmp_path / "scan.pdf").write_bytes(content[::-1])
    assert "key" in run(*command, code=1).stderr

    (tmp_path / "crane.toml").write_text('[limits]\npayload_bytes = "2MiB"')
    assert "payload_bytes" in run("files", "put", "scan.pdf", code=2).stderr


def test_a_server_takes_and_returns_files(node: Desk) -> None:
    file = node.upload("näme #1.txt", b"some text")
    assert node.crane("files", "get", file["$file"]["id"]).stdout == "some text"
    result = node.crane("run", "--workflow", "measure", "--file", "scan=näme #1.txt").stdout
    assert json.loads(result) == "näme #1.txt has 9 bytes"
    with (node.folder / "large").open("wb") as large:
        large.truncate(1 << 30)
    assert "payload_bytes" in node.crane("files", "put", "large", code=2).stderr


def test_a_link_and_the_console_show_the_files_of_a_question(browser: Browser, node: Desk) -> None:
    photo, terms = node.upload("receipt.png", png(640, 400)), node.upload("<b>terms.pdf", b"%PDF-1.4")
    other = node.upload("other.txt", b"of another question")
    text = "Refund 80 EUR to Ada?\nThe teapot arrived broken. See ${input.terms} first. ${input.photo}"
    run, link = node.question({"approval": text}, photo=photo, terms=terms, other=other)
    address = {name: f"{link}?file={file['$file']['id']}" for name, file in [("terms", terms), ("other", other)]}

    assert "crane files get" in node.crane("runs", "show", run).stderr
    browser.open(f"{node.url}/#/runs/{run}")
    browser.see(".asked", "See “<b>terms.pdf” first")
    browser.see(".question", "expires in 3 d")
    for place in (".question", "#side"):
        browser.until(f"document.querySelector('{place} img')?.naturalWidth === 640")
    browser.audit("console-files")
    browser.click("#side [aria-label='Download other.txt']")
    assert browser.downloaded("other.txt") == b"of another question"

    browser.open(link)
    browser.see("h1", "Refund 80 EUR to Ada?")
    browser.until("document.querySelector('img').naturalWidth === 640")
    assert "$file" not in browser.text()
    browser.audit("link-approval")
    assert ((got := fetch(address["terms"])).status, got.body) == (200, b"%PDF-1.4")
    assert fetch(address["other"]).status == fetch(f"{link}?file=x").status == 404
    assert fetch(address["terms"].replace("?", "0?")).status == 404

    browser.click("button", "Reject")
    browser.see("h1", "Thank you")
    node.until(run, "failed")
    assert fetch(address["terms"]).status == 404
    browser.open(link)
    browser.see(".state", "Rejected")
    browser.audit("link-closed")


def test_the_form_of_a_link_is_accessible(browser: Browser, node: Desk) -> None:
    fields = {
        "day": {"type": "string", "format": "date", "title": "Day"},
        "boxes": {"type": "integer", "minimum": 5, "description": "At least five"},
        "door": {"enum": ["front", "back"]},
        "more": {"type": "array"},
    }
    browser.open(node.question({"ask": "When may we deliver?", "schema": {"properties": fields}})[1])
    browser.fill("[name=boxes]", "2")
    browser.click("button", "Send")
    browser.see(".wrong", "boxes")
    browser.audit("link-form")
    browser.run("document.querySelector('main').append(document.createElement('button'))")
    assert "button-name" in str(browser.barriers()), "axe finds a barrier"


def scripted(browser: Browser, home: str, urls: list[str]) -> list[str]:
    """Opens addresses in a new tab, and returns those whose script has left its mark in the origin of `home`."""
    first = browser.send("/window")
    browser.send("/window", {"handle": browser.send("/window/new", {"type": "tab"})["handle"]})
    # A blob inherits the console's policy. That is a second defense, which would hide a fault of the first.
    browser.devtools("Page.setBypassCSP", enabled=urls[0].startswith("blob:"))
    for url in [*urls, home]:
        browser.open(url)
    marks = browser.run("const marks = Object.keys(localStorage); localStorage.clear(); return marks")
    browser.send("/window", method="DELETE")
    browser.send("/window", {"handle": first})
    return sorted(marks)


def test_html_and_svg_run_no_script_in_the_origin_of_the_console(browser: Browser, node: Desk) -> None:
    files = [node.upload(name, content.encode()) for name, content in PAGES.items()]
    with serving(partial(SimpleHTTPRequestHandler, directory=node.folder)) as careless:
        urls = [f"{careless}/{name}" for name in sorted(PAGES)]
        assert scripted(browser, careless, urls) == urls, "the control"

    # Anybody can write a value that calls a page an image.
    files.append({"$file": node.upload("fake.html", PAGES["page.html"].encode())["$file"] | {"type": "image/png"}})
    run, link = node.question({"approval": "Fine? ${input.files}"}, files=files)
    home, ids = f"{node.url}/console/icon.svg", [file["$file"]["id"] for file in files[:2]]
    urls = [start + id for start in (f"{node.url}/api/v1/files/", f"{link}?file=") for id in ids]
    assert [fetch(url).status for url in urls] == [200] * 4
    assert scripted(browser, home, urls) == []

    browser.open(f"{node.url}/#/schedules")
    browser.run("""
        const create = URL.createObjectURL;
        window.blobs = [];
        URL.createObjectURL = (blob) => (blobs.push(create(blob)), blobs.at(-1))""")
    browser.open(f"{node.url}/#/runs/{run}?step=ok")
    for name in PAGES:
        browser.click(f".question [aria-label='Download {name}']")
    blobs = browser.until("blobs.length === 3 && blobs")
    control = browser.run(f"return URL.createObjectURL(new Blob([{json.dumps(SCRIPT)}], {{ type: 'text/html' }}))")
    assert scripted(browser, home, [*blobs, control]) == [control]
