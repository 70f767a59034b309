"""Sends tickets through examples/support, and kills processes while the company holds a call unanswered.

`single`, `cluster` (three nodes with PostgreSQL) and `replicated` (three without a database) must keep every promise.
`control` takes the safeguards away, and the checks must notice.
"""

import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from urllib.error import HTTPError

import checks
import crane
import kit
from fakes import web
from fakes.company import Company
from start import HERE, Node, start, subscribe

BEGAN = time.monotonic()
# At least this many tickets are accepted and have not ended at every crash.
BACKLOG = 200
OPEN = ("pending", "running", "waiting")
# The victim, and the call that has had its effect but no response when the victim dies.
KILLS = [
    ("node", "/bill"),
    ("tools.py", "/orders"),
    ("handbook.py", "/handbook"),
    ("provider", "/bill"),
    ("node", "/chat"),
    ("tools.py", "/mail"),
    ("node", "/tracking"),
    ("node", "/mail"),
]


def eventually(what, attempt):
    """Returns the first true result. Only failures that a crash explains are tried again."""

    def look():
        try:
            return attempt()
        except HTTPError as error:
            assert error.code == 503, (what, error, error.read())
        except (OSError, http.client.HTTPException):
            pass

    return kit.eventually(look, lambda: what, pause=0.1)


class World(Company):
    """The company and the provider's bills. It never crashes."""

    def __init__(self):
        super().__init__(show=lambda _: None)
        self.bills, self.approved, self.honors_keys, self.repeats = [], {}, True, 0
        self._trap = (None, None, None)

    def respond(self, path, body, key):
        is_answer = body.get("subject", "").startswith("Re: ")
        self.repeats += is_answer and key in self._keys
        key = key if self.honors_keys else None
        response = self.bills.append(body) if path == "/bill" else super().respond(path, body, key)
        trapped, caught, released = self._trap
        if path == trapped and (path != "/mail" or is_answer):
            caught.append(body)
            released.wait()
        return response

    @contextmanager
    def holding(self, path):
        """Holds the responses to a path back, and yields the growing list of those calls."""
        _, caught, released = self._trap = (path, [], threading.Event())
        try:
            yield caught
        finally:
            released.set()

    def reports(self):
        return [mail["subject"] for mail in self.mails if mail["subject"].startswith("Report")]


