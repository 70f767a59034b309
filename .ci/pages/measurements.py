"""Runs each benchmark and each selection of tests that a page names, in a shell block or in its text.

It checks that they work, and measures nothing: they run side by side, with CRANE_BENCH_QUICK=1 and bin/cargo.
The release build stands in for that of the profile dist. OLDER_CRANE is the program of a release (.ci/older).
"""

import re
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from blocks import EXCEPTIONS, MEASUREMENT, ROOT, blocks, commands, without_comment

PAGES = [
    "README.md",
    "docs/*.md",
    "docs/internals/contributing.md",
    "benches/README.md",
    "examples/*/README.md",
    "sdks/README.md",
    "sdks/*/README.md",
]
CLUSTER_TESTS = re.compile(r"(?<=--test cluster )\w+")
# A filter that selects nothing is no error for Cargo and Criterion. So these commands must print a result.
RESULTS = {r"cargo (test|quick)": r"test result: ok\. [1-9]", r"--bench micro|make bench": r"(?m)^Success$"}


def named():
    for page in (page for pattern in PAGES for page in sorted(ROOT.glob(pattern))):
        text = page.read_text()
        in_blocks = [command for kind, block in blocks(text) if kind in ("sh", "bash") for command in commands(block)]
        yield from filter(MEASUREMENT.match, map(without_comment, in_blocks + re.findall(r"`([^`\n]+)`", text)))


def output(command):
    return subprocess.check_output(command, shell=True, cwd=ROOT, text=True, stderr=subprocess.DEVNULL)


def each_test(command):
    """Tests of clusters mostly wait, and take turns within a process. So each gets its own command."""
    tests = re.findall(r"(?m)^(\S+): test$", output(f"{command} --list"))
    return [CLUSTER_TESTS.sub(test, command) for test in tests] or [command]


def run(command):
    """Returns whether a command has passed, and a report."""
    # Tests of clusters make their own namespaces, which they name after their process.
    prefix = ["timeout", "400"] if CLUSTER_TESTS.search(command) else ["nice", ROOT / ".ci/isolated", "400"]
    script = EXCEPTIONS.get(command, command).replace("OLDER_CRANE", "$OLDER_CRANE")
    script = script.replace("target/dist/", "target/release/")
    script = script.replace("python3 benches/", f"{sys.executable} benches/")
    began = time.monotonic()
    ended = subprocess.run(
        [*prefix, "bash", "-euc", script], cwd=ROOT, input="", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    wanted = [result for kind, result in RESULTS.items() if re.search(kind, command)]
    if ended.returncode or not all(re.search(result, ended.stdout) for result in wanted):
        return False, f"FAILED with {ended.returncode}: {command}\n{ended.stdout[-4000:]}"
    return True, f"{time.monotonic() - began:4.0f}s {command}"


def main(text=""):
    for broken in ("test --workspace --test it", "bench --bench scale --", "bench --bench micro --"):
        assert not run(f"cargo {broken} no_such_name")[0], f"not noticed: {broken}"
    chosen = [command for command in dict.fromkeys(named()) if text in command]
    assert chosen, f"no page has a benchmark with {text!r}"
    by_make = output("make --dry-run bench").splitlines() if "make bench" in chosen else []
    waiting = [test for command in reversed(chosen) if CLUSTER_TESTS.search(command) for test in each_test(command)]
    computing = [command for command in chosen if not CLUSTER_TESTS.search(command) and command not in by_make]
    with ThreadPoolExecutor(6) as many, ThreadPoolExecutor(2) as few:
        results = [many.map(run, waiting), few.map(run, computing)]
    passed, reports = zip(*results[0], *results[1], strict=True)
    print(*reports, f"{len(chosen)} commands", sep="\n")
    sys.exit(not all(passed))


main(*sys.argv[1:])
