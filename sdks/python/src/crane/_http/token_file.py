"""The token that the environment gives: CRANE_TOKEN, or the file CRANE_TOKEN_FILE, which another program renews."""

import codecs
import functools
import os
import re
from contextlib import suppress


class TokenFile:
    """It is read for each request, so no open connection goes on with an old token. Threads share it."""

    def __init__(self, path: str) -> None:
        self.was_accepted = False
        """Whether a request with one of its tokens has succeeded. If none has, it may be the wrong file."""
        self._path = path
        try:
            self._last = self._parse(self._content())
        except (OSError, ValueError) as error:
            reason = error.strerror if isinstance(error, OSError) else error
            # The path is not shown, since it may be the token itself.
            raise ValueError(f"CRANE_TOKEN_FILE must name a file with a token: {reason}") from None
        # A pipe can be read only once.
        self._is_renewed = os.path.isfile(path)

    def read(self) -> str:
        """The present token. While the file is being replaced, that is the one before."""
        if self._is_renewed:
            with suppress(OSError, ValueError):
                if (content := self._content()) != self._last[0]:
                    self._last = self._parse(content)
        return self._last[1]

    def _content(self) -> bytes:
        with open(self._path, "rb", buffering=0) as file:
            return file.readall()

    @staticmethod
    def _parse(content: bytes) -> tuple[bytes, str]:
        # Windows PowerShell writes UTF-16.
        is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
        token = content.decode("utf-16" if is_wide else "utf-8-sig", errors="replace").strip()
        if not re.fullmatch("[!-~]+", token):
            raise ValueError("it must hold one word of visible ASCII" if token else "it is empty")
        return content, token


Token = str | TokenFile

_shared = functools.lru_cache(maxsize=16)(TokenFile)


def default_token() -> Token:
    """The token of the environment, or "". Raises `ValueError` for a file that has never held one."""
    token, path = os.environ.get("CRANE_TOKEN", "").strip(), os.environ.get("CRANE_TOKEN_FILE")
    return _shared(os.path.abspath(path)) if path and not token else token
