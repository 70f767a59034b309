"""All that Crane is meant to add to the language, one rule a method. Whatever else differs from plain code is a fault.

`Rules` stands in for the node in a plain run. It hears which calls the interpreter makes and cancels, and ends them.
Where Crane may do either of two things, a rule raises `Undecided`, and the program is not used.
"""

from collections.abc import Callable
from typing import Any

from workflows.oracle.programs import Node, walk
from workflows.oracle.state import Call, Clock, Function, Run, Signal, Undecided
from workflows.oracle.traces import ROOT, Action, Note, Outcome

Message = dict[str, Any]


class Rules:
    """The state of a plain run. `ask` gives the interpreter a command, and returns its report once it is idle."""

    def __init__(self, ask: Callable[[Message], Message], language: str) -> None:
        self.clock = Clock()
        self.functions: dict[str, Function] = {}
        self.calls: dict[str, Call] = {}
        self.notes: list[Note] = []
        self._ask = ask
        self._language = language
        self._local_timers: dict[str, Function] = {}
        self._started: dict[str, Function] = {}
        self._turn = self._signals = 0

    # What the world does.

    def start(self, program: Node) -> None:
        self._enter(ROOT, program, Run(ROOT), None)

    def act(self, action: Action) -> None:
        """Carries out an action of the clock."""
        if action.do == "fire":
            self._tell(function := self._local_timers[action.place], do="fire", place=action.place)
            function.has_ended_by_timer = function.outcome is not None
        elif action.do == "skip":
            call = self.calls[action.place]
            self._end(call, {"value": None if call.op == "sleep" else "nothing"})
        elif action.do == "expire":
            self._time_out(self.calls[action.place])
        else:
            self._finish_body(self.calls[action.place])

    def send(self, run: Run, name: str) -> Signal:
        self._signals += 1
        run.signals.append(signal := Signal(self._signals, name))
        return signal

    def cancel_run(self) -> None:
        """A cancel stops the run and its children, but no started run. Their bodies are told, and may go on."""
        root = self.functions[ROOT]
        for function in self.functions.values():
            if not function.is_closed and root in callers(function):
                self._skipped_clean_up_warns(function)
                function.run.is_cancelled = True
                # Its call may end before those bodies do, and its timeout then never runs out.
                self.clock.clear(function.place)
        self._stop(root, "a cancelled run")

    def kill_worker(self) -> None:
        """A lost worker drops nothing. An awaited body begins again, or has an unknown outcome if it is a payment."""
        bodies = [call for function in self.functions.values() for call in function.open_calls("step")]
        payments = [call for call in bodies if call.is_awaited and call.node["pays"]]
        returned = {call.function for call in bodies if call.function.outcome and not call.function.stopped}
        if len(payments) + len(returned) > 1:
            raise Undecided("the kill ends several calls at once")
        self._local_timer_starts_anew(returned)
        self._replay_may_repeat_started_step(bodies)
        for call in [call for call in self.calls.values() if call.is_overdue]:
            call.fate = "unanswered"
            self.clock.clear(call.place)
        for call in bodies:
            if call.is_awaited and not call.node["pays"]:
                call.is_new = call.is_unsure = True
                self._begin(call)
            else:
                call.fate = "unanswered"
                call.function.run.has_unknown_outcome |= call.node["pays"]
        for call in sorted(bodies, key=lambda call: call.is_awaited):
            if call.fate:
                self._end(call, {"error": "unknown outcome"})

    def settle(self) -> None:
        """Lets all happen that needs no further action."""
        while any(self._hand_over(one) or self._close(one) for one in list(self.functions.values())):
            pass

    # Calls.

    def _calls_begin_when_function_blocks(self, function: Function) -> None:
        """So a call that is cancelled before that never begins."""
        for call in [call for call in function.calls if call.stage == "made"]:
            self._begin(call)

    def _drop(self, call: Call) -> None:
        """Under a dropped call, waits end and nothing begins."""
        call.is_dropped = True
        self._leave(call)
        self._interrupt(call)
        if call.callee:
            self._stop(call.callee, "a dropped child" if call.node["child"] else "a dropped inner workflow")

    def _abort(self, call: Call) -> None:
        """TypeScript's option `signal` drops a wait, an interruptible call, or one that has not begun. Others go on."""
        if call.node.get("interruptible"):
            self._drop(call)
        else:
            self._let_go_on(call)

    def _interrupt(self, call: Call) -> None:
        """An interruptible step ends when it is dropped or its function is stopped. Its body is told, and may go on.

        The same happens to any step under a call whose timeout runs out.
        """
        if call.op == "step" and call.stage == "open" and (call.node["interruptible"] or call.function.is_cut_off):
            call.stage, call.is_interrupted = "ended", True
            self.notes.append(Note("interrupt", call.function.place, call.place))

    def _time_out(self, call: Call) -> None:
        """At its `timeout`, a call of a workflow fails at once. All under it is stopped, and even a payment is told."""
        assert call.callee
        if any(function.is_cut_off for function in self.functions.values()):
            raise Undecided("the node's clock can jump only once in a trial")
        under = [one for one in self.functions.values() if not one.is_closed and call.callee in callers(one)]
        for function in under:
            self._skipped_clean_up_warns(function)
            function.is_cut_off = True
        self._stop(call.callee, "a child that has timed out" if call.node["child"] else "a call that has timed out")
        for function in under:
            for step in function.open_calls("step"):
                self._interrupt(step)
            self._stopped_function_returns_signals(function)
            for inner in function.open_calls("workflow"):
                self._end(inner, {})
        self._end(call, {"error": "out of time"})

    def may_be_told(self, call: Call) -> bool:
        """No other body is ever told to stop."""
        return call.is_interrupted or call.function.run.is_cancelled

    def _let_go_on(self, call: Call) -> None:
        """Leaves a call without stopping what is under it."""
        may_have_begun = call.is_unsure or (call.is_new and call.stage == "open")
        if call.is_awaited and call.op == "workflow" and may_have_begun:
            raise Undecided("a workflow is given up while it begins")
        self._leave(call)

    def _leave(self, call: Call) -> None:
        """When nothing awaits a call any more, a wait ends. Steps and workflows that have begun run to their end."""
        if call.is_awaited and call.op == "step" and call.is_unsure:
            raise Undecided("a step is given up while it begins")
        call.is_awaited = False
        if not call.function.stopped:
            self._unread_signal_goes_back(call)
        if call.stage == "made" or call.op not in ("step", "workflow"):
            self._end(call, {})

    def _unknown_outcome_holds_payments(self, call: Call) -> None:
        """What a person then decides is not a part of these programs."""
        if call.node["pays"] and call.function.run.has_unknown_outcome:
            raise Undecided("a payment is held behind an unknown outcome")

    def _replay_may_repeat_started_step(self, lost: list[Call]) -> None:
        """A replay of `ctx.start` may send a step again before its function gets to its end without it."""
        if any(call.function.node["blocks"] and call.function.outcome and not call.is_dropped for call in lost):
            raise Undecided("a step that its function has left may begin again")

    def _local_timer_starts_anew(self, lost: set[Function]) -> None:
        """A lost worker takes a timer of the language with it, unless the function has gone on after the timer."""
        if any(function.has_ended_by_timer for function in lost):
            raise Undecided("a timer that has fired may start anew")

    def _task_group_cancels_in_any_order(self, function: Function, messages: list[Message]) -> None:
        """asyncio keeps a group's tasks in a set, so the language fixes no order for the calls of their clean-ups."""
        if any(message.get("content") == {"error": "cancelled"} for message in messages):
            made = {message["node"]["id"] for message in messages if message["kind"] == "call"}
            for group in (node for node in walk(function.node) if node["op"] == "TaskGroup"):
                branches = [{inner["id"] for node in branch for inner in walk(node)} for branch in group["branches"]]
                if sum(bool(ids & made) for ids in branches) > 1:
                    raise Undecided("several tasks of a group clean up at once")

    # Signals.

    def _oldest_signal_comes_first(self, function: Function) -> tuple[Signal, Call] | None:
        """A blocked function gets one signal: the oldest that an open wait accepts. The oldest such wait takes it."""
        waits = [call for call in self.calls.values() if call.stage == "open" and call.op == "signal"]
        for signal in function.run.signals:
            for call in waits:
                if call.function.run is function.run and call.node["name"] == signal.name:
                    return (signal, call) if call.function is function else None
        return None

    def _unread_signal_goes_back(self, call: Call) -> None:
        """A signal that the function has not read is not consumed."""
        if signal := call.unread:
            run, call.unread = call.function.run, None
            others = [one for one in self.functions.values() if one.run is run and one is not call.function]
            rivals = [wait for one in others for wait in one.open_calls("signal") if wait.node["name"] == signal.name]
            if rivals:
                raise Undecided("a signal goes back while another function goes on")
            run.signals = sorted([*run.signals, signal])

    def _stopped_function_returns_signals(self, function: Function) -> bool:
        """Its unread signals go back when it ends, which is when its own steps have. Returns whether there were any."""
        unread = [call for call in function.calls if call.unread]
        if not function.stopped or function.open_calls("step"):
            return False
        for call in unread:
            self._unread_signal_goes_back(call)
        return bool(unread)

    # Functions.

    def _end_of_code_leaves_calls(self, function: Function) -> None:
        """Its waits end and it begins no call. The workflows that it has called go on as long as its own steps do."""
        leave = self._let_go_on if function.open_calls("step") else self._leave
        for call in function.calls:
            leave(call)

    def _end_stops_callees(self, function: Function) -> None:
        """A result or an error reaches the node when the function's own steps have ended. No call starts after that."""
        function.has_reported = True
        for call in function.open_calls("workflow"):
            assert call.callee
            self._stop(call.callee, "a workflow whose caller has ended")

    def _stop(self, function: Function, what: str) -> None:
        """Ends the waits of a function and of all under it. None of their code gets an answer any more."""
        if function.stopped or function.is_undoing or function.is_closed:
            return
        function.stopped = what
        function.stopped_waits = [call.wait for call in function.open_calls("sleep", "signal")]
        self._forget_timers(function, [])
        for call in function.calls:
            if call.callee:
                self._stop(call.callee, what)
            self._leave(call)
            self._interrupt(call)

    def _close(self, function: Function) -> bool:
        """A workflow ends after all its calls, also those that nothing awaits. Only then does its caller go on."""
        if function.is_closed or function.is_running:
            return False
        if not (function.is_closing or function.open_calls("step")):
            self._end_stops_callees(function)
            return True
        if self._stopped_function_returns_signals(function):
            return True
        if function.open_calls() or self._run_waits_for_children(function) or self._undo_waits_for_body(function):
            return False
        function.is_closed = True
        if function.caller and function.caller.stage == "open":
            self._end(function.caller, function.outcome or {})
        return True

    def _run_waits_for_children(self, function: Function) -> bool:
        """A child may outlive a call that has timed out, but not the run that has made the call."""
        children = [one for one in self.functions.values() if one.caller and one.node["child"] and not one.is_closed]
        return function.place == function.run.place and any(callers(one)[1].run is function.run for one in children)

    def _skipped_clean_up_warns(self, function: Function) -> None:
        """In Python, a call that a cancel or a timeout skips in `finally` or `except CancelledError` is warned of."""
        if self._language == "python" and function.is_running:
            made = self._ask({"do": "cancel", "function": function.place})["messages"]
            if any(one.get("cleans_up") and one["node"]["op"] in ("step", "workflow") for one in made):
                function.run.warnings.add("skipped_clean_up")

    def needless_warnings(self, run: Run) -> set[str]:
        """A run in which no function was stopped has skipped nothing."""
        is_whole = not any(function.stopped for function in self.functions.values() if function.run is run)
        return {"skipped_clean_up"} if is_whole else set()

    # Undos.

    def undos(self, run: Run) -> tuple[set[str], set[str]]:
        """The steps that must be undone, and those that may be, each when its body has ended.

        A run undoes its steps and those of its inner workflows if it fails, is cancelled, or is a dropped child. A
        clean-up is an undo that also runs when the run completes. A step that has failed is left out, unless a cancel
        or an interruption came first, so that the node may not have got its error.
        """
        if not (top := self.functions[run.place]).is_closing:
            return set(), set()
        options = ("undo", "clean_up") if top.stopped or top.has_failed else ("clean_up",)
        ended = [call for call in self.calls.values() if call.function.run is run and (call.fate or call.is_overdue)]
        steps = [call for call in ended if any(call.node[option] for option in options)]
        due = {call.place for call in steps if call.fate != "failed"}
        unheard = [call for call in steps if call.is_interrupted or (run.is_cancelled and call.function.stopped)]
        return due, due | {call.place for call in unheard}

    def _undo_waits_for_body(self, function: Function) -> bool:
        """A run ends after its undos, and an undo begins after its step's body. Other bodies may outlive the run."""
        if function.place == function.run.place:
            due, _ = self.undos(function.run)
            function.is_undoing = any(self.calls[place].is_overdue for place in due)
        return function.is_undoing

    # The exchange with the interpreter.

    def _tell(self, function: Function, **command: object) -> None:
        """Gives a function something to do, and takes what it does until it blocks or ends."""
        self._turn += 1
        report = self._ask(command)
        for message in report["messages"]:
            self._take(function, message)
        self._task_group_cancels_in_any_order(function, report["messages"])
        self._forget_timers(function, report["timers"] if function.is_running else [])
        if function.is_running:
            self._calls_begin_when_function_blocks(function)
        else:
            self._end_of_code_leaves_calls(function)

    def _take(self, function: Function, message: Message) -> None:
        place = message["place"]
        match message["kind"]:
            case "call":
                # `ctx.start` sends a call at once, so it may begin although its function never blocks.
                call = Call(place, message["node"], function, self._turn, is_unsure=function.node["blocks"])
                function.calls.append(self.calls.setdefault(place, call))
            case "drop":
                self._drop(self.calls[place])
            case "abort":
                self._abort(self.calls[place])
            case "timer":
                self._local_timers[place] = function
                self.clock.set(message["ticks"], Action("fire", place))
            case "end":
                function.outcome = message["content"]
            case "outcome":
                self.notes.append(Note.of(message))
                if place in self.calls and "value" in message["content"]:
                    self.calls[place].unread = None
            case kind:
                assert kind == "order", message

    def _forget_timers(self, function: Function, pending: list[str]) -> None:
        for place, owner in self._local_timers.items():
            if owner is function and place not in pending:
                self.clock.clear(place)

    def _enter(self, place: str, node: Node, run: Run, caller: Call | None) -> Function:
        function = self.functions[place] = Function(place, node, run, caller)
        self._tell(function, do="enter", place=place, node=node)
        return function

    def _begin(self, call: Call) -> None:
        call.stage, node, run = "open", call.node, call.function.run
        if call.op == "step":
            self._unknown_outcome_holds_payments(call)
            self.notes.append(Note("begin", call.function.place, call.place))
            self.clock.set(node["ticks"], Action("finish", call.place))
        elif call.op == "workflow":
            if node["timeout"]:
                self.clock.set(node["timeout"], Action("expire", call.place))
            call.callee = self._enter(call.place, node, Run(call.place) if node["child"] else run, call)
        elif call.op == "start":
            self._started[node["name"]] = self._enter(call.place, node, Run(call.place), None)
        elif ticks := node.get("ticks") or node.get("timeout"):
            self.clock.set(ticks, Action("skip", call.place, run.place))

    def _finish_body(self, call: Call) -> None:
        call.fate = "failed" if call.node["fails"] else "completed"
        if call.fate == "completed" and not (call.function.stopped or call.is_interrupted):
            call.function.run.completed.append(call)
        self.notes.append(Note("finish", call.function.place, call.place))
        self._end(call, {"error": "declined"} if call.node["fails"] else {"value": call.place})

    def _end(self, call: Call, outcome: Outcome) -> None:
        call.stage = "ended"
        self.clock.clear(call.place)
        if call.is_awaited:
            self._tell(call.function, do="end", place=call.place, outcome=outcome)

    def _hand_over(self, function: Function) -> bool:
        """Ends a call that has nothing to wait for: with a signal, with the result of a run, or a start."""
        ready: list[tuple[Call, Outcome]] = [(call, {"value": None}) for call in function.open_calls("start")]
        for call in function.open_calls("result"):
            if (started := self._started[call.node["name"]]).is_closed:
                ready.append((call, started.outcome or {}))
        if found := self._oldest_signal_comes_first(function):
            signal, call = found
            function.run.signals.remove(signal)
            call.unread = signal
            ready.append((call, {"value": signal.data}))
        if len(ready) > 1:
            raise Undecided("several calls can end at once")
        for call, outcome in ready:
            # The SDK may have had this end already, and then hands it over before it sends later calls.
            for later in function.calls:
                later.is_unsure |= later.is_new and later.turn > call.turn
            self._end(call, outcome)
        return bool(ready)


def callers(function: Function) -> list[Function]:
    """A function, and all that it is called under."""
    return [function, *(callers(function.caller.function) if function.caller else [])]
