"""What happens to Crane's processes while the claims are paid.

A fault is a context manager around the arrival of some claims: it prepares before they are submitted, and strikes
afterwards. rewinds.py has what happens to the store.
"""

from collections.abc import Callable, Generator, Sequence
from contextlib import AbstractContextManager, contextmanager
from datetime import UTC, datetime
from itertools import count

from company import Company
from kit import Process
from office import Office

Fault = Callable[[Office], AbstractContextManager[None]]

_turns = count()
VICTIMS: dict[str, Callable[[Company], Sequence[Process]]] = {
    "a worker": lambda company: [company.workers[next(_turns) % len(company.workers)]],
    "a node": lambda company: [company.nodes[next(_turns) % len(company.nodes)]],
    "all workers": lambda company: company.workers,
    "all nodes": lambda company: company.nodes,
    "everything": lambda company: [*company.workers, *company.nodes],
}
MOMENTS: dict[str, Callable[[Company], AbstractContextManager[Callable[[], bool]]]] = {
    "a payment": lambda company: company.bank.holding("/pay"),
    "a look-up": lambda company: company.bank.holding("/search"),
    "a transaction": lambda company: company.bank.holding("/period"),
    "a commit": lambda company: company.books.holding(),
}


def kill(victims: str, during: str) -> Fault:
    """Kills processes while some claims are held at that moment and the others go on, and starts them again."""

    @contextmanager
    def fault(office: Office) -> Generator[None]:
        processes = VICTIMS[victims](office.company)
        with _killing(office, processes, during):
            yield
        start(office, processes)

    return fault


@contextmanager
def lose_all_workers(office: Office) -> Generator[None]:
    """Kills the workers during a payment. They stay away until a person is asked without a look-up."""
    with _killing(office, office.company.workers, "a payment"):
        yield
    left = datetime.now(UTC)
    office.work_until(lambda: any(one.since > left and not one.searches for one in office.questions.values()))
    start(office, office.company.workers)
    office.absences.append((left, datetime.now(UTC)))


@contextmanager
def _killing(office: Office, processes: Sequence[Process], moment: str) -> Generator[None]:
    with MOMENTS[moment](office.company) as has_come:
        yield
        office.work_until(has_come, lambda: f"no claim has reached {moment}:\n{office.company.workers[0].log[-3000:]}")
        for process in processes:
            process.check_alive()
            process.kill()
            office.counts["killed workers" if process in office.company.workers else "killed nodes"] += 1


def start(office: Office, processes: Sequence[Process]) -> None:
    for process in processes:
        process.start()
    for node in office.company.nodes:
        node.ready()
    office.work_until(office.has_workers)
