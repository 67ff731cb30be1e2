"""The `load` command, for terminal and notebook: sends requests to a service and counts failures.

load web                                       fifty requests a second for ten seconds
load web -- docker service update --image …    until that command and its effects have ended
load deployment/web --rate 100                 the same for Kubernetes
load deployment/web --disturb all              during a crash, a drain, a rollout and more
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.output.sanitize import for_terminal
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.load_report import show_causes, show_result

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.client.targets.running_load import RunningLoad
    from labkit.commands.surface import Surface


_POLL_S = 0.25
_SECONDS_OF_A_COMMAND = 3600.0
_SETTLE_S = 15.0
_EXIT_CODES = {"passed": 0, "failed": 1, "inconclusive": 2}


TABLE = Command(
    "",
    "[OPTIONS] SERVICE [-- COMMAND]",
    """Send requests to a service at a steady rate, and count those that fail

SERVICE is a Swarm service (web), or a Kubernetes Deployment (deployment/web) or its Service
(service/web). Each request is a plain HTTP GET on a new connection. With -- COMMAND the load lasts
until that command has ended and the service has settled.

With --disturb, it crashes a container, deletes a Pod, scales down, cuts a node's power, drains a
node and rolls the service out, and undoes each change. The exit status is 0 if only unavoidable
losses occurred, 1 if there were others, and 2 if the run was inconclusive.""",
    "",
    operands=(0, 2),
    flags="""
-r, --rate float       | Requests per second; in User-Mode Linux, at most 5 (default 50)
-s, --seconds float    | Duration of the load in seconds (default 10)
-t, --timeout float    | Seconds after which a request counts as failed (default 3)
-p, --port int         | Port of the service to use; by default, the first
--path string          | URL path to request (default "/")
--host string          | Host header of the requests; by default, the service's name
-n, --namespace string | Namespace of the Deployment; by default, that of kubectl's context
--disturb string       | Test with all, or some of crash,delete,scale,node,drain,rollout
--json                 | Print JSON for use in scripts
""",
)


def run(words: Sequence[str], lab: LabClient, surface: Surface, *, prog: str = "labkit") -> int:
    """Run one command line. Raises LabkitError with a hint for what cannot be done."""
    from labkit.client.targets.disturbances.run import disturb, parse_disturbances
    from labkit.client.targets.running_load import RunningLoad, subject_name
    from labkit.client.targets.selection import current_namespace
    from labkit.client.targets.views import load_source

    words = list(words)
    separator = words.index("--") if "--" in words else len(words)
    line = parse_command_line(f"{prog} load", TABLE, words[:separator], surface)
    if line is None:
        return 0
    flags, operands = line
    command = words[separator + 1 :]
    if not operands or (separator < len(words) and not command):
        raise InvalidParameter("missing service name or command", hint=f"{prog} load web")
    service = subject_name(operands)
    disturbances = parse_disturbances(flags["disturb"]) if flags.given("disturb") else []
    if disturbances and (command or flags.given("seconds")):
        raise InvalidParameter(
            "--disturb decides what happens, and for how long",
            hint="leave out --seconds and -- COMMAND",
        )
    options = ("rate", "seconds", "timeout", "port", "path", "namespace")
    body = {name: flags[name] for name in options}
    if flags["host"]:
        body["host"] = flags["host"]
    if not body["namespace"]:
        body["namespace"] = "default"
        with contextlib.suppress(CommandError):  # a Swarm service needs no valid kubeconfig
            body["namespace"] = current_namespace()
    if (command or disturbances) and not flags.given("seconds"):
        body["seconds"] = _SECONDS_OF_A_COMMAND
    lab, _, note = load_source(service, lambda: lab, is_sending=True)
    load = lab.json("POST", "/v1/loads", {**body, "service": service})
    if note:
        surface.err(for_terminal(f"{note.removesuffix('.')}: requests go to {load['url']}\n"))
    if load.get("actual_rate", load["rate"]) < load["rate"]:
        surface.err(
            f"Sending {load['actual_rate']:g} requests per second instead of {load['rate']:g}: "
            "the lab runs in User-Mode Linux, which is slow. A short load therefore lasts longer.\n"
        )
    running = RunningLoad(lab, load["id"], lambda line: surface.err(f"{for_terminal(line)}\n"))
    code = 0
    try:
        if disturbances:
            disturb(running, disturbances, service, body["namespace"])
        elif command:
            code = _run_command(command, running, surface, is_quiet=flags["json"])
        else:
            while lab.json("GET", running.path)["running"]:
                time.sleep(_POLL_S)
    finally:
        load = lab.json("POST", f"{running.path}/stop")
        if load.get("disturbances") == []:  # it has lost requests without being disturbed
            show_causes(load, surface)
    if surface.keep:  # plot() needs the buckets
        load = lab.json("GET", running.path)
    show_result(load, surface, as_json=flags["json"])
    if surface.interactive and not surface.keep:
        surface.hint(f"to see the results over time: `{prog} view rollout`")
    return _EXIT_CODES[load["verdict"]] if disturbances else code


def _run_command(
    command: Sequence[str], load: RunningLoad, surface: Surface, *, is_quiet: bool
) -> int:
    """Run a command once requests are being sent, and wait until the service has settled."""
    from labkit.commands.lab.capture import run_during_capture

    load.wait_for_requests()
    code = run_during_capture(command, surface, is_quiet=is_quiet)
    load.settle(_SETTLE_S)
    return code


def run_in_terminal(argv: Sequence[str]) -> int:
    """Run `labkit load …`."""
    from labkit.commands.terminal import run_for_lab

    return run_for_lab("load", lambda lab, surface: run(argv, lab, surface))
