"""Threads of the workflow `notes`, of which a test knows every value."""

from dataclasses import dataclass, field

from deployments import Deployment
from growing import prose


@dataclass
class Notebook:
    site: Deployment
    key: str = "a"
    tenant: str = ""
    state: list[str] = field(default_factory=list[str])
    arguments: dict[str, object] = field(default_factory=dict[str, object])
    """What the first step of each run has got."""

    @property
    def query(self) -> str:
        return f"key={self.key}" + (f"&tenant={self.tenant}" if self.tenant else "")

    def write(self, text: str, aside: str = "") -> str:
        labels = {"customer": self.tenant} if self.tenant else {}
        run = self.site.run("notes", labels, key=self.key, text=text, aside=aside)
        self.state.append(text)
        self.arguments[run] = {"history": [*self.state, aside], "size": 2}
        return run

    def grow(self, turns: int, size: int = 12_000) -> "Notebook":
        """Adds the texts that all notebooks have in these turns. Cuts can fall inside their characters."""
        for _ in range(turns):
            self.write(prose(len(self.state), size).replace("f", "€"))
        return self

    def check(self) -> None:
        """Requires that every node returns the state, and the arguments of each turn."""
        for at in range(len(self.site.nodes)):
            # pytest would take minutes to explain a difference of such values.
            is_whole = self.site.api("GET", f"/threads/notes?{self.query}", at=at)["state"] == self.state
            assert is_whole, f"the state at node {at}"
            for run, arguments in self.arguments.items():
                is_whole = self.site.api("GET", f"/runs/{run}/steps/notes.look.1/input", at=at) == arguments
                assert is_whole, f"{run} at node {at}"
