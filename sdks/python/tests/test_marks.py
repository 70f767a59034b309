"""A framework marks a function with attributes, and finds them above and below Crane's decorators."""

import inspect
import sys
from typing import Any

import pytest

import crane

pytestmark = pytest.mark.interpreter


def mark(function: Any) -> Any:
    function.is_tool, function.__doc__, function.__signature__ = True, "Marked.", inspect.signature(function)
    return function


class Desk:
    @mark
    @crane.step
    def above(self, order: str) -> object:
        return self, order

    @crane.step
    @mark
    def below(self, order: str) -> object:
        return self, order

    @crane.step
    def afterwards(self, order: str) -> object:
        return self, order

    @mark
    def plain(self, order: str) -> object:
        return self, order


mark(vars(Desk)["afterwards"].__get__(None, Desk))


@pytest.mark.parametrize("name", ["above", "below", "afterwards", "plain"])
def test_method_keeps_its_marks(name: str):
    desk = Desk()
    method: Any = crane.step(desk.plain) if name == "plain" else getattr(desk, name)
    assert getattr(Desk, name).is_tool
    assert (method.is_tool, method.__doc__, list(inspect.signature(method).parameters)) == (True, "Marked.", ["order"])
    assert method("a") == method.function("a") == method.options(retry=1)("a") == (desk, "a")


@pytest.mark.parametrize("kind", ["tool", "workflow"])
def test_function_keeps_its_marks(kind: str):
    def marked(order: str) -> None: ...

    assert getattr(crane.Worker(), kind)(mark(marked)).is_tool


def test_method_may_name_its_own_class():
    hint = "Cart" if sys.version_info >= (3, 14) else "'Cart'"
    names: dict[str, Any] = {"crane": crane}
    exec(f"class Cart:\n  @crane.step\n  def merge(self, other: {hint}) -> int: return 1", names)
    assert names["Cart"]().merge(None) == 1
