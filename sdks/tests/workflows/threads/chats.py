"""A node that serves apps/threaded.py, and the threads of one test."""

import subprocess
import uuid
from collections.abc import Generator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

import pytest
from kit import Postgres, reserve_port

import crane
from workflows.sites import Case, Site, ask, until

HOOK_SECRET = "what the sender signs with"
MARKS = [pytest.mark.server_rule, pytest.mark.only_in("python")]
STORES = ["embedded", *(pytest.param(store, marks=pytest.mark.long) for store in ("replicated", "postgres"))]


@contextmanager
def opened(
    language: str, folder: Path, config: str = "", store: str = "embedded", token: str = ""
) -> Generator[Site, None, None]:
    """A node with a store of this kind, and the worker `chat`. `config` has dotted keys."""
    with ExitStack() as stack:
        lines: list[str] = []
        if store == "replicated":
            address = f"127.0.0.1:{stack.enter_context(reserve_port())}"
            lines += ['node.name = "a"', f'cluster = {{ listen = "{address}", seeds = ["{address}"] }}']
        elif store == "postgres":
            lines += [f'store.url = "{stack.enter_context(Postgres()).url}"', "store.allow_unsafe = true"]
        server = crane.testing.Server(folder / "node")
        server.url = f"http://127.0.0.1:{stack.enter_context(reserve_port())}"
        server.directory.mkdir()
        (server.directory / "crane.toml").write_text("\n".join([*lines, config]))
        allow_hook(server)
        stack.callback(server.kill)
        server.start()
        site = stack.enter_context(closing(Site(language, folder, server, token)))
        stack.callback(lambda: print(site.log()[-4000:]))
        site.spawn("chat", app="threaded")
        yield site
        assert '"message":"panic"' not in (server.directory / "log").read_text()


def allow_hook(server: crane.testing.Server) -> None:
    """Adds to a node's settings what the worker needs for its declarations."""
    (server.directory / "secret").write_text(HOOK_SECRET)
    with (server.directory / "crane.toml").open("a") as settings:
        settings.write('\n[secrets.HOOK]\nfile = "secret"\nhooks = ["chat_hooked"]\n')


def command(folder: Path, *words: str, input: str = "") -> str:
    """Runs the program, and returns what it has printed."""
    return subprocess.check_output([crane.testing.binary(), *words], cwd=folder, input=input, text=True)


def refusal(site: Site, method: str, path: str, body: object = None) -> tuple[int, str]:
    """The status of a request that fails, and its response as text."""
    status, response = ask(site.server.url, method, path, body, site.token)
    assert status >= 400, response
    return status, str(response)


def is_gone(case: Case) -> bool:
    return ask(case.site.server.url, "GET", case.path, token=case.site.token)[0] in (404, 410)


class Chat:
    """One thread, by default with a new key."""

    def __init__(self, site: Site, name: str = "chat", key: str = "", tenant: str = "") -> None:
        self.site, self.name, self.tenant = site, name, tenant
        self.key = key or uuid.uuid4().hex

    def path(self, rest: str = "", **query: object) -> str:
        tenant = {"tenant": self.tenant} if self.tenant else {}
        return f"/threads/{self.name}{rest}?{urlencode({'key': self.key, **tenant, **query})}"

    def request(self, text: str, *do: str | dict[str, Any], **more: Any) -> dict[str, Any]:
        labels = {"customer": self.tenant} if self.tenant else {}
        return {"workflow": self.name, "input": {"chat": self.key, "text": text, "do": do}, "labels": labels, **more}

    def send(self, text: str, *do: str | dict[str, Any], **more: Any) -> Case:
        """Sends a message. `more` has further members of the request, or other ones."""
        request = self.request(text, *do, **more)
        return Case(self.site, self.site.api("POST", "/runs", request), request["workflow"])

    def put(self, **input: Any) -> Case:
        """Sends a message to a workflow with other parameters."""
        return self.send("", input={"chat": self.key, **input})

    def say(self, text: str, *do: str | dict[str, Any]) -> list[str]:
        """Sends a message, and returns the texts that its turn has added to the state."""
        return self.send(text, *do).result()["added"]

    def hold(self, text: str, *do: str | dict[str, Any], **more: Any) -> Case:
        """Sends a message, and waits until its turn waits for the signal `go`. By default it does nothing else."""
        case = self.send(text, *(do if "go" in do else ("go", *do)), **more)
        case.expect("signal.1", "waiting")
        return case

    def get(self) -> Any:
        return self.site.api("GET", self.path())

    def state(self) -> Any:
        return self.get()["state"]

    def turns(self) -> list[Any]:
        return self.site.api("GET", self.path("/turns"))["turns"]

    def line(self) -> tuple[str | None, list[str], list[str]]:
        """The texts of the running message, of the waiting ones, and of the delayed ones."""
        thread = self.get()
        waiting, delayed = ([turn["input"]["text"] for turn in thread[part]] for part in ("waiting", "delayed"))
        return thread["running"] and thread["running"]["input"]["text"], waiting, delayed

    def stop(self, **body: object) -> list[str]:
        return self.site.api("POST", self.path("/stop"), body)["stopped"]

    def exists(self) -> bool:
        """Whether the list of threads has it."""
        threads = self.site.api("GET", f"/threads?name={self.name}&limit=100")["threads"]
        return any((one["key"], one["tenant"] or "") == (self.key, self.tenant) for one in threads)

    def busy(self) -> dict[str, Case]:
        """Leaves "a" completed, "b" running, "c" joined to it, "d" waiting, "e" cancelled, and "f" delayed."""
        cases = {"a": self.send("a"), "b": self.send("b", {"within": "1h", "limit": 1}, "go"), "c": self.send("c")}
        cases["b"].expect("signal.1", "waiting")
        cases |= {"d": self.send("d"), "e": self.send("e"), "f": self.send("f", delay="3d")}
        cases["e"].cancel()
        return cases

    def finish(self, cases: dict[str, Case]) -> None:
        """Lets a `busy` thread go on, and checks that no message was lost."""
        assert self.state() == ["a"]
        cases["b"].signal("go")
        assert cases["c"].result() == cases["b"].result()
        cases["f"].post("skip-timer")
        assert cases["f"].result()["added"] == ["e", "f"]
        assert self.state() == list("abcdef")
        assert [turn["input"]["text"] for turn in self.turns()] == list("abcdef")


def job_result(site: Site, job: Any) -> Any:
    """Waits for the result of an erasure."""
    path = f"/runs/{job['run_id']}"
    until(lambda: site.api("GET", path)["status"] in ("completed", "failed"))
    return site.api("GET", f"{path}/result")
