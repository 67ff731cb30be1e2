"""The daemon's log: LABKIT_HOME/labkitd.log, rotated and with secrets redacted.

Each record is one line, for `grep` and for readers. Values of credential headers, and values that
look like credentials, are never written.
"""

from __future__ import annotations

import logging
import logging.handlers
import os
import re
from pathlib import Path

from labkit.base.output.sanitize import for_terminal

_BYTES_MAX = 2_000_000
_FILES_KEPT = 3
_SECRET = re.compile(
    r"(?i)(x-registry-auth|x-registry-config|authorization|password|passwd|secret|token|"
    r"identitytoken|api[_-]?key)(\"?\s*[:=]\s*\"?)(?:(?:basic|bearer)\s+)?[^\s\",}]+"
)


class Redactor(logging.Filter):
    """A log filter that replaces the values of credential-like names with `***`."""

    def filter(self, record: logging.LogRecord) -> bool:
        text = record.getMessage()
        cleaned = _SECRET.sub(r"\1\2***", text)
        if cleaned != text:
            record.msg, record.args = cleaned, None
        return True


class _PrivateRotatingHandler(logging.handlers.RotatingFileHandler):
    """A rotating handler that creates each file with mode 0600, regardless of the umask."""

    def _open(self):  # type: ignore[no-untyped-def]  # the base class leaves it untyped
        return open(
            self.baseFilename,
            self.mode,
            encoding="utf-8",
            opener=lambda path, flags: os.open(path, flags | os.O_CLOEXEC, 0o600),
        )


class _OneLineFormatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        # Continuation lines are indented, so that logged input cannot pass for another record.
        return for_terminal(super().format(record)).replace("\n", "\n    ")


def start_logging(path: Path, *, level: str = "info", to_stderr: bool = False) -> None:
    """Send all records of `level` and above to `path`, and to stderr in the foreground."""
    handlers: list[logging.Handler] = [
        _PrivateRotatingHandler(path, maxBytes=_BYTES_MAX, backupCount=_FILES_KEPT, delay=False)
    ]
    if to_stderr:
        handlers.append(logging.StreamHandler())
    formatter = _OneLineFormatter("%(asctime)s %(levelname)s %(name)s: %(message)s")
    root = logging.getLogger()
    root.setLevel(level.upper())
    for handler in handlers:
        handler.setFormatter(formatter)
        handler.addFilter(Redactor())
        root.addHandler(handler)
    logging.getLogger("asyncio").setLevel(logging.WARNING)
