"""Builds the page, and starts the chat with its fake model. Ctrl-C stops both."""

import os
import shutil
import subprocess
import sys
import threading
from http.server import ThreadingHTTPServer
from importlib.util import find_spec
from pathlib import Path

from fake_model import PORT, Model

PACKAGES = {"crane": "./sdks/python", "agents": "openai-agents", "fastapi": "fastapi", "uvicorn": "uvicorn"}


def npm(*arguments: str) -> None:
    if not (program := shutil.which("npm")):
        sys.exit("npm is not on the PATH; install Node.js, which the example needs to build its page")
    if subprocess.run([program, *arguments, "--loglevel", "error"], cwd="page").returncode:
        sys.exit(f'"npm {" ".join(arguments)}" has failed in {Path("page").resolve()}; see its messages above')


def build_page() -> None:
    installed = Path("page/node_modules/.package-lock.json")
    if not installed.exists() or installed.stat().st_mtime < Path("page/package-lock.json").stat().st_mtime:
        print("Installing the packages of the page. Only the first start does that.", flush=True)
        npm("ci", "--ignore-scripts", "--omit=dev", "--no-audit", "--no-fund")
    npm("run", "build")


if __name__ == "__main__":
    if missing := [package for module, package in PACKAGES.items() if not find_spec(module)]:
        sys.exit(f"packages are missing; install them: pip install {' '.join(missing)}")
    # Crane reads crane.toml in the current folder, and keeps its runs there.
    os.chdir(Path(__file__).resolve().parent)
    build_page()

    import uvicorn
    from app import app

    threading.Thread(target=ThreadingHTTPServer(("127.0.0.1", PORT), Model).serve_forever, daemon=True).start()
    uvicorn.run(app, port=8000, access_log=False)
