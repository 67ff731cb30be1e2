"""Verdicts on availability. Behind a load balancer, one answered request proves nothing."""

from __future__ import annotations

import shlex
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import replace

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import record_command, recording
from labkit.lessons.checks.state.engine_view import ExecResult

REQUESTS = 30
"""If a quarter of all requests fail at random, this many all succeed once in 5,600 times."""
_BATCH = 5
# One limit for a batch: BusyBox's `timeout` leaves a zombie in a client whose PID 1 only sleeps.
_BATCH_TIMEOUT_S = 12
_SCRIPT = """set -f; for _ in $(seq {count}); do
if page=$(exec wget -qO- {arguments} 2>&1); then
case $page in *{text}*) echo answered; continue; esac; page="another page: $page";
fi; echo failed $page | cut -c -200; done""".replace("\n", " ")
# Finding the client and starting a command in it costs more than a batch, so one runs several.
_REPEAT = 'for _ in $(seq {count}); do "$@" || exit; done'


def expect_no_failures(
    answered: int, failed: int, *, hint: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict that passes if at least REQUESTS requests were sent, and none failed."""
    if not failed and answered < REQUESTS:
        expected = f"at least {REQUESTS} requests"
        return expect(False, expected=expected, found=f"only {answered} were sent", weight=weight)
    return expect(
        not failed,
        expected="every request is answered",
        found=f"{failed} of {answered + failed} requests failed",
        hint=hint,
        weight=weight,
    )


def expect_available(
    shell: Callable[[Sequence[str]], ExecResult],
    arguments: str,
    text: str = "",
    *,
    hint: str = "",
    weight: float = 1.0,
) -> Verdict:
    """Run `wget -qO- ARGUMENTS` REQUESTS times. Each must succeed, with `text` in its page.

    `shell` runs a command in the client. The requests end early if one hangs, or if the first
    few all fail.
    """
    script = _SCRIPT.format(count=_BATCH, arguments=arguments, text=shlex.quote(text))
    answered = 0
    failures: Counter[str] = Counter()
    batch = ["timeout", str(_BATCH_TIMEOUT_S), "sh", "-c", script]
    for batches in (1, REQUESTS // _BATCH - 1):
        with recording():
            result = shell(["sh", "-c", _REPEAT.format(count=batches), "sh", *batch])
        lines = result.stdout.splitlines()
        reasons = [line.partition(" ")[2] for line in lines if line.startswith("failed")]
        answered += lines.count("answered")
        failures.update(reason or "no response" for reason in reasons)
        if lines.count("answered") + len(reasons) < batches * _BATCH:
            has_timed_out = result.exit_code in (124, 143)  # from coreutils, and from BusyBox
            failures["it timed out" if has_timed_out else result.output.strip()[-200:]] += 1
            break
        if not answered:
            break
    counts = [f"{count} failed: {reason}" for reason, count in failures.most_common()]
    record_command(f"wget -qO- {arguments}", 0, "\n".join([f"{answered} answered", *counts]))
    verdict = expect_no_failures(answered, failures.total(), hint=hint, weight=weight)
    if failures:
        return replace(verdict, found=f"{verdict.found}: {failures.most_common(1)[0][0]}")
    return verdict
