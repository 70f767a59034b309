"""Finds the program `crane`."""

import os
import shutil
from contextlib import suppress
from importlib import metadata

from .._errors import Error


def binary() -> str:
    """Finds the program `crane`: by CRANE_BIN, then in the package crane-runtime, then on the PATH."""
    if named := os.environ.get("CRANE_BIN"):
        if found := shutil.which(named):
            return os.path.abspath(found)
        raise Error(f'invalid CRANE_BIN "{named}"; set it to the path of the program crane')
    with suppress(metadata.PackageNotFoundError):
        for file in metadata.files("crane-runtime") or ():
            if any(map(file.match, ("bin/crane", "Scripts/crane.exe"))) and os.path.isfile(file.locate()):
                return os.path.abspath(file.locate())
    if found := shutil.which("crane-runtime") or shutil.which("crane"):
        return os.path.abspath(found)
    raise Error(
        "cannot find the program crane; set CRANE_BIN to its path, add it to the PATH, "
        "or install it with `pip install .` at the root of Crane's repository"
    )
