"""The runner turns red for every way in which a check can fail to happen."""

import contextlib
import io
import os
import select
import tempfile
import unittest
from pathlib import Path

import quick
import report
import table
from execution import Result, execute
from table import Step

CRATES = {"actors/": "crane-actors", "crates/core/": "crane-core"}


def step(name, run="true", **fields):
    return Step(name, "short", 0, run, **fields)


def events(*steps):
    with tempfile.TemporaryDirectory() as logs:
        return list(execute(list(steps), Path(logs)))


def faults(*steps):
    return {event.step.name: event.fault for event in events(*steps) if isinstance(event, Result)}


def passes(*steps):
    with tempfile.TemporaryDirectory() as logs, contextlib.redirect_stdout(io.StringIO()):
        return report.run(list(steps), Path(logs))


class Execution(unittest.TestCase):
    def test_one_failure_fails_the_run(self):
        assert passes(step("a"), step("b"))
        assert not passes(step("a"), step("b", "false | true"))

    def test_a_failure_stops_only_the_steps_that_need_it(self):
        found = faults(step("a", "exit 3"), step("b", needs=["a"]), step("c", needs=["b"]), step("d"))
        assert found == {
            "a": "failed with 3",
            "b": "did not run, since it needs a",
            "c": "did not run, since it needs b",
            "d": "",
        }

    def test_the_report_ends_with_every_failed_test(self):
        lines = ["test a::b ... FAILED", "FAILED test_c.py::test_d - assert 1 == 2", "   FAIL [ 0.1s] e::f"]
        steps = [step(name, f"echo '{line}'; seq 100; false") for name, line in zip("abc", lines, strict=True)]
        with tempfile.TemporaryDirectory() as logs, contextlib.redirect_stdout(io.StringIO()) as output:
            report.run(steps, Path(logs))
        assert f"== a: {lines[0]}\n== b: {lines[1]}\n== c: {lines[2].strip()}\n" in output.getvalue()

    def test_a_step_that_can_never_start_fails(self):
        assert faults(step("a", cores=3)) == {"a": "could not start"}

    def test_a_skipped_test_fails_its_step(self):
        for line in (
            "412 passed, 1 skipped, 3 deselected in 201.33s (0:03:21)",
            "===== 2 skipped in 0.01s =====",
            "1 passed, 1 xfailed in 0.05s",
            "\N{INFORMATION SOURCE} skipped 1",
            "OK (skipped=2)",
            "skipped: PostgreSQL is missing",
        ):
            assert faults(step("a", f"echo '{line}'"))["a"].startswith("skipped a test"), line
        for line in (
            "412 passed, 3 deselected in 201.33s",
            "\N{INFORMATION SOURCE} skipped 0",
            "test a_step_is_skipped ... ok",
            "     Summary [   1.000s] 3 tests run: 3 passed, 3000 skipped",
        ):
            assert faults(step("a", f"echo '{line}'")) == {"a": ""}, line

    def test_no_process_outlives_an_interrupted_run(self):
        with tempfile.TemporaryDirectory() as folder:
            os.mkfifo(pipe := f"{folder}/pipe")
            running = execute([step("a", f"timeout 600 bash -c 'echo; exec sleep 600' >{pipe}; true")], Path(folder))
            next(running)
            with open(pipe) as output:
                output.readline()
                running.close()
                assert select.select([output], [], [], 60)[0], "the pipe still has a writer"

    def test_a_step_with_both_cores_runs_alone_and_in_its_turn(self):
        happened = events(step("a"), step("b", cores=2), step("c"))
        order = [event.name if isinstance(event, Step) else f"/{event.step.name}" for event in happened]
        assert order == ["a", "/a", "b", "/b", "c", "/c"]


class Table(unittest.TestCase):
    def test_every_step_is_in_a_tier_or_needed_by_one(self):
        steps = table.read()
        named = table.of_tiers(steps, [table.SHORT, *table.PARTS])
        assert table.with_needs(steps, named) == list(steps.values())

    def test_a_slip_in_a_row_is_refused(self):
        for row, said in (('tier = "shrot"', "did you mean short"), ('tier = "short"\nneed = []', "wrong fields")):
            with tempfile.NamedTemporaryFile("w") as file, self.assertRaisesRegex(table.TableError, said):
                print(f'[steps.a]\nseconds = 1\nrun = "true"\n{row}', file=file, flush=True)
                table.read(Path(file.name))

    def test_the_short_tier_has_one_build(self):
        steps = table.read()
        chosen = table.with_needs(steps, table.of_tiers(steps, [table.SHORT]))
        assert {step.tier for step in chosen} == {table.SHORT, table.SETUP}
        assert steps["release"] not in chosen

    def test_the_rows_of_touches_name_what_exists(self):
        files = quick.git("ls-files", "-z")
        assert set(quick.touched(files, "steps")) <= table.read().keys()
        for module in quick.touched(files, "it"):
            assert f"tests/it/{module}.rs" in files


class Quick(unittest.TestCase):
    def test_a_crate_selects_its_tests_and_those_above_it(self):
        chosen = quick.choose(["actors/src/run.rs"], CRATES)
        assert [step.name for step in chosen] == ["compiler", "build", "tools", "format", "touched-tests"]
        assert "rdeps(=crane-actors)" in chosen[-1].run
        assert "crane-core" not in chosen[-1].run

    def test_a_file_of_it_selects_its_module(self):
        assert "test(/^http::/)" in quick.test_filter(["tests/it/http/hostile.rs"], CRATES)

    def test_a_page_selects_no_test_in_rust(self):
        last = quick.choose(["docs/runs.md"], CRATES)[-1]
        assert (last.name, last.run.split()[2:]) == ("manual", ["docs/runs.md"])
