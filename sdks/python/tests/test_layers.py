"""The SDK's folders are layers, and what it has stored or exported stays where releases had it."""

import ast
import pickle
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

import crane
from crane._engine import recorded_errors
from crane._integrations.mcp import McpRefusal
from crane._serialization.packing import pack, unpack

ROOT = Path(crane.__file__).parent
SOURCES = {path.relative_to(ROOT): path.read_text() for path in ROOT.rglob("*.py")}
LAYERS: Sequence[str] = """models _compat _support _serialization _mutations _errors _http _protocol _discovery _engine
    _model_proxy _integrations _patches _workflow _client _worker sync _scripted_model testing __init__""".split()
MOST_ATTRIBUTES = 27


def imported_layers(file: Path, source: str) -> Iterator[str]:
    """Imports for types and in functions count. So does `crane.X`, unless that is a model which is loaded lazily."""
    for node in ast.walk(ast.parse(source)):
        names: list[str] = []
        if isinstance(node, ast.ImportFrom):
            base = ["crane", *file.parts[: -node.level]] if node.level else []
            names = [".".join(filter(None, [*base, node.module, one.name])) for one in node.names]
        elif isinstance(node, ast.Import):
            names = [one.name for one in node.names]
        elif isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id == "crane":
            names = [] if hasattr(crane.models, node.attr) else [f"crane.{node.attr}"]
        for top in (name.split(".")[1] for name in names if name.startswith("crane.")):
            yield top if top in LAYERS else "__init__"


def upward(sources: dict[Path, str]) -> list[str]:
    return [
        f"{file} imports {layer}"
        for file, source in sources.items()
        for layer in imported_layers(file, source)
        if LAYERS.index(layer) > LAYERS.index(file.with_suffix("").parts[0])
    ]


def test_no_layer_imports_a_higher_one():
    assert {file.with_suffix("").parts[0] for file in SOURCES} == set(LAYERS)
    assert max(len(file.parts) for file in SOURCES) == 2
    assert upward(SOURCES) == []


@pytest.mark.parametrize(
    "source",
    [
        "if TYPE_CHECKING:\n    from .._worker.worker import Worker",
        "def late():\n    from .. import _engine",
        "import crane._client.client",
        "from crane import Worker",
        "crane.Client()",
    ],
)
def test_finds_an_upward_import(source: str):
    assert len(upward({Path("_http/new.py"): source})) == 1


def test_no_class_has_very_many_attributes():
    counts = {
        f"{file} {cls.name}": len(
            {
                node.attr
                for node in ast.walk(cls)
                if isinstance(node, ast.Attribute)
                and isinstance(node.ctx, ast.Store)
                and ast.unparse(node.value) == "self"
            }
        )
        for file, source in SOURCES.items()
        for cls in ast.parse(source).body
        if isinstance(cls, ast.ClassDef)
    }
    assert counts["_engine/call.py Call"] > 10
    assert {name: count for name, count in counts.items() if count > MOST_ATTRIBUTES} == {}


def test_records_and_pickles_keep_the_class_names_of_the_releases():
    file = crane.File({"$file": {"id": "a", "name": "b", "type": "text/plain", "bytes": 1}})
    stored = {"$class": "crane._files:File", "value": file.to_json()}
    assert (pack(file, ()), unpack(stored)) == (stored, file)
    assert pickle.loads(b"ccrane._workflows.waits\nApproval\n.") is crane.Approval
    error = recorded_errors.details(McpRefusal("no"))
    assert error["type"] == "crane._instrument.mcp.McpRefusal"
    assert type(recorded_errors.rebuilt(error, None)) is McpRefusal


def test_public_classes_are_importable_from_the_modules_of_the_releases():
    program = """
from crane._workflows.workflow import Hook, Workflow
from crane._worker import Worker
from crane._client import Client
from crane._sync_client import Client as Blocking
import crane
assert (Hook, Workflow, Worker) == (crane.Hook, crane.Workflow, crane.Worker)
assert (Client, Blocking) == (crane.Client, crane.sync.Client)
"""
    subprocess.run([sys.executable, "-c", program], check=True)
