"""Both SDKs and the commands with the tokens of a provider: renewed in a file, and bound to a tenant."""

import asyncio
import json
import re
import subprocess
import sys
import uuid
from pathlib import Path

import crane
import pytest
from kit import Process, eventually, npm, program
from providers import Mock
from sites import static

HERE = Path(__file__).parent
NODE = ("node", npm.scripts(Path(__file__).parent) / "clients.mjs")
PAY = {"steps": [{"id": "ok", "wait": {"approval": "Pay?"}}, {"id": "paid", "wait": {"signal": "paid"}}]}
# As many groups as Entra puts into a token.
GROUPS = [str(uuid.UUID(int=number)) for number in range(200)]


@pytest.fixture(scope="module")
def site(start_site, oidc):
    services = oidc.settings("services", 'roles = { work = ["services"], read = ["services"] }')
    bound = 'claims.tenant = "org"\nroles.operate = ["customers"]\nstarts = ["pay", "chat"]'
    site = start_site('tenants.label = "customer"\n' + static("root") + services + oidc.settings("customers", bound))
    site.request("root", "PUT", "/plans/pay", json=PAY).raise_for_status()
    return site


@pytest.fixture(scope="module")
def service(oidc):
    token = oidc.token("shop", groups=["services", *GROUPS])
    assert len(token) > 10_000
    return token


@pytest.fixture(scope="module")
def token_file(service, tmp_path_factory):
    path = tmp_path_factory.mktemp("token") / "token"
    path.write_text(service + "\n")
    return path


@pytest.fixture(scope="module")
def start(site, token_file, stack, tmp_path_factory):
    """Starts a program whose token is in the file."""

    def start(*command):
        variables = (f"CRANE_SERVER={site.url}", f"CRANE_TOKEN_FILE={token_file}")
        process = Process(tmp_path_factory.mktemp("client"), "env", *variables, *command)
        stack.callback(process.kill)
        return process

    return start


@pytest.fixture(scope="module")
def workers(site, start):
    workers = [
        start(sys.executable, HERE / "clients_worker.py"),
        start(*NODE, "worker"),
        start(program(), "work", "--tool", "in_command", "--", "cat"),
    ]
    eventually(lambda: len(site.get("root", "/workers").json()) == 3, lambda: [one.log for one in workers])
    return workers


@pytest.fixture
def renew(token_file, service):
    """Replaces the token in the file. The workers keep one that lasts, also if the test fails."""

    def renew(token):
        token_file.with_suffix(".new").write_text(token)
        token_file.with_suffix(".new").replace(token_file)

    yield renew
    renew(service)


def give_work(site):
    """Starts a run for each worker. The function that it returns waits for their results."""
    plan = {"steps": [{"id": "a", "tool": "in_command", "input": {"number": 4}}]}
    runs = [site.submit("root", workflow=name, input={"number": 1}) for name in ("in_python", "in_typescript")]
    runs.append(site.submit("root", plan=plan))
    return lambda: [site.when("root", run, "completed", "failed")["result"] for run in runs]


@pytest.mark.parametrize("until", ["asked to wait", pytest.param("connected", marks=pytest.mark.long)])
def test_workers_wait_for_a_key_that_the_node_may_not_fetch_yet(start_site, stack, tmp_path_factory, until):
    provider = Mock(stack)
    site = start_site(static("root") + provider.settings("services", 'roles.work = ["services"]'))
    for status in (200, 200, 401):
        token = provider.token("shop", groups=["services"])
        assert site.get(token, "/me").status_code == status
        if status == 200:
            provider.rotate()
    variables = (f"CRANE_SERVER={site.url}", f"CRANE_TOKEN={token}")
    commands = [
        (sys.executable, HERE / "clients_worker.py"),
        (*NODE, "worker"),
        (program(), "work", "--tool", "in_command", "--", "cat"),
    ]
    workers = [Process(tmp_path_factory.mktemp("client"), "env", *variables, *command) for command in commands]

    def is_reached():
        assert all(one.process.poll() is None for one in workers), [one.log for one in workers]
        if until == "connected":
            return len(site.get("root", "/workers").json()) == 3
        return all(re.search(r"\b503\b", one.log) for one in workers)

    try:
        eventually(is_reached, lambda: [one.log for one in workers])
    finally:
        for one in workers:
            one.kill()


def test_workers_and_streams_go_on_with_the_next_token_in_the_file(site, oidc, service, renew, start, workers):
    run = site.submit("root", plan_name="pay")

    def followers(seconds):
        return [
            start(sys.executable, HERE / "clients_follower.py", run, seconds),
            start(*NODE, "follower", run, seconds),
        ]

    def short_lived():
        token = oidc.expiring(service, 2)
        renew(token)
        return token

    # Each stream is opened with a token that expires within seconds. The controls do not wait for the next one.
    short_lived()
    command = start(program(), "runs", "events", run, "--follow", "-o", "json")
    patient, controls = [*followers(120), command], followers(0)
    everyone = [*workers, *patient, *controls]

    def outputs():
        return [one.log for one in everyone]

    def all_follow():
        token = short_lived()
        return all('"seq"' in one.log for one in patient + controls) and token

    last = eventually(all_follow, outputs)

    # The file is late, so the node refuses everybody.
    eventually(lambda: site.get(last, "/me").status_code == 401)
    results = give_work(site)
    eventually(lambda: all(re.search(r"\b401\b", one.log) for one in [*workers, command, *controls]), outputs)
    assert [one.process.wait(60) for one in controls] == [1, 1]

    site.post("root", f"/runs/{run}/steps/ok/approve", {}).raise_for_status()
    renew(service)
    assert results() == [4, 4, {"number": 4}]
    site.post("root", f"/runs/{run}/signals/paid", {}).raise_for_status()
    numbers = list(range(1, site.when("root", run, "completed")["seq"] + 1))
    for follower in patient:
        assert follower.process.wait(60) == 0, follower.log
        assert list(map(int, re.findall(r'"seq": ?(\d+)', follower.log))) == numbers
    assert all(one.process.poll() is None for one in workers)
    assert not any(service.rpartition(".")[2] in output for output in outputs())


