"""Files and settings on their way from a step to its model."""

import json
import sys
from base64 import b64encode
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

import crane
from apps.model import Model, Request, agent, calls_once, results

pytestmark = pytest.mark.server_rule

PNG = b"\x89PNG\r\n\x1a\n" + bytes(range(256))
# It has several chunks in the store.
PDF = b"%PDF-1.7\n" + bytes(range(256)) * 8_000
worker = crane.Worker()


@worker.workflow(name="read")
def read(ctx: crane.sync.Flow, scan: crane.File) -> str:
    return ctx.llm("read", prompt="Read.", files=[scan], temperature=0.25, reasoning="low")


def acknowledge(_: Request) -> str:
    return "seen"


@pytest.fixture(scope="module")
def shared_model() -> Iterator[Model]:
    with Model(acknowledge) as model:
        yield model


@pytest.fixture
def model(shared_model: Model) -> Model:
    shared_model.requests.clear()
    shared_model.script = acknowledge
    return shared_model


@pytest.fixture(scope="module")
def server(shared_model: Model) -> Iterator[crane.testing.Server]:
    command = json.dumps([sys.executable, str(Path(__file__).with_name("camera.py")), b64encode(PNG).decode()])
    config = f'{shared_model.config()}[mcp.camera]\ncommand = {command}\n[tools.http]\nallow = ["127.0.0.1/32"]\n'
    with crane.testing.server(worker, config=config) as server:
        yield server


@pytest.fixture
def client(server: crane.testing.Server) -> Iterator[crane.sync.Client]:
    with server.client() as client:
        yield client


def upload(server: crane.testing.Server, name: str, content: bytes) -> dict[str, Any]:
    response = httpx.post(f"{server.url}/api/v1/files", params={"name": name}, content=content, trust_env=False)
    return response.raise_for_status().json()


def files(request: Request) -> list[str]:
    """The URLs of the files in a request."""
    lists: list[Any] = [message.get("content") for message in request["messages"]]
    parts = [part for content in lists if content and not isinstance(content, str) for part in content]
    return [part.get("image_url", {}).get("url") or part["file"]["file_data"] for part in parts if "text" not in part]


def url(type: str, content: bytes) -> str:
    return f"data:{type};base64,{b64encode(content).decode()}"


def test_a_model_gets_uploads_and_downloads(
    server: crane.testing.Server, client: crane.sync.Client, model: Model
) -> None:
    model.downloads["/logo"] = ("application/octet-stream", PNG)
    scan = upload(server, "scan.pdf", PDF)
    steps = [
        {"id": "logo", "tool": "http", "input": {"url": f"{model.url}/logo"}},
        {"id": "read", "tool": "llm", "input": {"prompt": "Read.", "files": ["${input.scan}", "${steps.logo.output}"]}},
    ]
    # The bytes of the scan would need a million tokens.
    run = client.wait(client.submit({"steps": steps, "budget": {"tokens": 20_000}}, input={"scan": scan}))
    assert run.status == "completed", run.error
    assert files(model.bodies[0]) == [url("application/pdf", PDF), url("image/png", PNG)]
    assert sum(len(json.dumps(event.data)) for event in client.events(run)) < 20_000
    shown = httpx.get(f"{server.url}/api/v1/runs/{run.run_id}/steps/read/messages", trust_env=False).json()
    assert shown[0]["files"] == [scan, {"name": "file.png", "type": "image/png", "bytes": len(PNG)}]


def test_a_workflow_passes_files_and_settings(
    server: crane.testing.Server, client: crane.sync.Client, model: Model
) -> None:
    run = client.wait(client.submit(workflow="read", input={"scan": upload(server, "scan.png", PNG)}))
    assert run.result == "seen", run.error
    request = model.bodies[0]
    assert files(request) == [url("image/png", PNG)]
    assert (request["temperature"], request["reasoning_effort"]) == (0.25, "low")


def test_the_images_of_results_are_images(
    server: crane.testing.Server, client: crane.sync.Client, model: Model
) -> None:
    chart = upload(server, "chart.png", PNG + b"chart")
    invented = {"$file": {**chart["$file"], "id": "0" * 32}}
    model.script = calls_once(("camera__shoot", {}), ("echo", {"chart": chart}), ("echo", {"chart": invented}))
    run = client.wait(client.submit(agent(tools=[{"name": "camera.shoot", "approve": "never"}, "echo"])))
    assert run.status == "completed", run.error
    assert files(model.bodies[1]) == [url("image/png", PNG), url("image/png", PNG + b"chart")]
    shot, _, unknown = results(model.bodies[1])
    assert "[image 1]" in shot and "iVBOR" not in shot and "cannot be shown" in unknown
    assert client.output(run, "chat.1.1")["content"][0]["data"] == b64encode(PNG).decode()


@pytest.mark.parametrize(
    ("forged", "problem"),
    [({"id": "0" * 32}, "file not found"), ({"type": "application/pdf"}, "its value says"), ({"bytes": 1}, "says 1")],
)
def test_a_wrong_file_fails_its_turn_and_not_the_chat(
    forged: dict[str, object], problem: str, server: crane.testing.Server, client: crane.sync.Client, model: Model
) -> None:
    def turn(last: crane.Run | None, *files: object) -> crane.Run:
        plan = agent(**{"files": files, "continue": last and {"run": last.run_id, "step": "chat"}})
        return client.wait(client.submit(plan))

    photo = upload(server, "photo.png", PNG)
    wrong = turn(turn(None, photo), {"$file": {**photo["$file"], **forged}})
    assert problem in str(wrong.error) and len(model.bodies) == 1
    assert turn(wrong).status == "completed"
    assert files(model.bodies[1]) == [url("image/png", PNG)]


def test_the_first_bytes_decide_what_a_file_is(client: crane.sync.Client, model: Model) -> None:
    jpeg = b"\xff\xd8\xff\xe0"
    uploads = [
        client.upload(PDF[:99], name="scan"),
        client.upload(jpeg, name="a.jfif"),
        client.upload(jpeg, name="a", type="image/jpg"),
        client.upload(PNG, name="a.jpg"),
        client.upload(b"lamp,3", name="a.csv", type="application/vnd.ms-excel"),
    ]
    run = client.wait(client.submit(agent(files=[file.to_json() for file in uploads])))
    assert run.status == "completed", run.error
    photo = url("image/jpeg", jpeg)
    assert files(model.bodies[0]) == [url("application/pdf", PDF[:99]), photo, photo, url("image/png", PNG)]
    assert "lamp,3" in json.dumps(model.bodies[0])


@pytest.mark.parametrize(
    ("name", "content", "problem"),
    [
        ("a.docx", b"PK", "wordprocessingml.document; if that is wrong"),
        ("a.zip", b"PK", 'no model can read "a.zip"'),
        ("e.png", b"", "is empty"),
        ("a.pdf", b"<html>", "is not a PDF"),
    ],
)
def test_an_unreadable_file_is_not_sent_and_its_message_stays(
    name: str, content: bytes, problem: str, client: crane.sync.Client, model: Model
) -> None:
    file = client.upload(content, name=name).to_json()
    wrong = client.wait(client.submit(agent(prompt="See this.", files=[file])))
    assert problem in str(wrong.error) and not model.bodies
    after = client.wait(client.submit(agent(**{"continue": {"run": wrong.run_id, "step": "chat"}})))
    assert after.status == "completed", after.error
    assert "cannot be shown them.]\nSee this." in model.bodies[0]["messages"][0]["content"]
