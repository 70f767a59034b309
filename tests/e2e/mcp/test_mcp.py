"""Crane with the reference servers and the SDK of the Model Context Protocol."""

import asyncio
import os
import signal
import tempfile
import unittest
from pathlib import Path
from urllib.request import urlopen

from kit import Node, Process, npm, program
from mcp import Client, StdioServerParameters

CRANE = program()
os.environ["PATH"] += f"{os.pathsep}{npm.installed(Path(__file__).parent)}/node_modules/.bin"
LONG = "trigger-long-running-operation"
TIME_SERVER = """import os, mcp_server_time
os.write(2, b"loaded")
os.dup2(os.open("0", os.O_RDONLY), 0)
os.dup2(os.open("1", os.O_WRONLY), 1)
mcp_server_time.main()"""
DOUBLE = {"input": {"n": 1}, "steps": [{"id": "a", "tool": "calculator", "input": {"expression": "${input.n} * 2"}}]}


class Mcp(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory()
        self.addCleanup(scratch.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(scratch.name)

    def serve(self, **servers):
        sections = (f"[mcp.{name}]\nstartup_wait = '2m'\n{settings}\n" for name, settings in servers.items())
        self.node = Node(Path.cwd(), "".join(sections))
        self.addCleanup(self.node.close)
        self.url = self.node.ready().url

    def submit(self, tool, arguments, query=""):
        return self.node.api("POST", f"/runs{query}", {"plan": {"steps": [{"id": "a", "tool": tool, "input": arguments}]}})

    def call(self, tool, **arguments):
        run = self.submit(tool, arguments, "?wait=60s")
        self.assertEqual(run["status"], "completed", run)
        return run["result"]

    def events(self, run):
        return urlopen(f"{self.url}/api/v1/runs/{run['run_id']}/events")

    def interrupt(self, kill):
        """Calls `kill` in the middle of two calls: one may be repeated by its hints, the other one may not."""
        runs = [self.submit(f"{server}.{LONG}", {"duration": 10, "steps": 20}) for server in ("trusted", "other")]
        for run in runs:
            with self.events(run) as stream:
                self.assertTrue(any(b"step_progress" in line for line in stream))
        kill()
        with self.events(runs[0]) as first, self.events(runs[1]) as second:
            repeated, lost = first.read().decode(), second.read().decode()
        self.assertRegex(repeated, r"(?s)step_attempt_(failed|lost).*run_completed")
        self.assertIn("outcome_unknown", lost)
        self.assertEqual(lost.count("event: step_started"), 1)
        self.assertEqual(self.call("other.echo", message="back"), {"text": "Echo: back"})

    def test_calls_servers_of_both_eras(self):
        # A server that is silent for ten seconds counts as an old one, so this one loads before the node starts.
        for pipe in "01":
            os.mkfifo(pipe)
        clock = Process(Path.cwd(), "python", "-c", TIME_SERVER, log="time.log")
        self.addCleanup(clock.kill)
        clock.printed("loaded")
        self.serve(
            time="command = ['sh', '-c', 'cat 1 & tee sent > 0']",
            files="command = 'mcp-server-filesystem .'",
            memory=f"command = 'mcp-server-memory'\nenv.MEMORY_FILE_PATH = '{Path.cwd()}/memory'",
            all="command = 'mcp-server-everything'",
        )
        self.assertIn("datetime", self.call("time.get_current_time", timezone="UTC")["json"])
        self.assertNotIn('"initialize"', Path("sent").read_text())
        self.call("files.write_file", path="note", content="hello")
        self.assertEqual(self.call("files.read_text_file", path="note")["text"], "hello")
        self.assertIn("ENOENT", self.submit("files.read_text_file", {"path": "missing"}, "?wait=60s")["error"])
        self.call("memory.create_entities", entities=[{"name": "Ada", "entityType": "person", "observations": []}])
        self.assertEqual(self.call("memory.read_graph")["json"]["entities"][0]["name"], "Ada")
        self.assertEqual(self.call("all.get-tiny-image")["content"][0]["type"], "image")
        self.assertNotIn("CRANE_BIN", self.call("all.get-env")["text"])

    def test_survives_kills_of_children_and_of_the_node(self):
        command = "command = ['sh', '-c', 'echo $$ >> pids; exec mcp-server-everything']"
        servers = {"trusted": f"{command}\ntrust_hints = true", "other": command}
        self.serve(**servers)
        self.interrupt(lambda: [os.kill(int(pid), signal.SIGKILL) for pid in Path("pids").read_text().split()])
        self.interrupt(lambda: (self.node.process.kill(), self.node.process.wait(), self.serve(**servers)))

    def test_survives_kills_of_an_http_server(self):
        def start():
            command = ["env", "-i", f"PATH={os.environ['PATH']}", "PORT=3001", "mcp-server-everything", "streamableHttp"]
            self.server = Process(Path(tempfile.mkdtemp(dir=".")), *command)
            self.addCleanup(self.server.kill)
            self.server.printed("listening")

        def restart():
            self.server.kill()
            start()

        start()
        url = "url = 'http://127.0.0.1:3001/mcp'"
        self.serve(trusted=f"{url}\ntrust_hints = true", other=url)
        self.interrupt(restart)
        # Between two calls. This server responds to an unknown session with 400, not with 404.
        restart()
        self.call("trusted.echo", message="again")
        self.call("other.echo", message="again")

    def test_serves_the_official_client(self):
        self.serve()
        self.node.api("PUT", "/plans/double", DOUBLE)
        self.use(f"{self.url}/mcp")
        self.use(StdioServerParameters(command=CRANE, args=["mcp", "--server", self.url]))
        self.node.kill(signal.SIGTERM)
        self.use(StdioServerParameters(command=CRANE, args=["mcp"]))

    def use(self, server):
        for mode, version in (("auto", "2026-07-28"), ("legacy", "2025-11-25")):
            with self.subTest(server=server, mode=mode):
                asyncio.run(self.converse(Client(server, mode=mode), version))

    async def converse(self, client, version):
        async def call(tool, **arguments):
            result = await client.call_tool(tool, arguments)
            self.assertFalse(result.is_error, result)
            return result.structured_content

        async with client:
            self.assertEqual(client.protocol_version, version)
            self.assertIn("double", [tool.name for tool in (await client.list_tools()).tools])
            self.assertEqual((await call("double", n=21))["result"], 42)
            run = (await call("submit_run", plan={"steps": [{"id": "q", "wait": {"ask": "Who?"}}]}))["run_id"]
            self.assertEqual((await call("list_waits"))["waits"][0]["run_id"], run)
            await call("answer_run", run_id=run, step="q", answer="Ada")
            self.assertEqual((await call("wait_for_run", run_id=run))["result"], "Ada")
            self.assertEqual((await call("list_runs"))["runs"][0]["run_id"], run)
            self.assertTrue((await client.call_tool("get_run", {"run_id": "none"})).is_error)
