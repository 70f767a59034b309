"""Under gevent and eventlet, Crane works or refuses by name."""

from concurrent.futures import ThreadPoolExecutor
from textwrap import dedent

import pytest
from kit import PATIENCE

import crane
from hosts.project import Project

AT_ONCE = 8
GUNICORN = "gunicorn wsgi:app --worker-class gevent --bind 127.0.0.1:{port}"
PATCH = "from gevent import monkey; monkey.patch_all()"
EVENTLET = "import eventlet; eventlet.monkey_patch()"
IMPORT = "import crane; from app import app, order, ship"
ALL_AT_ONCE = f"""
from concurrent.futures import ThreadPoolExecutor
assert list(ThreadPoolExecutor({AT_ONCE}).map(order.run, range({AT_ONCE}))) == list(range(0, {2 * AT_ONCE}, 2))
"""


def write(project: Project, name: str, *parts: str) -> None:
    project.copy("greenlets")
    (project.folder / name).write_text("\n".join(map(dedent, parts)))


def exit_code(project: Project, *parts: str) -> int:
    write(project, "script.py", *parts)
    return project.start("python script.py").wait(PATIENCE)


def check_requests(project: Project) -> None:
    with ThreadPoolExecutor(AT_ONCE) as pool:
        results = list(pool.map(project.post, [f"/orders/{number}" for number in range(AT_ONCE)]))
    assert results == [2 * number for number in range(AT_ONCE)]
    assert sorted(project.effects()) == [f"reserved {number}" for number in range(AT_ONCE)]


def test_requests_of_gunicorn_wait_for_runs(project: Project):
    write(project, "wsgi.py", IMPORT, "crane.running()")
    master = project.serve(GUNICORN)
    check_requests(project)
    assert project.stop(master) == 0
    assert "Traceback" not in project.log()


@pytest.mark.long
@pytest.mark.parametrize("first", ["", PATCH], ids=["patched by the worker", "patched by the master"])
def test_preloaded_application_serves_after_the_fork(project: Project, first: str):
    write(project, "wsgi.py", first, IMPORT)
    write(project, "gunicorn.conf.py", "def post_worker_init(_):\n    import crane\n    crane.running()")
    master = project.serve(f"{GUNICORN} --preload")
    check_requests(project)
    assert project.stop(master) == 0


def test_a_step_closes_only_its_own_connection_of_django_after_a_late_patch(project: Project):
    steps = """
        import django.conf, django.db, gevent.event
        django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}})
        django.setup()
        import django.db.transaction
        began, opened, ended = (gevent.event.Event() for _ in range(3))
        connections = []

        @crane.step
        def visit(is_first: bool) -> None:
            if is_first:
                began.set()
                opened.wait()
            else:
                connections.append(django.db.connections["default"])
                connections[0].ensure_connection()
                opened.set()
                ended.wait()

        @crane.workflow
        def flow(is_first: bool) -> None:
            visit(is_first)

        crane.running()
        first = flow.start(True)
        began.wait()
        second = flow.start(False)
        first.result()
        assert connections[0].connection
        ended.set()
        second.result()
        assert not connections[0].connection
    """
    assert exit_code(project, "import crane; crane.workflow", PATCH, steps) == 0, project.log()


def test_fork_of_serving_process_is_refused(project: Project):
    # Not with gunicorn, whose master may never notice the end of a child if the application has patched it.
    fork = f"""
        import os, time
        crane.running()
        if not (child := os.fork()):
            time.sleep({PATIENCE})
            os._exit(0)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 3
        assert ship.run(1) == 1
    """
    assert exit_code(project, PATCH, IMPORT, fork) == 0
    assert "under gevent it would repeat" in project.log() and "post_worker_init" in project.log()


