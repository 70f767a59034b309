"""Safeguards are refused, and never dropped, while a node of an earlier release could ignore them."""

from kit import Model, Node, Postgres, eventually, python_worker

WORKFLOW = """
import crane

@crane.step
def pay(option: str) -> None:
    print("paid with", option)

@crane.workflow
def settle(option: str) -> None:
    pay.options(**{option: {"reconcile": "ask", "approve": crane.Approve(), "retry": 1}[option]})(option)

@crane.workflow(thread={"key": "all"})
def chat(text: str) -> None: ...

crane.serve()
"""
AGENT = {"id": "clerk", "tool": "agent", "input": {"prompt": "Pay", "tools": [{"name": "echo", "approve": {}}]}}
REQUESTS = [
    ("PUT", "/tools/approved", {"approve": True}),
    ("PUT", "/tools/reconciled", {"reconcile": "ask"}),
    ("POST", "/runs", {"plan": {"steps": [AGENT]}}),
    ("POST", "/runs/bulk", {"action": "retry", "filter": "plan=none", "expect": 0, "refuse_unknown_outcomes": True}),
    *(("POST", "/passes", {"workflow": "chat", option: True}) for option in ["unstreamed", "sources", "reasoning"]),
]


def test_new_options_wait_for_the_last_node():
    with (
        Postgres() as database,
        Model(lambda _: "No") as model,
        Node(settings=model.config() + database.config) as node,
        python_worker(node.folder, WORKFLOW, node.url) as worker,
    ):
        # An earlier node leaves this column false.
        database.sql("UPDATE crane.nodes SET keeps_additions = false")
        for request in REQUESTS:
            refused = node.ask(*request)
            assert (refused.status, "finish the upgrade" in refused.text) == (422, True), refused.text
        eventually(lambda: node.ask("GET", "/tools/settle").status == 200)
        released, reconciled, approved = (
            node.api("POST", "/runs", {"workflow": "settle", "input": {"option": option}})["run_id"]
            for option in ["retry", "reconcile", "approve"]
        )
        node.until(released, "completed")
        for run in [reconciled, approved]:
            assert "finish the upgrade" in node.until(run, "failed")["error"]
        assert worker.log.count("paid with") == 1

        database.sql("UPDATE crane.nodes SET keeps_additions = true")
        for request in REQUESTS:
            node.api(*request)
        for run in [reconciled, approved]:
            node.api("POST", f"/runs/{run}/retry")
        assert node.until(reconciled, "completed", "failed")["error"] is None
        assert eventually(lambda: node.api("GET", "/waits"))[0]["run_id"] == approved
        assert worker.log.count("paid with") == 2
