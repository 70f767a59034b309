"""Negative controls: for each kind of surface, changes that break programs are found, and additions are not."""

import copy
import json
import os
from pathlib import Path

import command_line
import openapi
import pytest
import settings
from surfaces import RELEASES, of_python, of_typescript, sample
from tree import Tree, breaks

PROGRAM = Path(os.environ["CRANE_BIN"])


def changed(text: str, *changes: tuple[str, str]) -> str:
    for old, new in changes:
        assert old in text
        text = text.replace(old, new)
    return text


def assert_breaks(old: Tree, new: Tree, *expected: str) -> None:
    assert sorted(breaks(old, new)) == sorted(expected)


def test_finds_breaks_of_the_api() -> None:
    old = openapi.document(PROGRAM)
    new = copy.deepcopy(old)
    paths, schemas = new["paths"], new["components"]["schemas"]
    paths["/added"] = copy.deepcopy(paths["/api/v1/runs"])
    schemas["PlanStep"]["properties"]["added"] = {"type": "string"}
    schemas["Run"].setdefault("required", []).append("added")
    schemas["Run"].setdefault("properties", {})["added"] = {"type": "string"}
    assert_breaks(openapi.surface(old), openapi.surface(new))

    del paths["/api/v1/runs"]["post"]
    paths["/api/v1/runs"]["get"]["parameters"].append({"in": "query", "name": "added", "required": True})
    del schemas["PlanStep"]["properties"]["timeout"]
    schemas["PlanStep"]["required"].append("tool")
    schemas["RunStatus"]["enum"].remove("failed")
    schemas["OpenWait"]["required"].remove("step")
    found = set(breaks(openapi.surface(old), openapi.surface(new)))
    assert found >= {
        "POST /api/v1/runs was removed",
        "GET /api/v1/runs > query added has become required",
        "request PlanStep > .timeout was removed",
        "request PlanStep > .tool has become required",
        "response RunStatus > =failed was removed",
        "response OpenWait > .step > (always) was removed",
    }


def test_finds_breaks_of_the_command_line() -> None:
    help_of = command_line.help_of(PROGRAM)
    texts = {name: help_of(name.split()) for name in ("config", "config check", "config show", "config token", "run")}

    def surface(*changes: tuple[str, str]) -> Tree:
        edited = dict(zip(texts, changed("\0".join(texts.values()), *changes).split("\0"), strict=True))
        config, run = (command_line.surface(lambda words: edited[" ".join(words)], (top,)) for top in ("config", "run"))
        return config | run

    old = surface()
    assert_breaks(old, surface(("Options:\n", "Options:\n      --added <X>  Added [env: CRANE_ADDED=]\n")))
    for change, expected in [
        (("\n  token ", "\n   "), "crane config token was removed"),
        (("      --detach\n", "      --background\n"), "crane run > --detach was removed"),
        (("  -v, --verbose", "      --verbose"), "crane run > --verbose > -v was removed"),
        (("--resume [<ID>]", "--resume <ID>"), "crane run > --resume > alone was removed"),
        (("- json:", "- yaml:"), "crane run > --output > =json was removed"),
        (("CRANE_CONFIG", "CRANE_FILE"), "crane run > --config > $CRANE_CONFIG was removed"),
        (("[OPTIONS] [PLAN]", "[OPTIONS] --key <KEY> [PLAN]"), "crane run > --key has become required"),
        (("[OPTIONS] [PLAN]", "<--key <KEY>|--detach>"), "crane run > (required) one of group 1 has become required"),
        (("[PLAN]", "<PLAN>"), "crane run > argument 1 has become required"),
    ]:
        assert expected in breaks(old, surface(change))


@pytest.mark.parametrize("release", RELEASES)
def test_finds_breaks_of_the_settings(release: str, tmp_path: Path) -> None:
    old = settings.shown(PROGRAM, sample(release))
    new = copy.deepcopy(old)
    new["api"]["added"] = new["api"].pop("listen")
    assert_breaks(settings.surface(old), settings.surface(new), "api > listen was removed")
    # To a program that requires one more setting, or knows one choice less, the sample looks like these.
    for change in [(', model = "m"', ""), ('role = "work"', 'role = "removed"')]:
        (tmp_path / "crane.toml").write_text(changed(sample(release).read_text(), change))
        with pytest.raises(ValueError, match="is refused"):
            settings.shown(PROGRAM, tmp_path / "crane.toml")


PYTHON = """
from typing import Literal, TypedDict
from pydantic import BaseModel
__all__ = ["Client", "Run", "call"]
class Options(TypedDict, total=False):
    pure: bool
class Run(BaseModel):
    status: Literal["failed", "running"]
    error: str | None = None
class Client:
    def __init__(self, server=None, token=None):
        self.url = server
    async def get(self, run, *, wait=None): ...
    def tool(self, **options: "Unpack[Options]"): ...
def call(): ...
"""


def test_finds_breaks_of_the_python_sdk(tmp_path: Path) -> None:
    def surface(name: str, *changes: tuple[str, str]) -> Tree:
        (tmp_path / name / "python/src").mkdir(parents=True)
        (tmp_path / name / "python/src/crane.py").write_text(changed(PYTHON, *changes))
        return of_python(tmp_path / name)

    new = surface(
        "new",
        (', "call"', ""),
        ("pure: bool", "added: bool"),
        ('"failed"', '"added"'),
        ("error: str | None = None", "error: str\n    added: int = 0"),
        ("token=None", "added=None, token=None"),
        ("self.url", "self.added"),
        ("async def get(self, run, *, wait=None)", "def get(self, run, *, wait, added=None)"),
    )
    assert_breaks(
        surface("old"),
        new,
        "crane.call was removed",
        "crane.Client > .tool > pure was removed",
        "crane.Run > .status > =failed was removed",
        "crane.Run > .error has become required",
        "crane.Client > .__init__ > token > #2 was removed",
        "crane.Client > .url was removed",
        "crane.Client > .get > async was removed",
        "crane.Client > .get > wait has become required",
    )


TYPESCRIPT = """
export class Client {
  constructor(options: { server?: string; token?: string } = {}) {}
  get(run: string, kind?: 'ask' | 'signal'): { seq: number } { return undefined as never }
  close(): void {}
}
export function call(): void {}
export class Flow {
  private constructor(pass: { id: string }) {}
  /** @internal */
  static of(pass: { id: string }): void {}
}
"""


def test_finds_breaks_of_the_typescript_sdk(tmp_path: Path) -> None:
    new = changed(
        TYPESCRIPT,
        ("server?: string; token?: string", "server: string; added?: string"),
        ("kind?: 'ask'", "kind: 'added'"),
        ("seq: number", "added: number"),
        ("close()", "added()"),
        ("function call", "function added"),
        ("pass: { id", "pass: { added"),
    )
    # As two entry points of one package, they need only one start of the compiler.
    (tmp_path / "typescript/src").mkdir(parents=True)
    (tmp_path / "typescript/package.json").write_text(json.dumps({"exports": {"./a": "old.js", "./b": "new.js"}}))
    (tmp_path / "typescript/src/old.ts").write_text(TYPESCRIPT)
    (tmp_path / "typescript/src/new.ts").write_text(new)
    both = of_typescript(tmp_path)
    assert_breaks(
        both["old"],
        both["new"],
        "Client > new > argument 1 > .server has become required",
        "Client > new > argument 1 > .token was removed",
        "type Client > .get > call > argument 2 has become required",
        'type Client > .get > call > argument 2 > ="ask" was removed',
        "type Client > .get > call > returns > .seq was removed",
        "type Client > .close was removed",
        "call was removed",
    )
