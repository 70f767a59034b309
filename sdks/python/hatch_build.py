"""Adds an already built `crane` to the wheel. Without CRANE_WHEEL_FILES, the wheel has only the SDK.

CRANE_WHEEL_FILES is the absolute path of a directory with `bin/` and maybe `share/`, as packaging/install makes it.
The platform tag says what the program needs. CRANE_WHEEL_PLATFORM replaces it, such as with `manylinux_2_36_x86_64`.
"""

import os
import re
import struct
import sysconfig
from pathlib import Path

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# How the programs of 64-bit, little-endian systems begin, and the numbers of their processors.
ELF, ELF_MACHINES = b"\x7fELF\x02\x01", {62: "x86_64", 183: "aarch64"}
MACH_O, MACH_O_MACHINES = b"\xcf\xfa\xed\xfe", {0x01000007: "x86_64", 0x0100000C: "arm64"}
SHT_GNU_VERNEED = 0x6FFFFFFE
# Where the oldest version of macOS stands in the load commands LC_VERSION_MIN_MACOSX and LC_BUILD_VERSION.
MACOS_VERSION_AT = {0x24: 8, 0x32: 12}


def linux_tag(program: bytes) -> str | None:
    """Returns the tag for the newest version of glibc whose symbols the program uses."""
    machine, table, size, count = struct.unpack_from("<18xH20xQ10xHH", program)
    sections = [struct.unpack_from("<4xI16xQQI", program, table + size * index) for index in range(count)]
    for kind, _, _, link in sections:
        if kind == SHT_GNU_VERNEED and machine in ELF_MACHINES:
            _, start, length, _ = sections[link]
            if minors := re.findall(rb"\0GLIBC_2\.(\d+)", program[start : start + length]):
                return f"manylinux_2_{max(17, *map(int, minors))}_{ELF_MACHINES[machine]}"
    return None


def macos_tag(program: bytes) -> str | None:
    """Returns the tag for the oldest macOS that the program was linked for."""
    machine, count = struct.unpack_from("<4xI8xI", program)
    at = 32
    for _ in range(count):
        command, size = struct.unpack_from("<II", program, at)
        if command in MACOS_VERSION_AT and machine in MACH_O_MACHINES:
            minor, major = struct.unpack_from("<xBH", program, at + MACOS_VERSION_AT[command])
            # Since macOS 11, pip knows only tags whose second number is 0.
            return f"macosx_{major}_{minor if major < 11 else 0}_{MACH_O_MACHINES[machine]}"
        at += size
    return None


def platform_tag(program: bytes) -> str:
    """Returns the program's tag. One of another system, such as Linux with musl, is only for this machine."""
    tag = linux_tag(program) if program.startswith(ELF) else macos_tag(program) if program.startswith(MACH_O) else None
    return tag or re.sub(r"[-.]", "_", sysconfig.get_platform())


class BinaryHook(BuildHookInterface):
    """Adds the program, its man pages and completions, and the platform tag."""

    def initialize(self, version, build_data):
        """Runs before the wheel is written."""
        if not (named := os.environ.get("CRANE_WHEEL_FILES")):
            return
        files = Path(named)
        if not (files.is_absolute() and (files / "bin/crane").is_file()):
            raise ValueError(f'invalid CRANE_WHEEL_FILES "{files}"; use an absolute path that contains bin/crane')
        platform = os.environ.get("CRANE_WHEEL_PLATFORM") or platform_tag((files / "bin/crane").read_bytes())
        build_data["tag"] = f"py3-none-{platform}"
        build_data["pure_python"] = False
        build_data["shared_scripts"] = {str(path): path.name for path in (files / "bin").iterdir()}
        if (files / "share").is_dir():
            build_data["shared_data"] = {str(files / "share"): "share"}
