"""`labkit report`: one text file to send with a request for help.

The report is built from a list of sources that hold no user data. Logs can still quote a credential
in an error, so whatever looks like one is masked too.
"""

from __future__ import annotations

import json
import platform
import re
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from importlib import metadata
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.base.lab.lab_state import REPAIR_LOG
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.base.variables import ENVIRONMENT
from labkit.base.version import __version__
from labkit.client import Client, is_daemon_running
from labkit.commands.grammar.tree import Call
from labkit.commands.lab.doctor import diagnose, format_findings
from labkit.commands.lab.lab_list import format_labs, list_labs
from labkit.commands.output_file import validate_output_path, write_output
from labkit.records.labs.labs import LessonLab, all_labs

_PACKAGES = (
    "jupyterlab",
    "ipykernel",
    "ipython",
    "ipywidgets",
    "anywidget",
    "papermill",
    "aiohttp",
)
_LOGS = (
    "labkitd.log",
    "labkitd.start",
    "client-errors.log",
    "kernel.log",
    REPAIR_LOG,
    "*/control.log",
)
_LOG_TAIL_BYTES = 32 << 10
_SETTINGS = re.compile(r"LABKIT_\w+|DOCKER_(HOST|CONTEXT)|KUBECONFIG|(?i:(https?|no)_proxy)")

_MASK = "[redacted]"
_SENSITIVE_NAME = r"(?i:passw|passphrase|secret|token|credential|auth|cookie|[_-]key|apikey)"
_SECRET_LENGTH_MIN = 8  # a shorter value, such as "true", is ordinary text elsewhere
_SECRETS = (
    r"(?s)()-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*-----|\Z)",
    r"(?m)^()[A-Za-z0-9+/]{64}$",  # a line of a key whose start was cut off
    r"(://|(?i:_proxy)=(?!\w+://))\S+(?=@)",
    r"(://[^\s?]*\?)\S+",  # a registry's redirect is signed in its query
    r"\b((?:Bearer|Basic) )\S+",
    r"()\b(?:SWMTKN-|SWMKEY-|eyJ|dckr_pat_|gh[pousr]_|github_pat_|glpat-)[\w.+/=-]+",
    rf"""({_SENSITIVE_NAME}[\w-]{{0,40}}["']? ?[=:] ?)(?:"[^"\n]*"|'[^'\n]*'|\S+)""",
    r"(--(?:password|token) )\S+",
)
"""Patterns of secrets. The first group of each is the text before the secret, which is kept."""


def report(call: Call) -> None:
    """Run `labkit report`."""
    target = report_path(call)
    write_report(target, _sections(call.selection.paths, call.client), redact)
    call.surface.out(
        f"Wrote {target}: versions, settings, the doctor's findings and the ends of the logs.\n"
        "Passwords, tokens and keys are masked. It names paths and images, so read it before "
        "you send it.\n"
    )


def report_path(call: Call) -> Path:
    """Return the file that `--output` names, or a new name. Raises CommandError."""
    target = Path(call.flags["output"] or time.strftime("labkit-report-%Y%m%d-%H%M%S.txt"))
    validate_output_path(target)
    return target


def write_report(
    target: Path, sections: Iterable[tuple[str, str]], mask: Callable[[str], str]
) -> None:
    """Write each section's title and its masked text. Raises CommandError."""
    text = "\n".join(f"== {title} ==\n{mask(body).rstrip()}\n" for title, body in sections)
    write_output(target, for_terminal(text))


def redact(text: str) -> str:
    """Mask credentials, and the values of environment variables whose names suggest one."""
    for name, value in ENVIRONMENT.items():
        if re.search(_SENSITIVE_NAME, name) and len(value) >= _SECRET_LENGTH_MIN:
            text = text.replace(value, _MASK)
    for pattern in _SECRETS:
        text = re.sub(pattern, rf"\g<1>{_MASK}", text)
    return text


def _sections(paths: LabPaths, lab: Client) -> Iterator[tuple[str, str]]:
    logs = list(all_log_tails(paths.own))  # first, because a start replaces labkitd.start
    yield "versions", "\n".join(versions())
    names = sorted(filter(_SETTINGS.fullmatch, ENVIRONMENT))
    yield "settings", "\n".join(f"{name}={ENVIRONMENT[name]}" for name in names)
    if labs := format_labs(list_labs(paths)):
        yield "labs", labs
    try:
        yield "doctor", format_findings(diagnose(paths))
        if is_daemon_running(paths):
            yield "status", json.dumps(lab.json("GET", "/v1/status"), indent=1)
    except LabkitError as error:
        yield "error", error.message
    yield from logs


def versions() -> Iterator[str]:
    """Yield the versions of labkit, the system and the packages that it depends on most."""
    yield f"labkit {__version__}"
    yield f"Python {platform.python_version()}"
    yield platform.platform()
    with suppress(OSError):
        yield platform.freedesktop_os_release()["PRETTY_NAME"]
    for package in _PACKAGES:
        with suppress(metadata.PackageNotFoundError):
            yield f"{package} {metadata.version(package)}"


def all_log_tails(own: LabPaths) -> Iterator[tuple[str, str]]:
    """Yield the ends of all labs' logs. They are short for lessons that were left long ago."""
    yield from _log_tails(own.home, _LOG_TAIL_BYTES)
    for rank, lab in enumerate(sorted(all_labs(own), key=LessonLab.used_at, reverse=True)):
        size = _LOG_TAIL_BYTES if rank < 3 else _LOG_TAIL_BYTES // 16
        for name, text in _log_tails(lab.paths.home, size):
            yield f"{lab.name}: {name}", text


def _log_tails(home: Path, size: int) -> Iterator[tuple[str, str]]:
    for pattern in _LOGS:
        for path in sorted(home.glob(pattern)):
            try:
                with open(path, "rb") as file:
                    if file.seek(max(0, path.stat().st_size - size)):
                        file.readline()  # part of a line could hold a secret without its name
                    text = file.read().decode(errors="replace")
            except OSError as error:
                text = f"cannot be read: {error.strerror}"
            yield str(path.relative_to(home)), text
