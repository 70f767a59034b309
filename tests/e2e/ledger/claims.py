"""An expense claim, with what its approver will decide and what will go wrong with it."""

from dataclasses import dataclass
from enum import Enum, auto

LIMIT = 50_000
"""The cents above which the application asks for an approval."""


class Decision(Enum):
    NOT_NEEDED = auto()
    APPROVED = auto()
    REJECTED = auto()
    EXPIRED = auto()
    OWN = auto()
    """The claimant tries to approve it, and then a colleague rejects it."""


class Mishap(Enum):
    """Each happens to the first request only."""

    NONE = auto()
    ERROR_AFTER_PAYING = auto()
    LOST_ANSWER = auto()
    GARBLED_ANSWER = auto()
    SLOW_ANSWER = auto()
    SLOW_PAYMENT = auto()
    """The money moves only after the call has timed out, and a search has found nothing."""
    LOST_REQUEST = auto()
    BROKEN_SEARCH = auto()
    """The answer is lost, and every search for the payout fails."""
    BUSY = auto()
    DECLINED = auto()
    REFUSED_BOOKING = auto()
    """The run fails between the payment and its booking."""
    REFUSED_MAIL = auto()
    """The run fails after the booking."""


# Their lengths are different primes, so that all combinations occur, for steps and for tools.
DECISIONS = [Decision.NOT_NEEDED, Decision.APPROVED] * 4 + [Decision.REJECTED, Decision.EXPIRED, Decision.OWN]
MISHAPS = [*Mishap, Mishap.NONE]


@dataclass(frozen=True)
class Claim:
    number: int

    @property
    def decision(self) -> Decision:
        return DECISIONS[self.number % len(DECISIONS)]

    @property
    def mishap(self) -> Mishap:
        return MISHAPS[self.number % len(MISHAPS)]

    @property
    def cents(self) -> int:
        return self.number + 1 + (0 if self.decision is Decision.NOT_NEEDED else LIMIT)

    @property
    def is_due(self) -> bool:
        return self.decision in (Decision.NOT_NEEDED, Decision.APPROVED)

    @property
    def is_repeated(self) -> bool:
        """Whether a person who finds no payout orders a repeat, rather than letting the call fail."""
        return self.number % 2 == 1

    @property
    def way(self) -> str:
        return "tool" if self.number % 3 == 2 else "step"

    def __str__(self) -> str:
        return f"claim {self.number} ({self.way}, {self.decision.name}, {self.mishap.name})"
