"""The lines of a program's log that a person would read to learn why it failed."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from labkit.client.diagnosis.findings import shortened

LINES_READ = 200
"""How much of a log's end is searched. A stack trace can put its first error far from the end."""
_GAP = "…"
_LINES_SHOWN = 8
_BEFORE_ERROR, _AFTER_ERROR, _AT_END = 2, 2, 4
_ERROR = re.compile(r"(?i)error|fatal|emerg|panic|exception|fail|denied|forbidden|cannot|can't")
_WRONG_USAGE = re.compile(
    r"(?i)\b(unrecogni[sz]ed|unknown|invalid|illegal|bad|no such) (option|flag|argument)"
    r"|flag provided but not defined|(needs|requires) an argument"
)
_USAGE = re.compile(r"(?i)usage(:| of )")
_USAGE_DETAIL = re.compile(r"[\s-]|[A-Z][\w ]*:$")
"""An option, an indented line or a heading of a usage page."""
_WARNING = re.compile(r"\bWARN(ING)?\b|\[warn\]")
_FRAME = re.compile(r"\s+at \S|#\d+ ")
"""A line of a stack trace that begins with the innermost call, as in Node.js, Java and PHP."""


def _is_error(line: str) -> bool:
    error = _ERROR.search(line) or _WRONG_USAGE.search(line)
    return bool(error and not line[0].isspace() and not _WARNING.search(line, 0, error.start()))


def last_lines(log: str, count: int) -> str:
    """Return the end of a log."""
    return "".join(log.splitlines(keepends=True)[-count:])


def last_error(log: str) -> str:
    """Return the last line near the end of a log that reports an error, or ""."""
    lines = [line for line in log.splitlines() if line.strip()][-20:]
    return next(filter(_is_error, reversed(lines)), "")


def log_excerpt(log: str) -> tuple[str, ...]:
    """Return a short log whole, and of a longer one the first error, the last two and the end.

    An error comes with the lines around it, which often have its place and its reason.
    """
    lines = _without_repeats(list(_without_usage_details(_readable_lines(log))))
    errors = [number for number, line in enumerate(lines) if _is_error(line)]
    end = len(lines)
    start = max(0, end - _LINES_SHOWN)
    if errors and start:
        start = max(0, errors[0] - _BEFORE_ERROR)
    shown = set(range(start, end))
    if len(shown) > _LINES_SHOWN:
        shown &= {*range(start, errors[0] + _AFTER_ERROR + 1), *errors[-2:], errors[-1] + 1}
        shown.update(range(end - _AT_END, end))
    excerpt = []
    for number in range(start, end):
        if number in shown or {number - 1, number + 1} <= shown:
            excerpt.append(lines[number])
        elif number - 1 in shown:
            excerpt.append(_GAP)
    return tuple(excerpt)


def _readable_lines(log: str) -> Iterator[str]:
    """Yield the lines that have words, and of each stack trace only the innermost call."""
    is_in_trace = False
    for raw in log.splitlines()[-LINES_READ:]:
        line = shortened(raw).expandtabs(4).rstrip()
        is_frame = bool(_FRAME.match(line))
        if re.search(r"\w", line) and not (is_frame and is_in_trace):
            yield line
        is_in_trace = is_frame


def _without_usage_details(lines: Iterable[str]) -> Iterator[str]:
    """Shorten each usage page, which would push the complaint above it out of an excerpt."""
    is_in_page = False
    for line in lines:
        if is_in_page and _USAGE_DETAIL.match(line):
            continue
        has_failed = line.startswith("Traceback") or _is_error(line)
        is_in_page = bool(_USAGE.match(line)) or (is_in_page and not has_failed)
        yield line


def _without_repeats(lines: Sequence[str]) -> list[str]:
    """Keep the last of the lines that differ only in numbers, as after retries and restarts."""
    last = {re.sub(r"\d+", "0", line): number for number, line in enumerate(lines)}
    return [lines[number] for number in sorted(last.values())]
