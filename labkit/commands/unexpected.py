"""The last handler of the terminal and the magics, for exceptions that no command expects."""

from __future__ import annotations

import errno
import os
import time
import traceback
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.version import __version__
from labkit.records.course.course_copy import learner_lab

_LOG_NAME = "client-errors.log"
_LOG_MAX_BYTES = 1 << 20


def report_unexpected(error: Exception) -> CommandError:
    """Log where `error` was raised, and return the one-sentence error to print in its place.

    Exception messages, arguments and source lines can quote a token or a password, so neither the
    sentence nor the log holds them.
    """
    if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
        return CommandError(
            f"the disk is full: {describe_os_error(error)}",
            hint="free some space (`df -h` shows which disk), and run the command again",
        )
    return CommandError(
        f"the command failed: {log_internal_error(error)}",
        hint="check the command's arguments and files; if they are right, report this as a bug",
    )


def log_internal_error(error: Exception, *, is_in_rule: bool = False) -> str:
    """Log where `error` was raised, and return a clause that names it and the log.

    The error of a rule of advice or diagnosis is marked, because it has failed no command.
    """
    reason = f"internal error ({type(error).__name__})"
    if isinstance(error, OSError) and error.errno:
        reason = describe_os_error(error)
    path = learner_lab().home / _LOG_NAME
    header = f"{time.strftime('%FT%T%z')} labkit {__version__}"
    header += ", in a rule" if is_in_rule else ""
    try:
        _append(path, f"{header}\n{_stack_trace(error)}\n")
    except OSError as log_error:
        return f"{reason}; its stack trace could not be saved ({describe_os_error(log_error)})"
    return f"{reason}; its stack trace is in {path}"


def describe_os_error(error: OSError) -> str:
    """Return the file and the reason of a failed system call, worded as Go programs do."""
    reason = os.strerror(error.errno).lower() if error.errno else type(error).__name__
    return f"open {error.filename}: {reason}" if error.filename else reason


def _stack_trace(error: BaseException) -> str:
    lines = []
    chain: list[BaseException] = []
    cause: BaseException | None = error
    while cause is not None and cause not in chain:
        chain.append(cause)
        lines.append(f"{'caused by ' * (cause is not error)}{type(cause).__name__}\n")
        lines += [
            f"  {frame.f_code.co_filename}:{line} in {frame.f_code.co_qualname}\n"
            for frame, line in traceback.walk_tb(cause.__traceback__)
        ]
        cause = cause.__cause__ or cause.__context__
    return "".join(lines)


def _append(path: Path, text: str) -> None:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_NOFOLLOW, 0o600)
    with open(descriptor, "w", encoding="utf-8", errors="backslashreplace") as log:
        if os.fstat(descriptor).st_size > _LOG_MAX_BYTES:
            log.truncate(0)
        log.write(text)
