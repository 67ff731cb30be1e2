"""The verdicts on the probes of a Pod whose manifest the student edits."""

from __future__ import annotations

import re
from collections.abc import Sequence

from labkit.base.types import Json
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.model import App

_CLOSED_PORT = "1"


def expect_fallible(app: App, container: Json, kind: str, ports: Sequence[str]) -> Verdict:
    """Return whether a probe of the web tier would fail if its server's `ports` were closed."""
    can_fail = True
    if handler := container.get(kind, {}).get("exec"):
        command = [re.sub("|".join(ports), _CLOSED_PORT, word) for word in handler["command"]]
        with recording():
            can_fail = bool(app.shells("web")[0](["timeout", "2", *command]).exit_code)
    return expect(
        can_fail,
        expected=f"a {kind} that fails without the server",
        found="it would succeed all the same",
    )


def expect_readiness_page(container: Json, *names: str) -> Verdict:
    """Return whether a container's readiness probe has one of the `names` of the right page."""
    probe = container.get("readinessProbe", {})
    request = str(probe.get("httpGet") or probe.get("exec"))
    return expect(
        any(name.lstrip("/") in request for name in names),
        expected="a readinessProbe that asks the server whether it is ready",
        found="it tests something else",
    )
