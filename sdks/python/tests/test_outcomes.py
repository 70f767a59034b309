"""What a program receives in order to return the result of a run, or to raise its error."""

from collections.abc import Iterator
from typing import Any

import pytest

import crane
from crane._errors import ApiError
from crane._http.transport import Transport

worker = crane.Worker()


class Declined(Exception):
    pass


@crane.step
def large(n: int) -> str:
    return str(n) * 200_000


@worker.workflow
def flow(end: str) -> Any:
    texts = [large(n) for n in range(10)]
    if end == "error":
        raise Declined("no", 7)
    return texts if end == "large" else 1


@pytest.fixture(scope="module", autouse=True)
def server() -> Iterator[None]:
    with crane.testing.server(worker):
        yield


@pytest.fixture
def received(monkeypatch: pytest.MonkeyPatch) -> list[int]:
    """The sizes of all that comes from the routes of runs."""
    sizes: list[int] = []
    request, follow = Transport.request, Transport.follow

    async def counted_request(self: Transport, method: str, path: str, *args: Any, **options: Any) -> Any:
        data, headers = await request(self, method, path, *args, **options)
        sizes.extend([len(data)] if path.startswith("/runs") else [])
        return data, headers

    async def counted_follow(self: Transport, *args: Any, **options: Any) -> Any:
        async for frame in follow(self, *args, **options):
            sizes.append(len(frame.get(b"data", b"")))
            yield frame

    monkeypatch.setattr(Transport, "request", counted_request)
    monkeypatch.setattr(Transport, "follow", counted_follow)
    return sizes


@pytest.mark.parametrize("is_attended", [False, True])
def test_values_of_steps_are_not_downloaded(received: list[int], monkeypatch: pytest.MonkeyPatch, is_attended: bool):
    service = crane._worker.service.service_of(worker)
    monkeypatch.setattr(service, "is_implicit", is_attended)
    assert flow.run("small") == flow.start("small").result() == 1
    with pytest.raises(Declined, match=r"\('no', 7\)"):
        flow.start("error").result()
    assert max(received) < (5000 if is_attended else 2500)


def test_large_result_comes_with_the_summary(received: list[int]):
    assert flow.run("large") == [str(n) * 200_000 for n in range(10)]
    assert 2_000_000 < received[-1] == max(received)


def test_falls_back_for_a_node_that_refuses_the_parameters(monkeypatch: pytest.MonkeyPatch):
    request, refused = Transport.request, []

    async def older(self: Transport, method: str, path: str, *args: Any, **options: Any) -> Any:
        name = "view" if method == "POST" else "wait"
        if path.startswith("/runs") and f"{name}=" in path:
            refused.append(name)
            raise ApiError(
                400, b'{"error_type":"bad_request","detail":"","details":{"parameter":"%b"}}' % name.encode()
            )
        return await request(self, method, path, *args, **options)

    monkeypatch.setattr(Transport, "request", older)
    monkeypatch.setattr(flow._launch.destination().blocking, "_refused", {})
    assert flow.run("small") == flow.start("small").result() == 1
    assert len(flow.start("large").result()) == 10
    failed = flow.start("error")
    for _ in range(2):
        with pytest.raises(Declined, match=r"\('no', 7\)"):
            failed.result()
    assert refused == ["view", "wait"]
