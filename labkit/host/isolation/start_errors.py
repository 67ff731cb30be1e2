"""Errors for a process that failed to start, worded as Docker's clients expect.

The message determines the exit code of `docker run`; see StartFailure. It says labkit where Docker
says runc; clients match on the rest.
"""

from __future__ import annotations

import errno
import os

from labkit.base.errors import StartFailure
from labkit.host.isolation.spec import Step

_CONTAINER = (
    "failed to create task for container: failed to create shim task: OCI runtime create failed: "
    "labkit create failed: unable to start container process: error during container init: "
)
_EXEC = "OCI runtime exec failed: exec failed: unable to start container process: "

_MISMATCH = (
    "Are you trying to mount a directory onto a file (or vice-versa)? Check if the specified host "
    "path exists and is the expected type"
)

_HINTS = {
    "mount": "the left side of -v is a path on the lab host, the right side one in the container",
    "find program": "the image has no such program; `docker run --entrypoint sh IMAGE` if it has a "
    "shell, or check the spelling",
    "stat program": "the path is looked up inside the container, not on your machine",
    "change directory": "the working directory must exist inside the container",
    "change user": "a lab without root has only one user ID until it is given a range: "
    "`labkit doctor` shows this lab's IDs, and `labkit setup` adds a range",
    "apply AppArmor profile": "the profile must be loaded: `apparmor_parser -r FILE`, as root; "
    "/sys/kernel/security/apparmor/profiles lists them",
    "start the process": "raise --memory: the limit also covers the memory needed to start "
    "the container",
}


class ContainerStartFailure(StartFailure):
    """A StartFailure with the start steps that were performed; the last one failed."""

    def __init__(self, message: str, *, hint: str | None = None) -> None:
        super().__init__(message, hint=hint)
        self.steps: tuple[Step, ...] = ()


def _reason(number: int) -> str:
    return os.strerror(number)[:1].lower() + os.strerror(number)[1:]


def format_start_error(step: str, number: int, detail: str) -> str:
    """Return the error message for a failed start step, worded as by Docker and runc."""
    reason = _reason(number)
    if step == "find program":
        return f'exec: "{detail}": executable file not found in $PATH'
    if step == "stat program":
        return f'exec: "{detail}": stat {detail}: {reason}'
    if step == "exec" and number in (errno.EACCES, errno.EISDIR):
        return f'exec: "{detail}": {reason}'
    if step == "exec":
        return f"exec {detail}: {reason}"
    if step == "change directory":
        if number == errno.EXDEV:
            return f"{detail} -- possible container breakout detected"
        return f'chdir to cwd ("{detail}") set in config.json failed: {reason}'
    if step == "apply AppArmor profile":
        file = "/proc/thread-self/attr/apparmor/exec"
        return f"unable to apply apparmor profile {detail}: write {file}: {reason}"
    if step == "mount":
        target, _, description = detail.partition("\x1f")
        source, _, operation = (
            description.partition(": ") if description.startswith("/") else (description, "", "")
        )
        cause = f"{operation}: {reason}" if operation else reason
        return f'error mounting "{source}" to rootfs at "{target}": {cause}'
    if step == "change user" and number == errno.EINVAL:
        # Other clients do not show hints.
        return f"{step}: {detail}: {reason} (the lab has no such ID; see `labkit doctor`)"
    return f"{step}: {detail}: {reason}"


def failure_from(
    status: int, text: bytes, steps: tuple[Step, ...], *, is_exec: bool
) -> ContainerStartFailure:
    """Return the error for a shim's FAILED event or failed RELEASE request.

    `text` is the step name and its object, separated by a NUL byte.
    """
    step, _, detail = text.rstrip(b"\0").decode("utf-8", "replace").partition("\0")
    number = -status
    prefix = _EXEC if is_exec else _CONTAINER
    # Docker's daemon appends this to the runtime's message.
    mismatch = f": {_MISMATCH}" if number == errno.ENOTDIR and step == "mount" else ""
    failure = ContainerStartFailure(
        f"{prefix}{format_start_error(step, number, detail)}{mismatch}",
        hint=_HINTS.get(step),
    )
    failure.steps = steps
    return failure
