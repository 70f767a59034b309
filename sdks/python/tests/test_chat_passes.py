"""A chat pass of a script. sdks/tests/twins has the scenarios of both SDKs."""

import subprocess
import sys
from pathlib import Path

import pytest

SCRIPT = """
import json, pathlib, crane
from urllib.request import ProxyHandler, Request, build_opener

@crane.workflow(thread={"key": "${input.chat}"})
def repeat(chat: str, text: str) -> str:
    return text

file = pathlib.Path("pass.json")
if not file.exists():
    file.write_text(repeat.chat_pass_sync(input={"chat": "c"}).model_dump_json())
else:
    crane.running()
    repeat.chat_pass_sync(input={"chat": "c"})
    made = json.loads(file.read_text())
    body = json.dumps({"message": {"id": "1", "role": "user", "parts": [{"type": "text", "text": "again"}]}})
    headers = {"Authorization": "Bearer " + made["token"], "Content-Type": "application/json", "Origin": "http://shop"}
    print(build_opener(ProxyHandler({})).open(Request(made["url"] + "/chat/ai-sdk", body.encode(), headers)).read())
"""


def test_outlives_restart_of_embedded_node(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.delenv("CRANE_SERVER", raising=False)
    (tmp_path / "app.py").write_text(SCRIPT)
    first, second = (
        subprocess.run([sys.executable, "app.py"], cwd=tmp_path, capture_output=True, text=True, check=True)
        for _ in range(2)
    )
    assert 'no process serves the workflow "repeat"' in first.stderr
    assert '"delta":"again"' in second.stdout
