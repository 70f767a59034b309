"""The chats of tests/stores/stopped.tar.gz show what they have shown, and their agent knows its stopped turn."""

from pathlib import Path

import httpx
import stores
from kit.model import Model, parrot
from kit.web_client import bearer

APPLICATION = (Path(__file__).parent / "stopped/talks.py").read_text()
ANSWERS = [
    ("completed", []),
    ("completed", ["Hm.", "Tea is hot.", "https://example.com/tea"]),
    ("stopped", ["Hm.", "Tea is"]),
    ("failed", []),
]


def test_stopped_answers_stay_and_their_threads_go_on(tmp_path: Path) -> None:
    with (
        Model(parrot) as model,
        stores.node("stopped", tmp_path, model.config()) as node,
        stores.worker(node, APPLICATION) as worker,
        httpx.Client(base_url=node.url, timeout=60) as http,
    ):
        client = worker.client
        for chat in ("first", "second"):
            order = {"workflow": "talk", "input": {"chat": chat}, "reasoning": True}
            token = http.post("/api/v1/passes", json=order).json()["token"]
            answers = http.get("/chat/messages", headers=bearer(token)).json()[1::2]
            assert [
                (one["metadata"]["status"], [part.get("text") or part["url"] for part in one["parts"]])
                for one in answers
            ] == ANSWERS
            assert [warning.kind for warning in client.get(answers[0]["id"]).warnings] == ["hidden_answer"]

            run = http.post("/api/v1/runs", json={"workflow": "talk", "input": {"chat": chat, "text": "More"}}).json()
            heard = worker.finish(run["run_id"]).result
            assert [text in heard for text in ("Explain", "Repeat", "Count", "More")] == [True, True, False, True]