class Desk:
    """The processes of the example, and the customers and people who use them."""

    def __init__(self, folder, log, database, replicated):
        self.folder, self.log, self.world, self.runs = folder, log, World(), {}
        self.nodes = [Node(n, folder, database, replicated) for n in range(3 if database or replicated else 1)]
        self._requests = self._crashes = 0
        web.serve(web.COMPANY_PORT, self.world.respond)
        self.start_provider()

    def start(self, usd_per_day):
        config = self.variant("crane.toml", r"usd_per_day = .*", f"usd_per_day = {usd_per_day}")
        for node in self.nodes:
            node.environment["CRANE_CONFIG"] = str(config)
        start(self.nodes, self.log)

    def variant(self, name, pattern, replacement):
        """Returns a copy of a file of the example with one change."""
        text, changes = re.subn(pattern, replacement, (HERE / name).read_text())
        assert changes == 1, (name, pattern)
        (self.folder / name).write_text(text)
        return self.folder / name

    def start_provider(self):
        command = [sys.executable, Path(__file__).with_name("provider.py")]
        self.provider = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=self.log)
        assert self.provider.stdout.readline()

    def any_node(self):
        self._requests += 1
        return self.nodes[self._requests % len(self.nodes)]

    def open_tickets(self):
        """Returns the number of tickets whose runs Crane lists as not ended."""
        count, before = 0, ""
        while runs := eventually("the runs", lambda: [self.get(f"/runs?view=summary&limit=100{before}")])[0]:
            count += sum("customer" in run["labels"] and run["status"] in OPEN for run in runs)
            before = f"&before={runs[-1]['run_id']}"
        return count

    def check_backlog(self, victim, caught=()):
        """Comes right before a kill: prints what it will meet, and fails if too few tickets are open."""
        count = self.open_tickets()
        state = f"{count} tickets open, {len(self.world.chat)} drafted so far, {len(caught)} calls held"
        print(f"{sys.argv[1]}: kill -9 {victim} ({time.monotonic() - BEGAN:.0f}s): {state}", flush=True)
        assert count >= BACKLOG, state

    def kill(self, victim):
        """Kills as a crash does. Returns what starts the victim again, unless Crane does that."""
        if victim == "provider":
            self.provider.kill()
            self.provider.wait()
            return self.start_provider
        if victim == "node":
            self._crashes += 1
            node = self.nodes[self._crashes % len(self.nodes)]
            node.process.kill()
            node.process.wait()
            return lambda: self.restart(node)
        parents = ",".join(str(node.process.pid) for node in self.nodes)
        for child in subprocess.check_output(["pgrep", "--parent", parents, "--full", victim]).split():
            os.kill(int(child), signal.SIGKILL)
        return lambda: None

    def restart(self, node):
        if others := {other.name for other in self.nodes} - {node.name}:
            eventually("a takeover", lambda: {shard.get("owner") for shard in self.get("/cluster")["shards"]} <= others)
        start([node], self.log)

    def get(self, path):
        with web.HTTP.open(f"{self.any_node().url}/api/v1{path}", timeout=30) as response:
            return json.load(response)

    def deliver(self, ticket):
        run = eventually("the webhook", lambda: self.any_node().send(ticket))
        assert self.runs.setdefault(ticket["id"], run) == run, f"two runs for {ticket}"

    def link(self, ticket):
        def find():
            return next((post["link"] for post in reversed(self.world.chat) if post["ticket"] == ticket["id"]), None)

        return eventually(f"the draft of {ticket['id']}", find)

    def drafted_or_failed(self, ticket):
        def find():
            run = ticket["id"] in self.runs and self.get(f"/runs/{self.runs[ticket['id']]}")
            is_drafted = any(post["ticket"] == ticket["id"] for post in self.world.chat)
            return run if run and (is_drafted or run["status"] == "failed") else None

        return eventually(f"the draft of {ticket['id']}", find)

    def approve(self, ticket):
        """Approves every other ticket by its link, and the rest as the console does."""
        path, body = "/" + self.link(ticket).split("/", 3)[3], {"approved": True}
        if int(ticket["id"][-1]) % 2:
            path, body = f"/api/v1/runs/{self.runs[ticket['id']]}/steps/approval/approve", {}
        self.world.approved.setdefault(ticket["id"], time.time())
        eventually("an approval", lambda: web.post(self.any_node().url + path, body))

    def history(self, ticket):
        """Returns the ended run of a ticket and its events."""
        with crane.sync.Client(self.any_node().url) as client:
            try:
                run = client.wait(self.runs[ticket["id"]], timeout=120)
            except crane.ApiError as error:
                assert error.status == 404, error
                return None, []
            return run.model_dump(), list(client.events(run))

    def findings(self, tickets):
        return list(checks.check(self.world, tickets, [self.history(ticket) for ticket in tickets]))


def new_ticket(number):
    """The model never finishes with every fifth ticket, and half of those come from one customer."""
    is_endless = number % 5 == 0
    # Its budget runs out between two crashes of nodes: behind a reservation that one has lost, calls wait for 30 s.
    email = checks.GREEDY if is_endless and 50 <= number < 150 else f"customer{number}@example.com"
    return {"id": f"T-{number}", "email": email, "text": "Check everything!" if is_endless else "Where is my teapot?"}


def finish_greedy(desk, tickets):
    """Checks the daily budgets. Then it raises them, with a crash of all nodes, and retries what they have stopped."""
    greedy = [ticket for ticket in tickets if ticket["email"] == checks.GREEDY]
    runs = [desk.drafted_or_failed(ticket) for ticket in greedy]
    stopped = [run for run in runs if run["status"] == "failed"]
    assert stopped and all("daily budget" in run["error"] for run in stopped), [run["error"] for run in stopped]
    found = checks.check_days(desk.world, tickets)
    desk.check_backlog("all nodes")
    for _ in desk.nodes:
        desk.kill("node")
    desk.start(usd_per_day=100)
    for run in stopped:
        eventually("a retry", partial(web.post, f"{desk.any_node().url}/api/v1/runs/{run['run_id']}/retry", {}))
    for ticket in greedy:
        desk.approve(ticket)
        desk.deliver(ticket)
    return found