@pytest.mark.long
def test_worker_serves_requests_of_pywsgi_in_another_process(project: Project):
    write(project, "worker.py", PATCH, IMPORT, "crane.serve()")
    web = f"import gevent.pywsgi; gevent.pywsgi.WSGIServer(('127.0.0.1', {project.port}), app).serve_forever()"
    starts = "import app as module; module.wait_for_order = module.by_client"
    write(project, "web.py", PATCH, IMPORT, starts, web)
    with crane.testing.server() as server:
        worker = project.start("python worker.py", CRANE_SERVER=server.url)
        project.until(lambda: "serving" in project.log())
        project.serve("python web.py", CRANE_SERVER=server.url)
        check_requests(project)
        worker.terminate()
        assert worker.wait(PATIENCE) == 0


def test_patch_may_follow_the_import(project: Project):
    assert exit_code(project, IMPORT, PATCH, ALL_AT_ONCE) == 0


def test_patch_may_leave_out_time_and_with_a_server_subprocess(project: Project):
    # The application's own steps start programs, which would hang.
    nap = """
        import crane

        @crane.workflow
        def nap(ctx: crane.sync.Flow) -> int:
            ctx.sleep("10ms")
            return 1

        assert nap.run() == 1
    """
    write(project, "script.py", PATCH.replace("()", "(time=False, subprocess=False)"), nap)
    with crane.testing.server() as server:
        assert project.start("python script.py", CRANE_SERVER=server.url).wait(PATIENCE) == 0, project.log()


@pytest.mark.long
def test_eventlet_works_too(project: Project):
    # eventlet leaves the queue of a `ThreadPoolExecutor` alone, so the callers are its own threads.
    callers = f"assert sum(eventlet.GreenPool().imap(order.run, range({AT_ONCE}))) == {AT_ONCE * (AT_ONCE - 1)}"
    assert exit_code(project, EVENTLET, IMPORT, "crane.running()", callers) == 0


@pytest.mark.long
def test_loop_of_the_application_goes_on_beside_the_worker(project: Project):
    beside = """
        import asyncio, threading
        loop = asyncio.new_event_loop()
        threading.Thread(target=loop.run_forever, daemon=True).start()

        async def own_loop():
            return asyncio.get_running_loop()

        for number in range(2):
            assert asyncio.run_coroutine_threadsafe(own_loop(), loop).result() is loop
            assert ship.run(number) == number
    """
    assert exit_code(project, PATCH, IMPORT, beside) == 0


LATE_IN_RUN = f"""
@crane.workflow
async def importing() -> None:
    {PATCH}
importing.run()
"""
REFUSED = {
    "after running": ([IMPORT, "crane.running()", PATCH], "Crane already serves workflows or tools"),
    "in a run": ([IMPORT, LATE_IN_RUN], "Crane already serves workflows or tools"),
    "after a run": ([IMPORT, "ship.run(1)", PATCH, "ship.run(1)"], "an event loop that gevent has not patched"),
    "no threads": (
        [PATCH.replace("()", "(thread=False)"), IMPORT, "crane.running()"],
        "patched select but not threads",
    ),
    "as grequests": ([PATCH.replace("()", "(thread=False, select=False)"), IMPORT, "ship.run(1)"], "but not threads"),
    "no select": ([PATCH.replace("()", "(select=False)"), IMPORT, "ship.run(1)"], "threads but not select"),
    "no queue": ([PATCH.replace("()", "(queue=False)"), IMPORT, "ship.run(1)"], "threads but not queue"),
    "no subprocess": ([PATCH.replace("()", "(subprocess=False)"), IMPORT, "ship.run(1)"], "but not subprocess"),
    "no subprocess in a test": (
        [PATCH.replace("()", "(subprocess=False)"), IMPORT, "crane.testing.server().__enter__()"],
        "but not subprocess",
    ),
}


@pytest.mark.short_with(case=["after running", "no threads", "no queue", "no subprocess"])
@pytest.mark.parametrize("case", REFUSED)
def test_late_or_partial_patch_is_refused(project: Project, case: str):
    script, problem = REFUSED[case]
    assert exit_code(project, *script) == 1
    assert f"{problem}; call gevent.monkey.patch_all()" in project.log()
