"""Plans as the client accepts them. Only the server parses YAML."""

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from .._serialization.values import well_formed

YAML = "application/yaml"

Plan = Sequence[Mapping[str, Any]] | Mapping[str, Any]
"""A list of steps, or a whole plan."""

YamlPlan = str | os.PathLike[str]
"""A string with the YAML of a plan, or the path of a file with it."""


def document(plan: Plan | None) -> Mapping[str, Any] | None:
    """Returns the whole plan for a list of steps."""
    return {"steps": plan} if isinstance(plan, Sequence) else plan


def read_yaml(plan: YamlPlan) -> bytes:
    """Returns the body of a request. Raises `ValueError` for a string that looks like a name or a prompt."""
    if not isinstance(plan, str):
        return Path(plan).read_bytes()
    if "\n" not in plan and not re.search(r"""steps["']?\s*:""", plan):
        raise ValueError(
            f'invalid plan "{plan:.40}"; a string must contain YAML. Pass a file as Path("plan.yaml"), '
            "or use plan_name= or prompt= with submit"
        )
    return well_formed(plan).encode()
