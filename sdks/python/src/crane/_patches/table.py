"""Everything that the SDK changes in its process. sdks/generate writes the manual's page from it.

A function is replaced only where no official hook does the job. Those that come near do not:

    sys.addaudithook         sees connections and threads, but slows each `id()` of the process, and cannot be removed
    loop.set_task_factory    sees one loop, and a workflow without `async` may run its own
    warnings.showwarning     is not called for a warning that the application filters
    connection_created       comes from Django only after the database has accepted a connection
    execute_wrapper          of Django belongs to one connection of one thread, which may be open already
    set_trace_provider       of OpenAI Agents would drop the processors that the application has registered
    transports, adapters     of HTTP clients belong to one client, and frameworks make their own
"""

import asyncio
import enum
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from types import ModuleType

from .._engine import idle, pool_jobs, timers, tries
from .._engine.scope import current
from .._integrations import (
    aiohttp,
    databases,
    django,
    dspy,
    httpx,
    langgraph,
    mcp,
    openai_agents,
    requests,
    state_tools,
)
from .._model_proxy import unrecorded_io
from .._support import greenlets
from . import abandoned_tasks, isolation, monitoring, task_order, tasks
from .wrap import Hook

LOOP_CLASS = "type(loop)"
"""In place of a module: the class of a worker's loop, if that is not one of asyncio's."""


class When(enum.Flag):
    """The states of a process in which a row applies."""

    WORKER = enum.auto()
    WORKFLOWS = enum.auto()
    INSTRUMENTED = enum.auto()


@dataclass(frozen=True, eq=False)
class Patch:
    """Functions that are replaced in each of `modules`, as soon as the program has imported it."""

    modules: tuple[str, ...]
    when: When
    reason: str
    before: Mapping[str, Hook] = field(default_factory=dict[str, Hook])
    around: Mapping[str, Hook] = field(default_factory=dict[str, Hook])
    needs: tuple[str, ...] = ()
    """What else the hooks use of the module, apart from its public interface."""
    records: When | None = None
    """When replays depend on the patch. Runs then get a warning if it has been skipped."""
    applies: Callable[[], object] = current.get
    """Whether the hooks are for the calling code."""
    since: tuple[int, int] = (3, 0)
    """The first version of Python that has the functions."""

    @property
    def targets(self) -> tuple[str, ...]:
        """The full names of the functions."""
        return tuple(f"{module}.{path}" for module in self.modules for path in (*self.before, *self.around))


@dataclass(frozen=True, eq=False)
class Registration:
    """A use of the hooks that Python offers, or a setting of a worker's own loop."""

    targets: tuple[str, ...]
    when: When | str
    """A string is the manual's words for a hook that the code in question registers itself."""
    reason: str
    install: Callable[[asyncio.AbstractEventLoop], Callable[[], None] | None] | None = None
    """Gets the worker's loop, and returns what takes the registration back."""
    stays: bool = False
    replaces: bool = False
    """Whether it replaces a method of the loop, for lack of a hook."""
    records: When | None = None
    listeners: Mapping[str, Callable[[ModuleType], None]] = field(default_factory=dict[str, Hook])
    """By the name of a library, what registers with it once the program has imported it. It may be called again."""


def _is_in_workflow_or_undo() -> object:
    """An undo that is a transaction has a try, but no scope. So has a thread that a transaction has started."""
    return current.get() or tries.current_try.get()


_CONNECTS = "It warns if a library connects to a model provider with an async HTTP client of its own."
_ORDERS = "It gives `asyncio.as_completed` and the sets of `asyncio.wait` the same order in each replay."
_QUERIES = "It warns of queries outside of steps, and of writes beside a transaction."
_ROUTED = When.WORKFLOWS | When.INSTRUMENTED
_ROUTES = "It warns of requests outside of steps, and after `instrument()` sends those for models to the model proxy."

