"""The tokens of the shared node."""

from kit import Node
from kit.programs import run_crane

ROLES = {"olga": "admin", "app": "submit", "tess": "approve"}


def token(name: str) -> str:
    return name * 12


def crane_as(name: str, node: Node, *arguments: str, code: int = 0) -> str:
    ended = run_crane(node.folder, *arguments, "--server", node.url, code=code, variables={"CRANE_TOKEN": token(name)})
    return ended.stdout + ended.stderr
