"""Runs modules of CPython's own tests, and writes the result of each: `cpython.py WAY FILE MODULE...`.

The way is `plain`, `serving` with a worker and `instrument()`, or `faulty` with a patch that breaks a keyword.
"""

import gc
import importlib
import json
import sys
import threading
import unittest
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from unittest import mock

import crane


class Results(unittest.TestResult):
    def __init__(self) -> None:
        super().__init__()
        self.by_test: dict[str, str] = {}

    def addSuccess(self, test: unittest.TestCase) -> None:
        self.by_test[test.id()] = "passed"


def hello() -> str:
    return "hello"


def main(way: str, file: str, *modules: str) -> None:
    support: Any = importlib.import_module("test.support")
    # That leaves out the tests which need the internet or very much time.
    support.use_resources, support.verbose = {}, 0
    with ExitStack() as stack:
        if way == "serving":
            flow = crane.workflow(hello)
            crane.instrument()
            stack.enter_context(crane.testing.server())
            assert flow.run() == "hello" and type(threading.Thread.start).__name__ == "Wrapper"
            stack.callback(flow.run)
        if way == "faulty":
            connection: Any = importlib.import_module("http.client").HTTPConnection
            original = connection.putrequest
            stack.enter_context(mock.patch.object(connection, "putrequest", lambda *args: original(*args)))  # pyright: ignore
        # Most tests collect garbage, which is slow with all that is imported here.
        gc.freeze()
        unittest.defaultTestLoader.loadTestsFromNames([f"test.{one}" for one in modules]).run(results := Results())
        results.by_test |= {test.id(): f"failed\n{text}" for test, text in results.errors + results.failures}
        Path(file).write_text(json.dumps(results.by_test))


if __name__ == "__main__":
    main(*sys.argv[1:])
