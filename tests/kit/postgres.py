"""A private PostgreSQL server."""

import fcntl
import os
import pwd
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Generator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from urllib.parse import quote

from .ports import reserve_port
from .programs import tool
from .waiting import PATIENCE, eventually


def _programs() -> Path:
    """Debian keeps the server's programs off the PATH."""
    found = sorted(Path("/usr/lib/postgresql").glob("*/bin/initdb"), key=lambda path: float(path.parts[-3]))
    return (found[-1] if found else Path(tool("initdb", "postgresql")).resolve()).parent


class Postgres:
    """A running server at `url`, on loopback or on a Unix socket, with temporary data below `parent`.

    Only a `durable` one syncs its commits, as a benchmark needs. In tests only processes crash, so syncs would add
    nothing but the delays of a busy disk. With `standby_of`, it is a copy that follows that server.
    """

    def __init__(
        self,
        parent: Path | str | None = None,
        *,
        durable: bool = False,
        superuser: str = "crane",
        on_socket: bool = False,
        port: int | None = None,
        standby_of: "Postgres | None" = None,
    ) -> None:
        self.programs, self._superuser = _programs(), superuser
        self.variables: dict[str, str] = {}
        """The environment of its next start."""
        # PostgreSQL refuses to run as root.
        self._user = os.geteuid() or pwd.getpwnam("nobody").pw_uid
        with ExitStack() as stack:
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="crane-postgres-", dir=parent))
            os.chown(folder, self._user, -1)
            self.folder, self.port = Path(folder), port or stack.enter_context(reserve_port())
            host = quote(folder, safe="") if on_socket else "127.0.0.1"
            self.url = f"postgresql://{superuser}@{host}:{self.port}/postgres"
            self.config = f'store.url = "{self.url}"\n' + ("" if durable else "store.allow_unsafe = true\n")
            """Its lines for crane.toml, which must stand before any table."""
            self._options = ["-h", "", "-k", folder] if on_socket else ["-h", "127.0.0.1", "-k", ""]
            self._options += ["-p", str(self.port), *([] if durable else ["-F"])]
            if standby_of:
                self._spawn("pg_basebackup", "-d", standby_of.url, "-R", "--checkpoint=fast", "--no-sync")
            else:
                self._create()
            stack.callback(self.kill)
            assert self.process.wait() == 0, self.log
            self.start()
            self._resources = stack.pop_all()

    def __enter__(self) -> "Postgres":
        return self

    def __exit__(self, *_: object) -> None:
        self._resources.close()

    @property
    def log(self) -> str:
        """All that the server has printed."""
        return (self.folder / "log").read_text(errors="replace")

    def start(self) -> None:
        """Starts the server, with the same address and data as before, and waits until it accepts connections."""
        self._spawn("postgres", *self._options)

        def is_ready() -> bool:
            assert self.process.poll() is None, self.log
            return subprocess.call([self.programs / "pg_isready", "-q", "-d", self.url]) == 0

        eventually(is_ready, lambda: self.log)

    def kill(self) -> None:
        """Ends the server and its children as a crash does."""
        self.process.send_signal(signal.SIGQUIT)
        self.process.wait(PATIENCE)

    def stop(self) -> None:
        """Shuts the server down cleanly, whereby its standbys get all commits."""
        self.process.send_signal(signal.SIGINT)
        self.process.wait(PATIENCE)

    def upgrade(self) -> None:
        """Stops the server, moves its data into a new cluster with `pg_upgrade`, and starts that."""
        self.stop()
        (self.folder / "data").rename(self.folder / "old")
        self._create()
        assert self.process.wait() == 0, self.log
        self._spawn("pg_upgrade", "-d", "old", "-b", str(self.programs), "-U", self._superuser, "--no-sync")
        assert self.process.wait() == 0, self.log
        self.start()

    def dump(self, *flags: str) -> str:
        """What `pg_dump` prints of Crane's schema."""
        command = [self.programs / "pg_dump", "-d", self.url, "-n", "crane", *flags]
        return subprocess.check_output(command, text=True, timeout=PATIENCE)

    def load(self, dump: str) -> None:
        """Carries out a script, and fails at its first error."""
        command = [self.programs / "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-d", self.url]
        subprocess.check_output(command, input=dump, text=True, timeout=PATIENCE)

    def catch_up(self, primary: "Postgres") -> None:
        """Waits until this standby has what `primary` has committed so far."""
        position = primary.sql("SELECT pg_current_wal_flush_lsn()")
        eventually(lambda: self.sql(f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == "t")

    def detach(self) -> None:
        """Makes this standby lag: it receives nothing more."""
        self.sql("ALTER SYSTEM SET primary_conninfo = ''")
        self.stop()
        self.start()

    def promote(self) -> None:
        """Makes this standby a primary."""
        assert self.sql("SELECT pg_promote()") == "t", self.log

    def sql(self, statement: str) -> str:
        """Runs a statement as the superuser, and returns its rows as lines."""
        command = [self.programs / "psql", "-XAt", "-d", self.url, "-c", statement]
        return subprocess.check_output(command, text=True, timeout=PATIENCE).strip()

    @contextmanager
    def frozen(self) -> Generator[None, None, None]:
        """Stops all its processes for a `with` block. The system still accepts connections for it."""

        def send(number: int) -> None:
            self.process.send_signal(number)
            for child in subprocess.check_output([tool("pgrep", "procps"), "-P", str(self.process.pid)]).split():
                with suppress(ProcessLookupError):
                    os.kill(int(child), number)

        send(signal.SIGSTOP)
        try:
            yield
        finally:
            send(signal.SIGCONT)

    def _create(self) -> None:
        """Begins to make the data of a new server. A copy takes a fraction of the time of `initdb`."""
        shutil.copytree(self._template(), self.folder / "data", copy_function=shutil.copy)
        for path in [self.folder / "data", *(self.folder / "data").rglob("*")]:
            os.chown(path, self._user, -1)
        # Each server has a system identifier of its own. It is the first field of this file, and `pg_resetwal` writes
        # the checksum and the log that fit it.
        with (self.folder / "data/global/pg_control").open("r+b") as control:
            control.write(time.time_ns().to_bytes(8, sys.byteorder))
        self._spawn("pg_resetwal", "--force", "--wal-segsize=16")

    def _template(self) -> Path:
        """Returns the result of `initdb`, which is kept for each build of PostgreSQL and each superuser."""
        build = (self.programs / "postgres").stat().st_mtime_ns
        template = Path.home() / f".cache/crane-ci/postgres-{build}-{self._superuser}"
        template.mkdir(parents=True, exist_ok=True)
        with (template / "lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not (template / "complete").exists():
                self._spawn("initdb", "-U", self._superuser, "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync")
                assert self.process.wait() == 0, self.log
                shutil.rmtree(template / "data", ignore_errors=True)
                shutil.move(self.folder / "data", template / "data")
                (template / "complete").touch()
        return template / "data"

    def _spawn(self, name: str, *arguments: str) -> None:
        command = [self.programs / name, "-D", "data", *arguments]
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(
                command, cwd=self.folder, user=self._user, env=self.variables, stdout=log, stderr=log
            )