def survives(desk):
    desk.start(checks.USD_PER_DAY)
    desk.nodes[0].store(HERE / "ticket.yaml")
    subscribe(desk.nodes)
    desk.nodes[0].store(desk.variant("report.yaml", r'cron: "[^"]*", timezone: \S+', "every: 2s"))
    tickets, world = [new_ticket(number) for number in range(25 * len(KILLS) + BACKLOG)], desk.world
    backlog, last_wave = tickets[-BACKLOG:], threading.Event()

    def handle(ticket, is_slow):
        desk.deliver(ticket)
        if ticket["email"] == checks.GREEDY:
            return
        if is_slow:
            last_wave.wait()
        desk.approve(ticket)
        desk.deliver(ticket)

    people, handled = ThreadPoolExecutor(len(tickets)), []
    # The first crash interrupts the drafts of the backlog. Its approvals come after the last crash.
    list(people.map(desk.deliver, backlog))
    for number, (victim, path) in enumerate(KILLS):
        # Each crash also meets 25 new tickets, whose calls it interrupts. Two thirds are approved with the last wave.
        wave = tickets[25 * number : 25 * (number + 1)]
        with world.holding(path) as caught:
            handled += [people.submit(handle, ticket, n % 3 > 0) for n, ticket in enumerate(wave)]
            if number == len(KILLS) - 1:
                last_wave.set()
            # The MCP server takes one call at a time.
            eventually(path, lambda: len(caught) >= (1 if path == "/handbook" else 6))
            desk.check_backlog(victim, caught)
            start_again = desk.kill(victim)
        start_again()
        # A step that is lost twice in a row restarts with a delay, so the desk gets time to recover.
        for ticket in wave if number else backlog + wave:
            desk.drafted_or_failed(ticket)
    for future in handled:
        future.result()
    found = finish_greedy(desk, tickets)
    reports = len(world.reports())
    list(people.map(partial(handle, is_slow=False), backlog))
    eventually("a report after the last crash", lambda: len(world.reports()) > reports)

    found += desk.findings(tickets)
    assert not found, "\n".join(map(str, found))
    cut = len(world.bills) - len({(bill["ticket"], bill["turn"]) for bill in world.bills})
    assert cut and world.repeats, "the crashes have interrupted nothing"
    return f"{len(tickets)} answers; interrupted: {cut} of {len(world.bills)} model calls, {world.repeats} mails"


def control(desk):
    """The plan has no budget, the node loses its disk, and the mail service ignores keys."""
    desk.world.honors_keys = False
    desk.start(usd_per_day=100)
    plan = desk.variant("ticket.yaml", r"budget: .*", "")
    desk.nodes[0].store(plan)
    subscribe(desk.nodes)
    _, repeated, endless = tickets = [new_ticket(number) for number in (1, 2, 10)]
    for ticket in tickets[:2]:
        desk.deliver(ticket)
        desk.link(ticket)
    start_again = desk.kill("node")
    shutil.rmtree(desk.folder / desk.nodes[0].name)
    start_again()
    desk.nodes[0].store(plan)
    subscribe(desk.nodes)
    desk.world.chat.clear()
    del desk.runs[repeated["id"]]
    with desk.world.holding("/mail") as caught:
        for ticket in (endless, repeated):
            desk.deliver(ticket)
            desk.approve(ticket)
        eventually("a mail", lambda: caught)
        desk.kill("tools.py")
    kinds = {kind for kind, _, _ in desk.findings(tickets) + checks.check_days(desk.world, tickets)}
    assert kinds == {"lost", "answered twice", "paid twice", "not counted", "over budget", "over daily budget"}, kinds
    return f"noticed: {', '.join(sorted(kinds))}"


def main(name):
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(ignore_cleanup_errors=True)))
        database = stack.enter_context(kit.Postgres(durable=True)).url if name == "cluster" else None
        desk = Desk(folder, stack.enter_context((folder / "log").open("a")), database, name == "replicated")
        try:
            outcome = {"single": survives, "cluster": survives, "replicated": survives, "control": control}[name](desk)
        except BaseException:
            print(f"{name} failed; the log ends with:\n{(folder / 'log').read_text()[-3000:]}", file=sys.stderr)
            sys.excepthook(*sys.exc_info())
            return 1
    print(f"{name} passed in {time.monotonic() - BEGAN:.0f}s: {outcome}", flush=True)
    return 0


# After a failure, threads still wait for their tickets. The namespace ends all other processes.
os._exit(main(sys.argv[1]))
