"""The page of a rehearsal."""

import json
from pathlib import Path

from fixtures import Desk, start_worker, wait_for_tool
from kit import eventually
from kit.browser import Browser

APP = """
import sys
import crane

worker = crane.Worker()

@crane.step
def charge(item: str, cents: int) -> None:
    pass

@worker.workflow
async def sale(ctx: crane.Flow, item: str) -> None:
    await ctx.call(charge, item, 100 if item == "lamp" else int(sys.argv[1]))
    await ctx.approve("Ship?")

worker.run()
"""


def test_a_rehearsal_shows_its_verdicts_and_both_calls(browser: Browser, node: Desk, tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(APP)
    with start_worker(node, tmp_path / "app.py", 4200) as worker:
        wait_for_tool(node, "sale", worker)
        runs = [
            node.api("POST", "/runs", {"workflow": "sale", "input": {"item": item}})["run_id"]
            for item in ("lamp", "<img>")
        ]
        for run in runs:
            eventually(lambda run=run: "sale.approval.1" in json.dumps(node.api("GET", f"/runs/{run}")))
        worker.stop()
    work = f"python {tmp_path / 'app.py'} 4300"
    report = json.loads(
        node.crane("eval", "run", "--open", "--of-plan", "sale", "--work", work, "--json", code=1).stdout
    )

    browser.open(f"{node.url}/#/evaluations")
    browser.see("[data-head=Cases]", "continues: 1 · would be held: 1")
    browser.click("a.name", "rehearsal of new code")
    browser.see(".verdict", "1 of 2 open runs would continue")
    browser.see("#case mark", "4200")
    browser.see("#case mark", "4300")
    browser.see("#case", "Recorded call sale.charge.1")
    assert browser.run("return document.querySelectorAll('main img').length") == 0
    browser.audit("console-rehearsal")
    browser.click("a.chip", "continues")
    browser.see("#case", "reaches the end of the record")
    browser.open(f"{node.url}/#/runs/{report['cases'][0]['replay']}")
    browser.see(".purpose", "part of a rehearsal")
    for run in runs:
        node.crane("runs", "cancel", run)
