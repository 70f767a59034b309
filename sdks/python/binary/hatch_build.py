"""Puts an already built `crane` into the wheel, from where pip installs it beside `python`.

CRANE_BIN is its absolute path. CRANE_WHEEL_PLATFORM replaces this machine's platform tag, for example with
`manylinux_2_17_x86_64.musllinux_1_1_x86_64` for a static build.
"""

import os
import re
import sysconfig
from pathlib import Path

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class BinaryHook(BuildHookInterface):
    """Adds the program and the platform tag."""

    def initialize(self, version, build_data):
        """Runs before the wheel is written."""
        program = Path(os.environ.get("CRANE_BIN", ""))
        if not (program.is_absolute() and program.is_file()):
            raise ValueError(f'invalid CRANE_BIN "{program}"; set it to the absolute path of a built crane')
        platform = os.environ.get("CRANE_WHEEL_PLATFORM") or re.sub(r"[-.]", "_", sysconfig.get_platform())
        build_data["tag"] = f"py3-none-{platform}"
        build_data["pure_python"] = False
        build_data["shared_scripts"] = {str(program): "crane"}
