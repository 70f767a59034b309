"""Where a worker's code version comes from."""

import asyncio
import functools
import importlib
import logging
import os
import re
import sys
import zipfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

import crane

pytestmark = pytest.mark.interpreter

FLOW = "def flow(text: str = '') -> str:\n    return text\n"
SCRIPT = {"shop.py": FLOW, "prices.py": "TEA = 5\n"}
PACKAGE = {"shop/__init__.py": "", "shop/flows/order.py": FLOW, "shop/steps/prices.py": "TEA = 5\n"}

Load = Callable[..., Any]
Serve = Callable[[crane.Worker], str | None]


@pytest.fixture(scope="module")
def node() -> Iterator[crane.testing.Server]:
    with crane.testing.server() as node:
        yield node


@pytest.fixture
def load(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Iterator[Load]:
    """Writes files to a new folder or archive, and imports the function `flow` from there."""

    def forget() -> None:
        for name in [name for name in sys.modules if name.partition(".")[0] == "shop"]:
            del sys.modules[name]

    def load(files: dict[str, str], module: str = "shop", is_bundle: bool = False) -> Any:
        root = tmp_path_factory.mktemp("code")
        if is_bundle:
            with zipfile.ZipFile(root := root / "shop.pyz", "w") as archive:
                for name, text in files.items():
                    archive.writestr(zipfile.ZipInfo(name), text)
        for name, text in () if is_bundle else files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_bytes(text.encode())
        forget()
        monkeypatch.setattr(sys, "path", [str(root), *sys.path])
        return importlib.import_module(module).flow

    yield load
    forget()


@pytest.fixture
def serve(node: crane.testing.Server, caplog: pytest.LogCaptureFixture) -> Serve:
    """Starts and stops a worker, and returns the version in its log."""

    def serve(worker: crane.Worker) -> str | None:
        caplog.clear()
        with caplog.at_level(logging.INFO, "crane"):
            asyncio.run(worker.serve(on_ready=worker.stop))
        (line,) = (line for line in caplog.messages if line.startswith("serving"))
        return line.partition(" with code version ")[2] or None

    return serve


def worker_of(function: Any, **settings: Any) -> crane.Worker:
    worker = crane.Worker(**settings)
    worker.workflow(function, name="flow")
    return worker


@pytest.mark.parametrize(
    ("files", "module", "unrelated"),
    [
        (SCRIPT, "shop", ["below/more.py", "notes.txt", ".#shop.py"]),
        (PACKAGE, "shop.flows.order", ["beside.py", "shop/node_modules/x.py", "shop/env/x.py", "shop/env/pyvenv.cfg"]),
    ],
    ids=["script", "package"],
)
def test_hashes_paths_and_contents_of_sources(
    load: Load, serve: Serve, files: dict[str, str], module: str, unrelated: list[str]
):
    def version(files: dict[str, str]) -> str | None:
        return serve(worker_of(load(files, module)))

    first, prices = version(files), list(files)[-1]
    assert re.fullmatch("[0-9a-f]{12}", first or "")
    assert version(files | dict.fromkeys(unrelated, "1") | {prices: "TEA = 5\r\n"}) == first
    assert serve(worker_of(functools.partial(load(files, module), text="tea"))) == first
    assert version(files | {prices: "TEA = 6\n"}) != first
    assert version({name.replace("prices", "costs"): text for name, text in files.items()}) != first


def test_hashes_only_script_in_huge_folder_and_only_archive_of_bundle(load: Load, serve: Serve):
    others = {f"other{number}.py": "" for number in range(1000)}
    assert serve(worker_of(load(SCRIPT | others))) == serve(worker_of(load({"shop.py": FLOW})))
    same, again, other = (serve(worker_of(load(SCRIPT | {"data": text}, is_bundle=True))) for text in "112")
    assert same and same == again != other


def test_reads_files_once_and_no_pipe(load: Load, serve: Serve):
    function = load(SCRIPT)
    folder, worker = Path(function.__code__.co_filename).parent, worker_of(function)
    os.mkfifo(folder / "pipe.py")
    first = serve(worker)
    (folder / "prices.py").write_text("TEA = 6\n")
    assert serve(worker) == first != serve(worker_of(function))


@pytest.mark.parametrize("module", [{}, {"__file__": "<stdin>"}, {"__file__": __file__}])
def test_has_no_version_without_source(load: Load, serve: Serve, module: dict[str, Any]):
    exec(FLOW, module)
    worker = worker_of(load(SCRIPT))
    worker.workflow(module["flow"], name="typed")
    assert serve(worker) is None


def test_prefers_argument_to_variable(load: Load, serve: Serve, monkeypatch: pytest.MonkeyPatch):
    function = load(SCRIPT)
    monkeypatch.setenv("CRANE_CODE_VERSION", "v1")
    monkeypatch.setenv("CRANE_NEW_RUNS", "0")
    assert serve(worker_of(function)) == "v1, taking no new runs"
    assert serve(worker_of(function, version="v2", new_runs=True)) == "v2"
    monkeypatch.setenv("CRANE_REPLAY_GROUP", "replay:one")
    assert serve(worker_of(function)) == "v1"


def test_refuses_bad_values(load: Load, serve: Serve, monkeypatch: pytest.MonkeyPatch):
    function = load(SCRIPT)
    for version in ("", "a b", "é", "x" * 129, 7):
        with pytest.raises(ValueError, match=r"invalid version .*; use a string of 1 to 128"):
            worker_of(function, version=version)
    with pytest.raises(ValueError, match="invalid new_runs 'no'"):
        worker_of(function, new_runs="no")
    for name in ("CRANE_CODE_VERSION", "CRANE_NEW_RUNS"):
        monkeypatch.setenv(name, "a b")
        with pytest.raises(ValueError, match=f"invalid {name} .a b."):
            serve(worker_of(function))