TABLE: tuple[Patch | Registration, ...] = (
    Patch(
        ("asyncio",),
        When.WORKFLOWS,
        "It records the order of a workflow's timers, and notes which workflow a task belongs to.",
        around={"BaseEventLoop.call_at": timers.call_at, "BaseEventLoop.create_task": tasks.create_task},
        records=When.WORKFLOWS,
    ),
    Patch(
        (LOOP_CLASS,),
        When.WORKFLOWS,
        "It records the order of a workflow's timers on a loop that is not asyncio's, such as uvloop.",
        around={"call_later": timers.call_later, "create_task": tasks.create_task},
        records=When.WORKFLOWS,
    ),
    Patch(
        ("asyncio.tasks",),
        When.WORKFLOWS,
        _ORDERS,
        around={"set": task_order.make_set},
        records=When.WORKFLOWS,
    ),
    Patch(
        ("asyncio.tasks",),
        When.WORKFLOWS,
        _ORDERS,
        around={"_AsCompletedIterator.__init__": task_order.init_as_completed},
        records=When.WORKFLOWS,
        since=(3, 13),
    ),
    Patch(
        ("warnings",),
        When.WORKFLOWS,
        "It notices a step that is called without `await`.",
        around={"_warn_unawaited_coroutine": tasks.warn_unawaited},
    ),
    Patch(
        ("threading",),
        When.WORKFLOWS,
        "It notes which workflow or transaction starts a thread, so that a mistake in that thread is shown at its run.",
        before={"Thread.start": pool_jobs.note_starter},
        applies=_is_in_workflow_or_undo,
    ),
    Patch(
        ("concurrent.futures.thread",),
        When.WORKFLOWS,
        "It notes which transaction gives a job to a thread pool, so that the job's requests are not repeated.",
        # `ThreadPoolExecutor.submit` has another hook, and a function can have only one.
        before={"_WorkItem.__init__": tries.carry},
        needs=("_WorkItem.run",),
        applies=tries.current_try.get,
    ),
    Patch(
        ("http.client",),
        When.WORKFLOWS,
        "It warns of requests outside of steps, such as those of urllib.",
        before={"HTTPConnection.putrequest": unrecorded_io.on_putrequest},
    ),
    Patch(
        ("socket",),
        When.WORKFLOWS,
        "It warns if a library connects to a model provider with an HTTP client of its own.",
        before={"create_connection": unrecorded_io.on_connection},
    ),
    Patch(
        ("asyncio",),
        When.WORKFLOWS,
        _CONNECTS,
        before={
            "BaseEventLoop.create_connection": unrecorded_io.on_async_connection,
            "BaseEventLoop.getaddrinfo": unrecorded_io.on_lookup,
        },
    ),
    Patch(
        (LOOP_CLASS,),
        When.WORKFLOWS,
        _CONNECTS,
        before={"create_connection": unrecorded_io.on_async_connection, "getaddrinfo": unrecorded_io.on_lookup},
    ),
    Patch(
        ("langgraph.store.memory",),
        When.WORKFLOWS,
        "It warns if a step writes to a store that a replay makes anew.",
        before={"InMemoryStore.__init__": langgraph.note_maker, "InMemoryStore._apply_put_ops": langgraph.check_put},
    ),
    Patch(
        ("langgraph.checkpoint.memory",),
        When.WORKFLOWS,
        "It notes which checkpointers a workflow has made itself.",
        before={"MemorySaver.__init__": langgraph.note_maker},
    ),
    Patch(
        ("langgraph.pregel",),
        When.WORKFLOWS,
        "It warns of a checkpointer that outlives its workflow.",
        before=dict.fromkeys(("Pregel.stream", "Pregel.astream"), langgraph.check_checkpointer),
    ),
    Patch(
        ("langchain_core.tools.base",),
        When.INSTRUMENTED,
        "It finds the tools of packages that work on a graph's state, and so need no step.",
        around={"BaseTool.run": state_tools.run, "BaseTool.arun": state_tools.run_async},
    ),
    Patch(
        ("langgraph.pregel._algo",),
        When.INSTRUMENTED,
        "It notes that such a tool reads the state.",
        before={"local_read": state_tools.note_read},
    ),
    Patch(
        ("django.db.backends.base.base",),
        When.WORKER,
        "It closes the database connections of steps and tools, and limits how many are opened at once.",
        before={"BaseDatabaseWrapper.connect": django.on_connect},
        applies=django.is_in_task,
    ),
    Patch(
        ("django.db.backends.utils",),
        When.WORKFLOWS,
        _QUERIES,
        before=dict.fromkeys(("CursorWrapper.execute", "CursorWrapper.executemany"), databases.on_django),
        applies=_is_in_workflow_or_undo,
    ),
    Patch(
        ("psycopg",),
        When.WORKFLOWS,
        _QUERIES,
        before={
            # Every way to send a query begins with it, also that of a named cursor.
            **dict.fromkeys(("Cursor._start_query", "AsyncCursor._start_query"), databases.on_psycopg),
            **dict.fromkeys(("Cursor.copy", "AsyncCursor.copy"), databases.on_psycopg_copy),
        },
        applies=_is_in_workflow_or_undo,
    ),
    Patch(
        ("asyncpg",),
        When.WORKFLOWS,
        "It warns of writes beside a transaction.",
        before={
            f"Connection.{name}": databases.on_asyncpg
            for name in ("execute", "executemany", "fetch", "fetchrow", "fetchval")
        },
        applies=tries.current_try.get,
    ),
    Patch(
        ("httpx", "httpx2"),
        _ROUTED,
        _ROUTES,
        around=dict.fromkeys(("Client._transport_for_url", "AsyncClient._transport_for_url"), httpx.transport_for_url),
        records=When.INSTRUMENTED,
    ),
    Patch(
        ("aiohttp",),
        _ROUTED,
        _ROUTES,
        around={"ClientSession._request": aiohttp.request},
        needs=("ClientSession._build_url", "ClientSession._prepare_headers", "StreamReader._wait"),
        records=When.INSTRUMENTED,
    ),
    Patch(
        ("requests",),
        _ROUTED,
        _ROUTES,
        around={"Session.get_adapter": requests.get_adapter},
        records=When.INSTRUMENTED,
    ),
    Patch(
        ("dspy._vendor.lm15.transports._sync",),
        _ROUTED,
        _ROUTES,
        around={"StdlibTransport.stream": dspy.stream},
        needs=("TransportResponse",),
        records=When.INSTRUMENTED,
    ),
    Patch(
        ("dspy._vendor.lm15.transports._async",),
        _ROUTED,
        _ROUTES,
        around={"StdlibAsyncTransport._do_stream": dspy.stream_async},
        needs=("AsyncTransportResponse",),
        records=When.INSTRUMENTED,
    ),
    Patch(
        ("dspy.clients.cache",),
        When.INSTRUMENTED,
        "It keeps DSPy's cache from answering in a replay what the record has.",
        around={"Cache.get": dspy.get_unless_recorded, "Cache.put": dspy.put_with_attempt},
        records=When.INSTRUMENTED,
    ),
    Patch(
        ("concurrent.futures.thread",),
        When.INSTRUMENTED,
        "It keeps the jobs that a workflow gives to a thread pool inside that workflow.",
        around={"ThreadPoolExecutor.submit": pool_jobs.submit},
        records=When.INSTRUMENTED,
    ),
    Patch(
        ("mcp.client.session",),
        When.INSTRUMENTED,
        "It makes each call of an MCP tool a step. A replay worker refuses such calls outside of workflows.",
        around={"ClientSession.call_tool": mcp.call_tool},
        records=When.INSTRUMENTED,
        applies=mcp.applies,
    ),
    Patch(
        ("agents.tracing.provider",),
        When.INSTRUMENTED,
        "It gives a run one trace in OpenAI Agents, however often it is replayed.",
        around=openai_agents.HOOKS,
    ),
    Registration(
        ("loop.call_soon",),
        When.WORKFLOWS,
        "It is replaced on the worker's loop alone, to tell when a workflow is idle.",
        idle.install,
        replaces=True,
        records=When.WORKFLOWS,
    ),
    Registration(
        ("loop.set_task_factory",),
        When.WORKER,
        "It keeps `sys.exit()` in a task of a tool or a workflow from ending the loop. It calls an earlier factory.",
        isolation.install,
    ),
    Registration(
        ("loop.set_exception_handler", "threading.excepthook", "sys.unraisablehook", "gc.callbacks"),
        When.WORKFLOWS,
        "They keep the tasks and threads of a suspended workflow from being reported as errors, and pass all else on.",
        abandoned_tasks.install,
        stays=True,
    ),
    Registration(
        ("sys.monitoring",),
        When.WORKFLOWS,
        "From Python 3.12 on, it warns if a workflow reads the clock, random values or sqlite3 outside of steps, or "
        "writes with sqlite3 beside a transaction. It takes the tool id 4 or 3, which debuggers and coverage leave "
        "free. Only those calls become slower.",
        monitoring.install,
    ),
    Registration(
        ("sqlalchemy.event.listen",),
        When.WORKFLOWS,
        _QUERIES,
        stays=True,
        listeners={"sqlalchemy": databases.listen_to_sqlalchemy},
    ),
    Registration(
        ("gevent.events.subscribers",),
        When.WORKER,
        "It refuses a `patch_all()` that comes while a worker serves, which would make that worker hang.",
        stays=True,
        listeners={"gevent.events": greenlets.listen_to_gevent},
    ),
    Registration(
        ("greenlet.settrace",),
        "from the first worker on, if gevent or eventlet has patched threads",
        "It gives each greenlet a running event loop of its own, as a thread has. It calls an earlier hook.",
        stays=True,
    ),
    Registration(
        ("sys.meta_path",),
        "from the first worker or `instrument()` on",
        "It patches a library when the program imports it. The SDK imports none of them.",
        stays=True,
    ),
    Registration(
        ("atexit.register", "threading._register_atexit", "os.register_at_fork"),
        "always",
        "They stop workers and the embedded node at the exit, and clear a forked child of the worker and its signals.",
        stays=True,
    ),
    Registration(
        ("loop.add_signal_handler", "logging.basicConfig"),
        "in `crane.serve()` and `worker.run()`",
        "SIGTERM and Ctrl-C stop the worker. Logging is set up unless the program has done that.",
    ),
    Registration(
        ("Logger.addHandler",),
        "while `run()` of a workflow waits",
        "It shows the messages of the logger `crane`, unless the program has set up logging.",
    ),
    Registration(
        ("Logger.addFilter",),
        "from the first `model_url()` or `model_env()` on",
        "It hides the token in that address from the logs of httpx, urllib3, openai and anthropic.",
        stays=True,
    ),
    Registration(
        ("Logger.addFilter",),
        "always",
        "It escapes control characters, and hides that token, in `crane`, `crane.tool` and `crane.workflow`.",
        stays=True,
    ),
    Registration(
        ("sys.excepthook",),
        "in the children of `worker.run(processes=N)`",
        "It tells the parent why a child has failed.",
    ),
)
