"""The few lines of a failed command's output that say why it failed."""

from __future__ import annotations

import re

_MAX_LINES = 4
_MAX_WIDTH = 300
# BuildKit repeats the failed step's log, and ends with a line that gives only the exit status.
_FAILED_STEP = re.compile(r"^------\n > (.*):\n((?:.*\n)+?)------$", re.MULTILINE)
_TIMESTAMP = re.compile(r"^(#\d+ )?\d+\.\d+( |$)")
_ERROR = re.compile(
    r"(?i)error\b|^E: |\b(fatal|failed|cannot|can't|unable|denied|refused|invalid|unknown"
    r"|not found|not allowed|no such)\b|\*\*\*"
)
_NOISE = re.compile(
    r"try next: |exit code \d+$|Run '.* --help'|Unable to find image"
    r"|npm (error|error 404|notice.*)$|debconf: |#\d+ (ERROR|\[)| *\d+ \||[ |]*\^+$"
)


def error_excerpt(output: str) -> str:
    """Return the first lines that report an error, or else the last lines."""
    if failed_step := _FAILED_STEP.search(output):
        number = re.search(rf"(?m)^(#\d+) {re.escape(failed_step[1])}$", output)
        whole_log = re.findall(rf"(?m)^{number[1]} \d+\.\d+ .*", output) if number else []
        log = [_TIMESTAMP.sub("", line) for line in whole_log or failed_step[2].splitlines()]
        return f"{_excerpt(log)}\nin the step {failed_step[1][:_MAX_WIDTH]}".lstrip()
    return _excerpt(output.splitlines())


def _excerpt(lines: list[str]) -> str:
    lines = [line.strip() for line in lines if line.strip() and not _NOISE.match(line)]
    errors = [line for line in dict.fromkeys(lines) if _ERROR.search(line)]
    chosen = errors[:_MAX_LINES] if errors and len(lines) > _MAX_LINES else lines[-_MAX_LINES:]
    return "\n".join(line[:_MAX_WIDTH] for line in chosen)
