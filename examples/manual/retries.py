# prints: cancelled room 7 in Lisbon
# prints: visa has expired
import crane


class Declined(crane.Permanent):  # never retried
    pass


@crane.step
def unbook(city: str, output: str | None = None) -> None:  # the call's arguments, and its result
    print(f"cancelled {output} in {city}")


@crane.step(retry=5, undo=unbook)
def book(city: str) -> str:
    if crane.current().attempt == 1:
        raise ConnectionError("the hotel is busy")
    return "room 7"


@crane.step(idempotent=False)  # gets one attempt
def charge(card: str) -> None:
    raise Declined(f"{card} has expired")


@crane.workflow
def trip(city: str, card: str) -> None:
    book(city)
    charge(card)


try:
    trip.run("Lisbon", "visa")
except Declined as error:
    print(error)
