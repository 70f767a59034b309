"""The console of one node shows and operates all three."""

from kit import PATIENCE, Node, Postgres, Response, cluster, eventually, wait_for_owners
from kit.browser import Browser

from console import CALLS_LOOPBACK, RETRY_TOMORROW, Service

OWNERS = "new Set([...document.querySelectorAll('.shards rect')].map((one) => one.classList[0])).size"


def run_of(owner: str, node: Node, plan: object) -> str:
    """Starts runs until one belongs to this owner, and returns its path."""

    def attempt() -> str | None:
        run = node.api("POST", "/runs", {"plan": plan})
        path = f"/runs/{run['run_id']}"
        if run["node"] == owner:
            return path
        node.api("DELETE", path)
        return None

    return eventually(attempt)


def test_a_run_of_another_node_is_followed_and_that_node_is_drained(browser: Browser, service: Service) -> None:
    steps = [
        {"id": "go", "wait": {"approval": "Go?"}},
        service.step("call", retry=RETRY_TOMORROW, depends_on=["go"]),
        {"id": "done", "wait": {"approval": "Done?"}, "depends_on": ["call"]},
    ]
    with Postgres() as database, cluster(settings=database.config + CALLS_LOOPBACK, names=["a", "b", "c"]) as nodes:
        a, b, _ = nodes
        wait_for_owners(nodes, evenly=True)
        run = run_of("b", a, {"steps": steps})

        browser.open(f"{a.url}/#{run}?step=call")
        browser.click("button", "Approve")
        service.responses.put(Response(503))
        browser.click("button", "Try now")
        service.responses.put(Response.json("delivered"))
        browser.see("#side pre", "delivered")

        browser.open(f"{a.url}/#/system")
        browser.see(".tile", "3 of 3")
        browser.see(".tile", "512 of 512")
        browser.see("[data-key=a]", "serves this page")
        browser.see("li", "step call is tried before its time")
        browser.until(f"{OWNERS} === 3")
        browser.click("[data-key=b] a", "Supervision")
        browser.see("h2", "Supervision of b")
        browser.click("[data-key=b] button", "Drain")
        browser.see("dialog", "Other nodes take over its runs")
        browser.fill("dialog input", "b")
        browser.click("dialog [type=submit]")
        assert b.process.wait(PATIENCE) == 0
        browser.see(".tile", "Nodes up2")
        browser.until(f"{OWNERS} === 2")
        browser.see(".tile", "512 of 512")

        browser.open(f"{a.url}/#{run}")
        browser.see(".question", "Done?")
        browser.click("button", "Approve")
        browser.see(".title", "completed")
        assert a.api("GET", run).get("node") != "b"
