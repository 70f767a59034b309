"""A wrong or later time of day for other processes."""

from pathlib import Path


class Clock:
    """The time of day of the processes that get its `variables`."""

    def __init__(self, file: Path) -> None:
        libraries = list(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
        assert libraries, "missing libfaketime; on Debian, install the package faketime"
        self.file = file
        self.variables = {
            "LD_PRELOAD": str(libraries[0]),
            "FAKETIME_TIMESTAMP_FILE": str(file),
            "FAKETIME_CACHE_DURATION": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",
        }
        self.set(0)

    def set(self, seconds_ahead: int) -> None:
        new = self.file.with_suffix(".new")
        new.write_text(f"{seconds_ahead:+}")
        new.rename(self.file)
