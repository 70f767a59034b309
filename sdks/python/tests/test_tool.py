"""Functions as tools, and the testing kit."""

import asyncio
import os
from datetime import date
from typing import Annotated, Any

import pytest
from pydantic import BaseModel, Field

import crane

pytestmark = pytest.mark.interpreter

worker = crane.Worker()


class Item(BaseModel, strict=True):
    due: date


@worker.tool(timeout=1.5, idempotent=False, max_parallel=2, rate_limit=100)
def order(item: Item, ctx: crane.Context, count: Annotated[int, Field(gt=0)] = 1) -> str:
    """Orders an item."""
    ctx.progress(count)
    return f"{count} in {item.due.year} for {ctx.key}"


@worker.tool(pure=True)
async def reserved(id: str, json: int = Field(3, description="A number"), **more: Any) -> list[Any]:
    return [id, json, more]


def test_declares_schema_when_function_has_hints():
    schema = order.declaration["input_schema"]
    assert (list(schema["properties"]), schema["required"]) == (["item", "count"], ["item"])
    assert schema["properties"]["count"]["exclusiveMinimum"] == 0
    assert (order.declaration["description"], order.declaration["timeout"]) == ("Orders an item.", "1500ms")


def test_stays_a_function_when_called_directly():
    assert asyncio.run(reserved("a", 1)) == ["a", 1, {}]


def test_converts_input_when_called_as_a_worker_does():
    seen: list[object] = []
    context = crane.Context(key="k", on_progress=seen.append)
    assert crane.testing.call(order, context, item={"due": "2030-01-02"}) == "1 in 2030 for k"
    assert seen == [1]
    assert asyncio.run(crane.testing.call(reserved, id="a", tool=2)) == ["a", 3, {"tool": 2}]


def test_fails_permanently_when_input_is_invalid():
    with pytest.raises(crane.Permanent, match=r"item\.due: .*; count: "):
        crane.testing.call(order, item={}, count=0)


def test_keeps_input_apart_when_step_has_options():
    step = reserved.step("a", id="b", timeout=1).options(timeout=2)
    assert step == {"id": "a", "tool": "reserved", "input": {"id": "b", "timeout": 1}, "timeout": "2000ms"}


def test_refuses_tool_when_name_is_taken():
    with pytest.raises(ValueError, match='duplicate tool "order"'):
        worker.tool(order.function)


def test_refuses_tool_when_name_is_positional():
    name: Any = "buy"
    with pytest.raises(TypeError, match='name="buy"'):
        worker.tool(name)


def test_logs_only_frames_of_tool_when_it_raises(caplog: pytest.LogCaptureFixture):
    other = crane.Worker()

    @other.tool
    def broken() -> None:
        raise KeyError("x")

    with crane.testing.server(other) as server, server.client() as client:
        client.wait(client.submit([broken.step("a").options(retry={"max_attempts": 1})]))
    assert "in broken" in caplog.text
    assert caplog.text.count('File "') == 1


def test_serves_worker_when_given_to_test_server():
    before = os.environ.get("CRANE_SERVER")
    with crane.testing.server(worker) as server, crane.sync.Client() as client:
        run = client.submit([order.step("a", item=Item(due=date(2030, 1, 2)), count="${input.n}")], input={"n": 2})
        assert client.wait(run).result.startswith(f"2 in 2030 for {run.run_id}")
    assert os.environ.get("CRANE_SERVER") == before
    assert not server.directory.exists()


def test_raises_when_declaration_is_refused():
    other = crane.Worker()
    other.tool(order.function, name="calculator")
    with pytest.raises(crane.ApiError, match="calculator"), crane.testing.server(other):
        pass


def test_shows_log_when_server_does_not_start():
    with pytest.raises(crane.Error, match="lsten"), crane.testing.server(config="[api]\nlsten = 1"):
        pass