@pytest.fixture
def customer(site, oidc, workers, monkeypatch, tmp_path):
    """The environment of a caller that is bound to a tenant. CRANE_TOKEN counts before a file."""
    monkeypatch.setenv("CRANE_SERVER", site.url)
    monkeypatch.setenv("CRANE_TOKEN", oidc.token("ada", groups=["customers", *GROUPS], org="acme"))
    monkeypatch.setenv("CRANE_TOKEN_FILE", str(tmp_path / "missing"))
    monkeypatch.chdir(tmp_path)


def printed(*command, code=0):
    ended = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert ended.returncode == code, ended
    return ended.stderr if code else ended.stdout


@pytest.mark.usefixtures("customer")
def test_python_works_for_a_bound_caller(site):
    with crane.sync.Client() as client:
        file = client.upload(b"invoice", name="invoice.txt")
        run = client.run_plan("pay", input={"file": file}, key="python")
        assert any(event.type == "step_waiting" for event in client.events(run))
        assert run.run_id in [one.run_id for one in client.list()]
        client.approve(next(wait for wait in client.waits(kind="approval") if wait.run_id == run.run_id), "ok")
        client.signal(run, "paid")
        assert client.wait(run, timeout=60).status == "completed"
        assert b"".join(client.download(file)) == b"invoice"

        @crane.Worker().workflow(thread={"key": "${input.topic}"})
        def chat(ctx: crane.sync.Flow, topic: str, text: str) -> str:
            return "not served here"

        assert chat.start("python", "Hello").result(timeout=60) == "acme: Hello"
        assert client.thread("chat", "python").get().state == "Hello"
        assert "python" in [thread.key for thread in client.threads()]
        made = asyncio.run(chat.chat_pass(input={"topic": "python"}))
        assert "Hello" in site.get(made.token, f"{made.url}/chat/messages").text
        with pytest.raises(crane.ApiError, match="403"):
            client.tenants()


@pytest.mark.usefixtures("customer")
def test_typescript_works_for_a_bound_caller():
    seen = json.loads(printed(*NODE, "customer"))
    plan = {"isListed": True, "status": "completed", "content": "invoice"}
    assert seen == plan | {"reply": "acme: Hello", "state": "Hello", "isShown": True, "refused": 403}


@pytest.mark.usefixtures("customer")
def test_commands_work_for_a_bound_caller(site):
    def command(line, code=0):
        return printed(program(), *line.split(), code=code)

    Path("invoice.txt").write_text("invoice")
    run = command("plans run pay --file file=invoice.txt --label customer=acme --detach").strip()
    file = site.when("root", run, "waiting")["input"]["file"]["$file"]["id"]
    assert run in command("runs list -o ids")
    assert "Pay?" in command("waits")
    assert "Pay?" in command(f"runs show {run}")
    for line in (f"runs approve {run}", f"runs signal {run} paid", "runs watch last", f"files get {file} copy.txt"):
        command(line)
    assert Path("copy.txt").read_text() == "invoice"
    assert "acme: Hello" in command("run --workflow chat --input topic=command --input text=Hello")
    assert "Hello" in command("threads show chat command")
    assert "pay" in command("stats --by plan")
    assert "403" in command("workers", code=1)


@pytest.mark.usefixtures("customer")
def test_the_command_serves_mcp_for_a_bound_caller():
    with subprocess.Popen([program(), "mcp"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as server:

        def send(method, **more):
            print(json.dumps({"jsonrpc": "2.0", "method": method, **more}), file=server.stdin, flush=True)

        def ask(method, **params):
            send(method, id=method, params=params)
            answer = json.loads(server.stdout.readline())
            assert "result" in answer, answer
            return answer["result"]

        ask("initialize", protocolVersion="2025-06-18", capabilities={}, clientInfo={"name": "test", "version": "1"})
        send("notifications/initialized")
        names = {tool["name"] for tool in ask("tools/list")["tools"]}
        assert names & {"pay", "chat", "in_python"} == {"pay", "chat"}
        called = ask("tools/call", name="chat", arguments={"topic": "mcp", "text": "Hello"})
        assert "acme: Hello" in json.dumps(called)


def test_the_command_refuses_a_file_without_a_token_and_reads_a_pipe(site, service, monkeypatch, tmp_path):
    listing = (program(), "runs", "list", "--server", site.url)
    (tmp_path / "empty").write_text("\n")
    for name, problem in {"empty": "the token is empty", "missing": "No such file"}.items():
        monkeypatch.setenv("CRANE_TOKEN_FILE", str(tmp_path / name))
        error = printed(*listing, code=2)
        assert re.search(f"CRANE_TOKEN_FILE.*: {problem}", error) and str(tmp_path) not in error
    subprocess.run([*listing, "--token-file", "/dev/stdin"], input=service, text=True, timeout=60, check=True)
