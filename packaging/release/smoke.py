#!/usr/bin/env python3
"""Installs the packages of a release as users do, and runs the first examples of the README and the manual with them.

Usage: packaging/release/smoke.py PACKAGES DEPENDENCIES

PACKAGES is the directory of the release, and DEPENDENCIES the one that fetch-dependencies has filled.
"""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

import registry

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
PATIENCE_SECONDS = 300


def run(*command: str | Path) -> str:
    """Returns the output of a command that must succeed."""
    print("$", *command, flush=True)
    return subprocess.check_output(command, stdin=subprocess.DEVNULL, text=True, timeout=PATIENCE_SECONDS)


def expect(condition: object, problem: str) -> None:
    if not condition:
        sys.exit(f"the smoke test has failed: {problem}")


def save_example(page: str, language: str) -> str:
    """Saves the page's first block in this language that begins with a file's name, and returns that name."""
    block = re.search(rf"(?ms)^```{language}\n((?:#|//) (\w+\.\w+)\n.*?)^```", (ROOT / page).read_text())
    assert block, f"{page} has no example in {language} whose first line names its file"
    Path(block[2]).write_text(block[1])
    return block[2]


def try_program(*programs: str) -> None:
    version = run(HERE / "version").strip()
    for program in programs:
        expect(run(program, "--version").split()[1] == version, f"{program} does not have the version {version}")
        output = run(program, "run", ROOT / "examples/order.yaml", "--data", "plans")
        expect("cost 360.4" in output, f"the plan has printed {output!r}")
    try_server(programs[0])


def try_server(program: str) -> None:
    """The command may be a launcher, which must pass on the signal and the exit code."""
    environment = {**os.environ, "CRANE__API__LISTEN": "127.0.0.1:0", "CRANE__NODE__DATA": "served"}
    with subprocess.Popen([program, "serve"], env=environment, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout
        try:
            address = re.search(r"http://[\d.:]+", server.stdout.readline())
            assert address, "the server has not printed its address"
            run(program, "health", "--server", address[0])
        finally:
            server.terminate()
        expect(server.wait(PATIENCE_SECONDS) == 0, f"SIGTERM has ended the server with {server.returncode}")


def try_wheel(packages: Path, dependencies: Path) -> None:
    run(sys.executable, "-m", "venv", "venv")
    run("venv/bin/pip", "install", "--no-index", "-f", packages, "-f", dependencies, "crane-runtime")
    expect(Path("venv/bin/crane").exists(), "pip has found no wheel with a program for this system")
    try_program("venv/bin/crane", "venv/bin/crane-runtime")

    script = save_example("README.md", "python")
    # With -i the process stays after the script, so that the kill cannot come too late on a slow machine.
    command = ["venv/bin/python", "-u", "-i", script]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as first:
        assert first.stdout
        try:
            # If the script fails, Python reads this line instead of waiting for one.
            print("print()", file=first.stdin, flush=True)
            expect("CHARGING" in first.stdout.readline(), f"{script} has not charged")
        finally:
            first.kill()
    output = run("venv/bin/python", script)
    expect(output == "ada paid 4200 cents\n", f"after the kill, {script} has printed {output!r}")


def try_npm(packages: Path, dependencies: Path) -> None:
    Path("package.json").write_text("{}")
    with registry.serve(dependencies.glob("*.tgz")) as url:
        Path("npmrc").write_text(f"registry={url}\n{url.removeprefix('http:')}/:_authToken=none\n")
        os.environ.update(npm_config_userconfig=os.path.abspath("npmrc"), npm_config_cache=os.path.abspath("cache"))
        os.environ.update(npm_config_registry=url, npm_config_update_notifier="false", npm_config_noproxy="127.0.0.1")
        run(HERE / "publish-npm", packages)
        expect("\n+ " not in "\n" + run(HERE / "publish-npm", packages), "a package was published twice")
        run("npm", "install", "--no-audit", "--no-fund", "crane-runtime", "typescript")
    installed = [path.name for path in Path("node_modules").glob("crane-runtime-*")]
    expect(len(installed) == 1, f"npm has installed {installed} instead of the one package for this platform")
    try_program("node_modules/.bin/crane", "node_modules/.bin/crane-runtime")

    script = save_example("docs/workflows-typescript.md", "ts")
    run("node_modules/.bin/tsc", "--noCheck", "--noResolve", "--module", "nodenext", "--target", "es2022", script)
    output = run("node", script.replace(".mts", ".mjs"))
    expect(output == "Hello, Ada\n", f"{script} has printed {output!r}")


def try_debian(packages: Path, _dependencies: Path) -> None:
    for package in packages.glob("*.deb"):
        run("dpkg-deb", "--extract", package, ".")
        try_program("usr/bin/crane-runtime")


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    packages, dependencies = (Path(argument).resolve() for argument in sys.argv[1:])
    for name in list(os.environ):
        if name.startswith(("CRANE_", "PYTHON")) or name.lower().startswith("npm_config_"):
            del os.environ[name]
    for attempt in (try_wheel, try_npm, try_debian):
        with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
            os.chdir(folder)
            attempt(packages, dependencies)
            os.chdir(ROOT)
    print("the packages work")


main()
