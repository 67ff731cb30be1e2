"""The `load` command, for terminal and notebook: sends requests to a service and counts failures.

load web                                       fifty requests a second for ten seconds
load web -- docker service update --image …    for as long as that command runs
load deployment/web --rate 100                 the same for Kubernetes
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.sanitize import for_terminal
from labkit.base.types import JsonDict
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import Table

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface

__all__ = ["TABLE", "run", "run_in_terminal"]


_POLL_S = 0.25
_SECONDS_OF_A_COMMAND = 3600.0


TABLE = Command(
    "",
    "[OPTIONS] SERVICE [-- COMMAND]",
    """Send requests to a service at a steady rate, and count those that fail

SERVICE is a Swarm service (web) or a Kubernetes Deployment (deployment/web). Each request opens a
new connection. With -- COMMAND the load lasts as long as that command.""",
    "",
    operands=(0, 1),
    flags="""
-r, --rate float       | Requests per second; in User-Mode Linux, at most 5 (default 50)
-s, --seconds float    | Duration of the load in seconds (default 10)
-t, --timeout float    | Seconds after which a request counts as failed (default 3)
-p, --port int         | Port of the service to use; by default, the first
--path string          | URL path to request (default "/")
-n, --namespace string | Namespace of the Deployment; by default, that of kubectl's context
""",
)


def run(words: Sequence[str], lab: LabClient, surface: Surface, *, prog: str = "labkit") -> int:
    """Run one command line. Raises LabkitError with a hint for what cannot be done."""
    from labkit.targets.selection import current_namespace
    from labkit.targets.views import load_source

    words = list(words)
    separator = words.index("--") if "--" in words else len(words)
    line = parse_command_line(f"{prog} load", TABLE, words[:separator], surface)
    if line is None:
        return 0
    flags, operands = line
    command = words[separator + 1 :]
    if not operands or (separator < len(words) and not command):
        raise InvalidParameter("missing service name or command", hint=f"{prog} load web")
    options = ("rate", "seconds", "timeout", "port", "path", "namespace")
    body = {name: flags[name] for name in options}
    if not body["namespace"]:
        body["namespace"] = "default"
        with contextlib.suppress(CommandError):  # a Swarm service needs no valid kubeconfig
            body["namespace"] = current_namespace()
    if command and not flags.given("seconds"):
        body["seconds"] = _SECONDS_OF_A_COMMAND
    lab, _, note = load_source(operands[0], lambda: lab, is_sending=True)
    load = lab.json("POST", "/v1/loads", {**body, "service": operands[0]})
    if note:
        surface.err(for_terminal(f"{note.removesuffix('.')}: requests go to {load['url']}\n"))
    if load.get("actual_rate", load["rate"]) < load["rate"]:
        surface.err(
            f"Sending {load['actual_rate']:g} requests per second instead of {load['rate']:g}: "
            "the lab runs in User-Mode Linux, which is slow. A short load therefore lasts longer.\n"
        )
    path, code = f"/v1/loads/{load['id']}", 0
    try:
        if command:
            from labkit.commands.lab.capture import run_during_capture

            code = run_during_capture(command, surface)
        else:
            while lab.json("GET", path)["running"]:
                time.sleep(_POLL_S)
    finally:
        load = lab.json("POST", f"{path}/stop")
    surface.table(_table(lab.json("GET", path) if surface.keep else load))  # plot() needs buckets
    if load["problem"]:
        surface.err(for_terminal(f"{load['problem']}\n"))
    if surface.interactive and not surface.keep:
        surface.hint(f"to see the results over time: `{prog} view rollout`")
    return code


def _table(load: JsonDict) -> Table:
    """Return a one-row summary of a load run, with the count of each kind of failure."""
    columns = ("SERVICE", "ANSWERED", "FAILED", "P50", "P99", "WHY")
    failures = "; ".join(f"{count} × {reason}" for reason, count in load["failures"].items())
    row = (
        load["service"], str(load["answered"]), str(load["failed"]), f"{load['p50_ms']:.0f} ms",
        f"{load['p99_ms']:.0f} ms", failures,
    )  # fmt: skip
    return Table.aligned(columns, [row], [load])


def run_in_terminal(argv: Sequence[str]) -> int:
    """Run `labkit load …`."""
    from labkit.commands.terminal import run_for_lab

    return run_for_lab("load", lambda lab, surface: run(argv, lab, surface))
