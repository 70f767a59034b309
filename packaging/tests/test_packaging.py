"""The parts of packaging that need no program. .ci/installs runs these tests with hatchling on PYTHONPATH."""

import os
import pty
import re
import runpy
import shutil
import struct
import subprocess
import sys
import tempfile
import unittest
from contextlib import suppress
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
platform_tag = runpy.run_path(str(ROOT / "sdks/python/hatch_build.py"))["platform_tag"]


class InFolder(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def script(self, name, text):
        (self.folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (self.folder / name).chmod(0o755)

    def environment(self, **more):
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("CRANE_", "PIP_QUIET"))}
        return kept | {"PATH": f"{self.folder}:{os.environ['PATH']}"} | more

    def link(self, source, *options):
        command = ["cc", "-xc", "-", "-o", self.folder / "program", *options]
        subprocess.run(command, input=source, text=True, check=True)
        return self.folder / "program"


class Tags(InFolder):
    def test_linux_has_the_newest_glibc_that_the_program_uses(self):
        program = self.link('const char *text = "\\0GLIBC_2.99"; int main() {}')
        versions = subprocess.check_output(["readelf", "--version-info", program], text=True)
        minor = max(17, *map(int, re.findall(r"GLIBC_2\.(\d+)", versions)))
        self.assertEqual(platform_tag(program.read_bytes()), f"manylinux_2_{minor}_{os.uname().machine}")

    def test_the_processor_is_that_of_the_program(self):
        program = self.link("int main() {}").read_bytes()
        self.assertRegex(platform_tag(program[:18] + b"\xb7\0" + program[20:]), r"^manylinux_2_\d+_aarch64$")

    def test_a_program_without_glibc_promises_nothing(self):
        program = self.link("void _start() {}", "-nostdlib", "-static")
        self.assertEqual(platform_tag(program.read_bytes()), f"linux_{os.uname().machine}")

    def test_macos_has_the_version_that_the_program_was_linked_for(self):
        for processor, command, tag in [
            (0x0100000C, struct.pack("<6I", 0x32, 24, 1, 0x0B0000, 0x0F0500, 0), "macosx_11_0_arm64"),
            (0x01000007, struct.pack("<6I", 0x32, 24, 1, 0x0D0300, 0x0F0500, 0), "macosx_13_0_x86_64"),
            (0x01000007, struct.pack("<4I", 0x24, 16, 0x0A0C00, 0x0F0500), "macosx_10_12_x86_64"),
        ]:
            header = struct.pack("<8I", 0xFEEDFACF, processor, 0, 2, 2, 24 + len(command), 0, 0)
            self.assertEqual(platform_tag(header + struct.pack("<2I16x", 0x1B, 24) + command), tag)


class Progress(InFolder):
    """This Cargo fails, so pip prints what it has held back, but only after its own error."""

    PIP = [sys.executable, "-m", "pip", "install", "--no-build-isolation", "--no-index", "--dry-run", ROOT]

    def setUp(self):
        super().setUp()
        self.script("cargo", "echo Compiling serde >&2; exit 1")

    def is_live(self, output):
        return output.index("Compiling serde") < output.index("subprocess-exited-with-error")

    def through_a_pipe(self, **variables):
        environment = self.environment(**variables)
        return subprocess.run(self.PIP, env=environment, stderr=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True)

    def test_a_pipe_gets_it(self):
        self.assertTrue(self.is_live(self.through_a_pipe().stderr))

    def test_a_quiet_pip_holds_it_back(self):
        self.assertFalse(self.is_live(self.through_a_pipe(PIP_QUIET="1").stderr))

    def test_the_terminal_gets_it_when_pip_writes_to_a_file(self):
        pid, terminal = pty.fork()
        if not pid:
            os.execvpe("sh", ["sh", "-c", '"$@" >"$0" 2>&1', self.folder / "log", *self.PIP], self.environment())
        shown = b""
        with suppress(OSError):
            while more := os.read(terminal, 4096):
                shown += more
        os.waitpid(pid, 0)
        os.close(terminal)
        self.assertIn(b"Compiling serde", shown)


class Versions(InFolder):
    FILES = ["sdks/python/pyproject.toml", "sdks/typescript/package.json", "sdks/typescript/package-lock.json"]

    def check(self, *tag, changed=None):
        for name in ["Cargo.toml", "packaging/release/version", *self.FILES]:
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            copy = Path(shutil.copy(ROOT / name, self.folder / name))
            if name == changed:
                copy.write_text(re.sub(r'(version"? ?[=:] ")', r"\g<1>9", copy.read_text()))
        return subprocess.run([self.folder / "packaging/release/version", *tag], capture_output=True, text=True)

    def test_the_tag_must_match(self):
        version = self.check().stdout.strip()
        self.assertEqual([self.check(tag).returncode for tag in ("", f"v{version}", version, "v99.0.0")], [0, 0, 1, 1])

    def test_the_sdks_must_match(self):
        for name in self.FILES:
            self.assertIn(f"{name} has the version", self.check(changed=name).stderr)


class Build(InFolder):
    def build(self, version):
        """Runs the script with a Cargo whose program uses a symbol of this version of glibc."""
        self.script("rustc", "echo host: some-linux-gnu")
        self.script("cargo", f'echo "$@" >{self.folder}/arguments')
        self.script("readelf", f"echo GLIBC_2.3.4 {version} GLIBC_2.9")
        (self.folder / "some-linux-gnu/dist").mkdir(parents=True, exist_ok=True)
        (self.folder / "some-linux-gnu/dist/crane").touch()
        command = [ROOT / "packaging/release/build", self.folder / "crane"]
        return subprocess.run(command, env=self.environment(CARGO_TARGET_DIR=str(self.folder)), capture_output=True)

    def test_a_program_that_needs_a_newer_glibc_is_refused(self):
        self.assertIn(b"needs glibc 2.29", self.build("GLIBC_2.29").stderr)
        self.assertFalse((self.folder / "crane").exists())
        self.assertEqual(self.build("GLIBC_2.28").returncode, 0)
        self.assertTrue((self.folder / "crane").exists())
        self.assertIn("--target some-linux-gnu.2.28", (self.folder / "arguments").read_text())
