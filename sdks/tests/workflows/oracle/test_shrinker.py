"""The shrinker leaves only what a fault needs, and the report shows that."""

from workflows.oracle.programs import Node, limit, program, retry, send, signal, sleep, step, together, walk, workflow
from workflows.oracle.report import program_text
from workflows.oracle.shrinker import shrink
from workflows.programs import always


def pays_in_limited_child(program: Node) -> Node | None:
    limited = [inner for node in walk(program) if node["op"] == "wait_for" for inner in walk(node)]
    return program if any(inner.get("pays") for node in limited if node.get("child") for inner in walk(node)) else None


def shrunk(program: Node) -> Node | None:
    return shrink(program, lambda batch: list(map(pays_in_limited_child, batch)))


def test_leaves_only_what_fault_needs():
    child = workflow(sleep(4), always(signal("add", 3), step(6, pays=True, undo=True)), ticks=2, child=True)
    body = step(), retry(3, limit("wait_for", 9, together("gather", sleep(2), [step(), child]))), signal("remove")
    small = shrunk(program(*body, events=[send(3, "add")]))
    assert small and program_text(small).splitlines() == [
        "  0  program",
        "  1      wait_for (ticks=1)",
        "  2          workflow (ticks=1, child)",
        "  3              step (ticks=1, pays)",
    ]
    assert shrunk(small) is None
