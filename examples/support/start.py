"""Starts the support desk with its fake surroundings, and sends it a first ticket. Ctrl-C stops everything."""

import argparse
import os
import select
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, suppress
from pathlib import Path

from fakes import model, web
from fakes.company import Company

try:
    import crane
except ImportError as error:
    sys.exit(f"{error}; install Crane's SDK first: pip install ./sdks/python")

HERE = Path(__file__).resolve().parent
HELPDESK_SECRET = "only-for-this-example"


class Node:
    """A `crane serve`. It reads crane.toml, and so starts the worker and the MCP server."""

    def __init__(self, number, data, postgres=None, replicated=False, port=8080):
        self.name, self.url = f"node{number + 1}", f"http://127.0.0.1:{port + number}"
        self.environment = os.environ | {
            # The worker needs the Python that has the SDK.
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "CRANE__API__LISTEN": self.url.removeprefix("http://"),
            "HELPDESK_SECRET": HELPDESK_SECRET,
        }
        if postgres or replicated:
            self.environment |= {
                "CRANE__NODE__NAME": self.name,
                "CRANE__CLUSTER__LISTEN": f"127.0.0.1:{7946 + number}",
                "CRANE__CLUSTER__SEEDS": "127.0.0.1:7946,127.0.0.1:7947,127.0.0.1:7948",
            }
        if postgres:
            self.environment["CRANE__STORE__URL"] = postgres
        else:
            self.environment["CRANE__NODE__DATA"] = str(data / self.name)

    def spawn(self, log):
        """Starts the process, and does not wait for it."""
        command = [crane.testing.binary(), "serve"]
        self.process = subprocess.Popen(
            command, cwd=HERE, env=self.environment, stdout=subprocess.PIPE, stderr=log, start_new_session=True
        )

    def wait_until_ready(self):
        """Returns when the API is ready. Exits if the process ends before it listens."""
        # The first line comes when this process has the port; before that, another program might respond there.
        if not self.process.stdout.readline():
            sys.exit(f"{self.name} did not start")
        while not self.process.poll():
            with suppress(OSError), web.HTTP.open(f"{self.url}/api/v1/health/ready"):
                return
            time.sleep(0.1)

    def store(self, plan):
        """Stores a plan under the name of its file."""
        self.crane("plans", "put", plan.stem, plan)

    def crane(self, *arguments):
        """Runs a command against this node."""
        command = [crane.testing.binary(), *arguments, "--server", self.url]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def send(self, ticket):
        """Does what a help desk does: it posts a signed webhook."""
        return web.post(f"{self.url}/hooks/ticket", ticket, secret=HELPDESK_SECRET)["run_id"]


def subscribe(nodes):
    """Has each question posted to the team's chat."""
    nodes[0].store(HERE / "chat.yaml")
    # One node would do, but the others take a few seconds to learn of it, and the first ticket is faster.
    for node in nodes:
        node.crane("subscriptions", "put", "team", "--plan", "chat", "--event", "wait.opened", "--links")


def start(nodes, log=None):
    """Starts nodes together, and waits until they are ready. A replicated node does not listen without a majority."""
    for node in nodes:
        node.spawn(log)
    starting = {node.process.stdout: node for node in nodes}
    while starting:
        # If one node fails to start, the others may wait for it without a limit.
        for output in select.select(starting, [], [])[0]:
            starting.pop(output).wait_until_ready()


def stop(nodes):
    """Stops the nodes that were started."""
    processes = [node.process for node in nodes if hasattr(node, "process")]
    for process in processes:
        process.terminate()
    for process in processes:
        process.wait()


def main(stack):
    parser = argparse.ArgumentParser(description=__doc__)
    store = parser.add_mutually_exclusive_group()
    store.add_argument("--replicated", action="store_true", help="start three nodes without a database")
    store.add_argument("--postgres", metavar="URL", help="start three nodes that share this database")
    parser.add_argument("--port", type=int, default=8080, help="port of the first node (default: 8080)")
    options = parser.parse_args()

    web.serve(web.COMPANY_PORT, Company().respond)
    web.serve(web.MODEL_PORT, model.respond)
    # A single node refuses a directory that has belonged to a cluster, so the two do not share one.
    data = HERE / ("crane-data/replicated" if options.replicated else "crane-data")
    count = 3 if options.postgres or options.replicated else 1
    nodes = [Node(n, data, options.postgres, options.replicated, options.port) for n in range(count)]
    stack.callback(stop, nodes)
    start(nodes)
    for node in nodes:
        print(f"{node.name}: console at {node.url}; to crash it: kill -9 {node.process.pid}")
    for plan in ("ticket.yaml", "report.yaml"):
        nodes[0].store(HERE / plan)
    subscribe(nodes)
    nodes[0].send({"id": f"T-{int(time.time())}", "email": "ada@example.com", "text": "Where is my teapot?"})

    while True:
        time.sleep(1)
        crashed = [node for node in nodes if node.process.poll() is not None]
        start(crashed)
        for node in crashed:
            print(f"{node.name} has started again; to crash it: kill -9 {node.process.pid}")


if __name__ == "__main__":
    sys.stdout.reconfigure(line_buffering=True)
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.default_int_handler)
    with suppress(KeyboardInterrupt), ExitStack() as stack:
        try:
            main(stack)
        except (crane.Error, OSError, subprocess.CalledProcessError) as error:
            sys.exit(f"error: {error}")
