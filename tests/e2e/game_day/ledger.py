"""A bank that knows nothing of Crane, takes no idempotency keys, and books whatever it is sent."""

import math
import threading
import time
import uuid
from dataclasses import dataclass, field

from kit import Request, Response, Server


@dataclass
class Booking:
    entry: str
    receipt: str = field(default_factory=lambda: str(uuid.uuid4()))
    began: float = field(default_factory=time.monotonic)
    ended: float = math.inf


class Ledger(Server):
    """Books the entry in a request's path. If that has a gate, the receipt waits until the gate is set."""

    def __init__(self) -> None:
        self.bookings: list[Booking] = []
        self.gates: dict[str, threading.Event] = {}
        super().__init__(self._book)

    def in_progress(self) -> set[str]:
        return {booking.entry for booking in self.bookings if booking.ended == math.inf}

    def _book(self, request: Request) -> Response:
        self.bookings.append(booking := Booking(request.path[1:]))
        if gate := self.gates.get(booking.entry):
            gate.wait()
        booking.ended = time.monotonic()
        return Response(body=booking.receipt.encode())
