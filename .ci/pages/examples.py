"""Runs each example of the manual in a new directory with its own network. .ci/pages/examples prepares them.

* An example must succeed, and the text of each of its comments `prints: TEXT` must be part of its output.
* None of its runs may get a warning.
* Its comments `run: COMMAND` replace the usual command. They run in order, with the functions of setup.bash.
* The directory has a copy of all examples, in which NAME.mts is compiled to NAME.mjs.
* NAME.toml, if it exists, is its `crane.toml`. Otherwise, the model `local` is the fake of outside.py.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
COMMANDS = {".py": "python {}.py", ".mts": "node {}.mjs", ".yaml": "crane run {}.yaml"}
READS_CLOCK = "import crane, time; crane.workflow(lambda: time.time(), name='late').run(); print(1)  # prints: 1"


def comments(word: str, source: str) -> list[str]:
    return re.findall(rf"(?m)(?:#|//) {word}: (.*\S)", source)


def problem(example: Path) -> str | None:
    """Runs an example, and returns what is wrong with it."""
    source = example.read_text()
    if not (expected := comments("prints", source)):
        return "it has no comment `prints: TEXT`"
    script = [f". '{HERE}/setup.bash' example", "with_model &>outside.log"]
    script += [f"cp {file.name} crane.toml" for file in example.parent.glob(f"{example.stem.replace('_', '?')}.toml")]
    script += comments("run", source) or [COMMANDS[example.suffix].format(example.stem)]
    command = [str(HERE.parent / "isolated"), "120", "bash", "-euo", "pipefail", "-c", "\n".join(script)]
    # Node looks for packages in the directories above.
    with tempfile.TemporaryDirectory(dir=example.parent.parent) as folder:
        shutil.copytree(example.parent, folder, dirs_exist_ok=True)
        ended = subprocess.run(
            command, cwd=folder, input="", stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
    if ended.returncode:
        return f"it ended with {ended.returncode}:\n{ended.stdout[-2500:]}"
    if warning := re.search(r"(has the warning|ReplayWarning).*", ended.stdout):
        return f"a run {warning[0]}"
    if missing := [text for text in expected if text not in ended.stdout]:
        return f"it did not print {missing}:\n{ended.stdout[-2500:]}"
    return None


def control(folder: Path) -> None:
    folder.mkdir()
    for broken in ("print(1)", "print(1)  # prints: 2", "print(1); exit(1)  # prints: 1", READS_CLOCK):
        (folder / "broken.py").write_text(broken)
        found = problem(folder / "broken.py")
        assert found and ("unrecorded_read" in found) == (broken == READS_CLOCK), f"not noticed: {broken}"


def main(folder: Path, chosen: list[str]) -> None:
    examples = [folder / Path(file).name for file in chosen]
    if not examples:
        control(folder.with_name("control"))
        examples = sorted(file for file in folder.iterdir() if file.suffix in COMMANDS)
    with ThreadPoolExecutor(2) as pool:
        results = zip(examples, pool.map(problem, examples), strict=True)
    if errors := [f"examples/manual/{example.name} FAILED: {text}" for example, text in results if text]:
        sys.exit("\n".join(errors))
    print(f"{len(examples)} examples")


main(Path(sys.argv[1]), sys.argv[2:])
