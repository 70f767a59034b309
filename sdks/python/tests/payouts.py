"""A node and a worker that pay through a bank whose behavior each test scripts."""

import asyncio
import inspect
import threading
import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from typing import Any

import kit
import pytest

import crane
from crane._workflow import look_ups

Handle = crane.sync.RunHandle[Any]
QUICKLY: Any = {"max_attempts": 3, "initial": "1ms"}


@dataclass
class Receipt:
    id: int


class Declined(crane.Permanent):
    pass


def raising(error: BaseException) -> Callable[[], Any]:
    def throw() -> Any:
        raise error

    return throw


LOST = raising(KeyError("receipt"))


class Bank:
    """`answers` are for the next payments, and `finds` is for all looks. It notes the reference of each."""

    def __init__(self) -> None:
        self.answers: list[Callable[[], Any]] = []
        self.finds: Callable[[], object] = lambda: None
        self.paid: list[str] = []
        self.approvers: list[str | None] = []
        self.looks: list[str] = []
        self.undone: list[str] = []
        self.gate = threading.Event()

    def pay(self, claim: int) -> Receipt:
        approval = crane.current().approval
        self.approvers.append(approval.by if approval else None)
        self.paid.append(crane.current().reference)
        return self.answers.pop(0)() if self.answers else Receipt(claim)

    def find(self) -> object:
        self.looks.append(crane.current().reference)
        return self.finds()

    def slowly(self) -> Receipt:
        self.gate.wait()
        return Receipt(99)


def _agent(request: kit.Request) -> kit.Reply:
    """Pays the cents in its prompt with its first tool, and repeats the result."""
    last = request.json["messages"][-1]
    if last["role"] == "tool":
        return kit.Reply(last["content"])
    arguments = {"claim": 7, "cents": int(last["content"])}
    return kit.Reply(calls=[kit.Call(request.json["tools"][0]["function"]["name"], arguments, "c")])


class Office:
    """Its workflows run the function that a test passes."""

    def __init__(self, stack: ExitStack) -> None:
        self.bank = Bank()
        self.programs: list[Callable[[], Any]] = []
        self.runs: list[Handle] = []
        self.worker = worker = crane.Worker(slots=1)

        def pay(claim: int, cents: int = 70_000) -> Receipt:
            return self.bank.pay(claim)

        def find(claim: int, cents: int) -> object:
            assert (claim, cents) == (7, 70_000)
            return self.bank.find()

        async def pay_async(claim: int) -> Receipt:
            return await asyncio.to_thread(pay, claim)

        async def find_async() -> object:
            return self.bank.find()

        @worker.tool
        def undo(claim: int) -> None:
            self.bank.undone.append(f"claim {claim}")

        @worker.workflow
        def blocking(program: int) -> Any:
            return self.programs[program]()

        @worker.workflow
        async def awaiting(program: int) -> Any:
            return await self.programs[program]()

        @worker.workflow(thread={"key": "${input.program}"})
        def chat(program: int, text: str) -> Any:
            return self.programs[program]()

        rule = crane.Approve(
            when="${input.cents > 50000}", text="Pay ${input.cents}?", groups=["finance"], timeout="3d"
        )
        breaker = {"failures_in_a_row": 0, "minimum_calls": 1000}
        self.payers: dict[str, Any] = {
            "step": crane.step(pay, reconcile=find),
            "tool": worker.tool(pay, name="wire", reconcile=find, breaker=breaker),
            "async": crane.step(pay_async, reconcile=find_async),
            "once": crane.step(pay, name="once", idempotent=False),
            "once_tool": worker.tool(pay, name="once_tool", idempotent=False, breaker=breaker),
            "keyed": crane.step(pay, name="keyed"),
            "guarded": worker.tool(pay, name="guarded", approve=rule, reconcile="ask"),
        }
        self.find, self.undo, self.blocking, self.awaiting, self.chat = find, undo, blocking, awaiting, chat
        config = stack.enter_context(kit.Model(_agent)).config() + '[tenants]\nlabel = "customer"\n'
        self.server = stack.enter_context(crane.testing.server(worker, config=config))
        self.client = stack.enter_context(self.server.client())

    def add(self, program: Callable[[], Any]) -> int:
        self.programs.append(program)
        return len(self.programs) - 1

    def start(self, program: Callable[[], Any], **options: Any) -> Handle:
        flow: Any = self.awaiting if inspect.iscoroutinefunction(program) else self.blocking
        self.runs.append(flow.options(**options).start(self.add(program)))
        return self.runs[-1]

    def payment(self, payer: str, *args: object, **options: Any) -> Callable[[], Any]:
        """A program that pays claim 7, and returns the id of the receipt."""
        pay = self.payers[payer].options(retry=QUICKLY, **options)
        return lambda: crane.sync.current().call(pay, 7, *args).id

    def pay(self, payer: str, *args: object, **options: Any) -> Handle:
        return self.start(self.payment(payer, *args, **options))

    def reserve(self) -> None:
        """A call with an undo."""

        def reserve(claim: int) -> None:
            pass

        crane.step(reserve, undo=self.undo)(1)

    def settled(self, run: Handle) -> list[str]:
        return [step.settled for step in run.get().execution_log if step.settled]

    def warnings(self, run: Handle) -> list[str]:
        return [one.kind for one in self.client.wait(run).warnings or ()]


@pytest.fixture(scope="module")
def shared_office() -> Iterator[Office]:
    with warnings.catch_warnings(), ExitStack() as stack:
        warnings.simplefilter("ignore", crane.ReplayWarning)
        # Otherwise the workers of other tests would announce look-ups.
        stack.callback(look_ups.of_steps.clear)
        yield Office(stack)
        warnings.simplefilter("ignore", crane.ReplayWarning)


@pytest.fixture
def office(shared_office: Office) -> Iterator[Office]:
    shared_office.bank = Bank()
    warnings.simplefilter("ignore", crane.ReplayWarning)
    yield shared_office
    shared_office.bank.gate.set()
    shared_office.server.stubs.close()
    while shared_office.runs:
        with suppress(crane.ApiError):
            shared_office.runs.pop().cancel()
