"""A private PostgreSQL server with its default settings, which make each commit durable."""

import os
import pwd
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import quote


@contextmanager
def database(parent=None, superuser="crane", on_socket=False):
    """Starts a server on loopback, or on a Unix socket, with its data below `parent`, and yields its URL."""
    found = max(Path("/usr/lib/postgresql").glob("*/bin/pg_ctl"), default=shutil.which("pg_ctl"))
    if not found:
        sys.exit("missing pg_ctl; install PostgreSQL")
    # PostgreSQL refuses to run as root.
    user = os.geteuid() or pwd.getpwnam("nobody").pw_uid
    with tempfile.TemporaryDirectory(prefix="crane-postgres-", dir=parent) as directory:
        os.chown(directory, user, -1)

        def control(*arguments):
            subprocess.run([found, "--silent", "-D", "data", *arguments], cwd=directory, user=user, env={}, check=True)

        control("init", "-o", f"-U {superuser} -A trust -E UTF8 --no-locale --no-sync")
        control("start", "-l", "log", "-o", f"-h '' -k {directory}" if on_socket else "-h 127.0.0.1 -k ''")
        try:
            host = quote(directory, safe="") if on_socket else "127.0.0.1"
            yield f"postgresql://{superuser}@{host}:5432/postgres"
        finally:
            control("stop", "-m", "immediate")
