"""A workflow that takes a file and returns another one."""

# prints: DEAR ADA
from pathlib import Path

import crane

Path("letter.txt").write_text("Dear Ada")


@crane.step
def shout(letter: crane.File) -> crane.File:
    return crane.File.from_bytes(letter.read().upper(), "loud.txt")


@crane.workflow
def publish(letter: crane.File) -> crane.File:
    return shout(letter)


publish.run(crane.File.from_path("letter.txt")).save("loud.txt")
print(Path("loud.txt").read_text())
