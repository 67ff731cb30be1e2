"""The `load` command, for terminal and notebook: sends requests to a service and counts failures.

load web                                       fifty requests a second for ten seconds
load web -- docker service update --image …    until that command and its effects have ended
load deployment/web --rate 100                 the same for Kubernetes
load deployment/web --disturb all              during a crash, a drain, a rollout and more
load web --release shop:1,shop:2               while version 2 is released, and taken back
load web -d 'item={{id}}' --read /items --disturb all --aim db     which writes does db lose?
"""

from __future__ import annotations

import contextlib
import re
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.output.sanitize import for_terminal
from labkit.base.variables import ENVIRONMENT
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.lab.curl_flags import request_fields
from labkit.commands.lab.scenario_variables import with_variables
from labkit.commands.load_report import show_causes, show_result, show_step
from labkit.load.application import FILE, described_directory, read_application, read_requests
from labkit.load.options import LoadBody
from labkit.load.request import Request
from labkit.load.scenario_table import parse_scenario

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.client.selection import Selection
    from labkit.client.targets.disturbances.run import Course
    from labkit.client.targets.running_load import RunningLoad
    from labkit.commands.grammar.flags import Flags
    from labkit.commands.surface import Surface
    from labkit.load.results import LoadSummary, LoadTimeline


_POLL_S = 0.25
_REDRAW_S = 3.0
_SECONDS_OF_A_COMMAND = 3600.0
_SETTLE_S = 15.0
_EXIT_CODES = {"passed": 0, "failed": 1, "inconclusive": 2}


TABLE = Command(
    "",
    "[OPTIONS] [SERVICE] [-- COMMAND]",
    """Send requests to a service at a steady rate, and count those that fail

SERVICE is a Swarm service (web), a Compose service (compose/web), or in Kubernetes a workload
(deployment/web), its Service (service/web) or a route (httproute/web, ingress/web). Each request is
plain HTTP. -X, -d and -H are curl's, and {{id}} in a path, body or header gives each request a
value of its own. With -- COMMAND the load lasts until that command has ended and the service has
settled. In a project with a labkit.toml, that file has the SERVICE, and its requests unless you
give your own.

With --disturb, it crashes a container, deletes a Pod, scales down, cuts a node's power, drains a
node and rolls the service out, and undoes each change. A dependency that --aim names is also
stopped for longer than the probes tolerate (outage), and frozen (hang). With --release, it releases
a second version over the first, and goes back. With --read, it checks after each step that every
acknowledged write is still there. The exit status is 0 if only unavoidable losses occurred, 1 if
there were others, and 2 if the run was inconclusive.

    load web --path /orders -d 'item={{id}}' --read '/orders/{{id}}' --disturb all --aim db""",
    "",
    operands=(0, 2),
    flags="""
-r, --rate float       | Requests per second: 50, or 10 with --read; in User-Mode Linux, at most 5
-s, --seconds float    | Duration of the load in seconds (default 10)
-t, --timeout float    | Seconds after which a request counts as failed (default 3)
-p, --port int         | Port of the service to use; by default, the first
--path string          | URL path to request (default "/")
--host string          | Host header of the requests; by default, the service's name
-X, --request string   | Method of the requests; by default GET, or POST with --data
-d, --data list        | Body of the requests, or @FILE; a form, unless -H sets Content-Type
-H, --header list      | Header of the requests, as in 'Name: value', or @FILE
--read string          | URL path that reads a write back; it can have {{id}} or {{response.FIELD}}
--scenario string      | File with requests as in labkit.toml, such as a login before the writes
--read-timeout float   | Seconds for which a write may be missing before it is lost (default 15)
-n, --namespace string | Namespace, or Compose project; by default, that of kubectl's context
--disturb string       | Test with all, or some of crash,delete,scale,node,drain,rollout,outage,hang
--release list         | Versions to release, as [FIRST,]SECOND: images, or paths of manifests
--aim strings          | Workloads to disturb, such as statefulset/db, or all; by default, SERVICE
--force                | Disturb a cluster or engine outside the lab without asking
--json                 | Print JSON for use in scripts
""",
)


@dataclass(frozen=True, kw_only=True)
class _Test:
    """What a command line asks for. It has a `command`, or a `course`, or neither."""

    body: LoadBody
    command: list[str]
    course: Course | None
    as_json: bool
    is_forced: bool

    @property
    def reads_back(self) -> bool:
        return "read" in self.body or "scenario" in self.body


def run(
    words: Sequence[str],
    lab: LabClient,
    surface: Surface,
    *,
    prog: str = "labkit",
    show_picture: Callable[[LoadTimeline], None] | None = None,
) -> int:
    """Run one command line. Raises LabkitError with a hint for what cannot be done.

    `show_picture` draws the timeline of a run that tests more than one workload's requests. It is
    called before any text, and again whenever the picture is to be updated.
    """
    from labkit.client.diagnosis.load_results import as_shown
    from labkit.client.targets.running_load import RunningLoad
    from labkit.client.targets.views import load_source

    selection = lab.selection
    test = _parse(list(words), selection, surface, prog)
    if test is None:
        return 0
    lab, _, note = load_source(
        test.body["service"], lambda: lab, is_sending=True, selection=selection
    )
    if not _may_begin(test, lab, surface):
        raise CommandError('nothing was changed; to test the lab, run: eval "$(labkit env)"', 1)
    load: LoadSummary = lab.json("POST", "/v1/loads", test.body)
    running = RunningLoad(lab, load["id"], lambda line: surface.err(f"{for_terminal(line)}\n"))
    is_about_application = (
        test.reads_back or "aim" in test.body or (test.course and test.course.second)
    )
    if surface.keep or test.as_json or not is_about_application:
        show_picture = None
    try:
        if show_picture:
            _keep_drawing(running, show_picture)
        _announce(load, note, test, running)
        code = _conduct(test, running, surface)
    finally:
        load = lab.json("POST", f"{running.path}/stop")
        if show_picture:
            show_picture(as_shown(running.summary(), selection.help))
        if load.get("disturbances") == []:  # it has lost requests without being disturbed
            show_causes(as_shown(load, selection.help), surface)
    if surface.keep:  # plot() needs the buckets
        load = running.summary()
    shown = as_shown(load, selection.help)
    show_result(shown, surface, as_json=test.as_json, has_picture=show_picture is not None)
    if surface.interactive and not (surface.keep or show_picture):
        surface.hint(f"to see the results over time: `{prog} view rollout`")
    if test.course:
        return _EXIT_CODES[load["verdict"]]
    if test.reads_back and code == 0:
        code = _EXIT_CODES[load["writes"]["verdict"]]
    return code or (_EXIT_CODES["inconclusive"] if load.get("untested") else 0)


def _may_begin(test: _Test, source: LabClient, surface: Surface) -> bool:
    """Ask before anything is broken outside the lab, which a forgotten KUBECONFIG may select.

    A script is not asked: it has chosen its cluster.
    """
    from labkit.client.targets.source import PublicApiSource

    if not (test.course and isinstance(source, PublicApiSource)):
        return True
    if test.is_forced or not surface.interactive:
        return True
    question = (
        f"This stops and replaces containers outside the lab, on {source.target.description}. "
        "Continue? [y/N] "
    )
    return surface.ask(for_terminal(question), flag="--force").strip().lower() in ("y", "yes")


def _keep_drawing(running: RunningLoad, show_picture: Callable[[LoadTimeline], None]) -> None:
    """Draw a run now, and every few seconds while the command waits."""
    from labkit.client.diagnosis.load_results import as_shown

    due_at = 0.0

    def draw() -> None:
        nonlocal due_at
        if time.monotonic() >= due_at:
            show_picture(as_shown(running.summary(), running.source.selection.help))
            due_at = time.monotonic() + _REDRAW_S

    running.on_poll = draw
    draw()


def _course(flags: Flags, selection: Selection, surface: Surface) -> Course | None:
    """Return what --disturb and --release ask for. Raises LabkitError."""
    from labkit.client.targets.disturbances.run import Course, parse_disturbances
    from labkit.commands.lab.release_flag import parse_release

    names = parse_disturbances(flags["disturb"]) if flags.given("disturb") else []
    if not flags.given("release"):
        return Course(disturbances=names) if names else None
    first, second = parse_release(flags["release"], selection.paths, surface)
    return Course(disturbances=names, first=first, second=second)


def _parse(words: list[str], selection: Selection, surface: Surface, prog: str) -> _Test | None:
    """Return None if the line has only asked for help. Raises LabkitError."""
    from labkit.client.targets.running_load import subject_name

    separator = words.index("--") if "--" in words else len(words)
    line = parse_command_line(f"{prog} load", TABLE, words[:separator], surface)
    if line is None:
        return None
    flags, operands = line
    command = words[separator + 1 :]
    operand, described = _described(flags, "/".join(operands), surface)
    if not operand or (separator < len(words) and not command):
        raise InvalidParameter("missing service name or command", hint=f"{prog} load web")
    service = subject_name([operand])
    course = _course(flags, selection, surface)
    if course and (command or flags.given("seconds")):
        raise InvalidParameter(
            f"--{'release' if course.second else 'disturb'} decides what happens, and for how long",
            hint="leave out --seconds and -- COMMAND",
        )
    body = _body(flags, described, selection, surface)
    body["service"] = service
    if course:
        body["keep-alive"] = True
    if (command or course) and not flags.given("seconds"):
        body["seconds"] = _SECONDS_OF_A_COMMAND
    return _Test(
        body=body, command=command, course=course, as_json=flags["json"], is_forced=flags["force"]
    )


def _announce(load: LoadSummary, note: str, test: _Test, running: RunningLoad) -> None:
    """Say what the user may not expect of a run that has just started."""
    if note:
        running.report(f"{note.removesuffix('.')}: requests go to {load['url']}")
    if load.get("actual_rate", load["rate"]) < load["rate"]:
        running.report(
            f"Sending {load['actual_rate']:g} requests per second instead of {load['rate']:g}: "
            "the lab runs in User-Mode Linux, which is slow. A short load therefore lasts longer."
        )
    if test.reads_back or Request(load["method"]).changes_data:
        running.report(
            f"This writes data to {load['service']}, which stays there: "
            f"{load['method']} {load['path']}, {load['actual_rate']:g} times per second."
        )


def _conduct(test: _Test, running: RunningLoad, surface: Surface) -> int:
    """Do what is to happen under load. Return the exit status of the user's command, or 0."""
    from labkit.client.diagnosis.load_results import as_shown
    from labkit.client.targets.disturbances.run import disturb

    def on_result(load: LoadTimeline) -> None:
        show_step(as_shown(load, running.source.selection.help), surface)

    if test.course:
        disturb(running, test.course, test.body["service"], test.body["namespace"], on_result)
        return 0
    if test.reads_back:
        _prove_read(running)
    if not test.command:
        while running.progress()["running"]:
            time.sleep(_POLL_S)
        return 0
    code = _run_command(test.command, running, surface, is_quiet=test.as_json)
    if test.reads_back:
        running.read_back()
    return code


def _described(flags: Flags, operand: str, surface: Surface) -> tuple[str, LoadBody]:
    """Return the service, and the options that the surrounding project's description adds."""
    has_request = any(map(flags.given, ("path", "request", "data", "header", "read")))
    if flags.given("scenario"):
        if has_request:
            raise InvalidParameter(
                "--scenario has the requests", hint="leave out --path, -X, -d, -H and --read"
            )
        path = Path(flags["scenario"]).expanduser()
        return operand, _with_environment(LoadBody(scenario=read_requests(path)), path.parent)
    directory = None if operand and has_request else described_directory(Path.cwd())
    if directory is None:
        return operand, {}
    application = read_application(directory)
    # A chart or a stack puts its own name in front. Any other service must get no writes.
    names = "|".join(map(re.escape, (application.entry, application.image)))
    if operand and not re.search(rf"(^|[/_-])({names})$", operand):
        return operand, {}
    if not has_request:
        surface.err(f"Using the requests of {for_terminal(str(directory / FILE))}\n")
    options = (
        LoadBody() if has_request else _with_environment(application.load_options(), directory)
    )
    if application.namespace and not flags.given("namespace"):
        options["namespace"] = application.namespace
    return operand or application.entry, options


def _with_environment(options: LoadBody, directory: Path) -> LoadBody:
    """Add the variables that a scenario names. The lab's daemon has another environment."""
    if "scenario" in options:
        scenario = with_variables(parse_scenario(options["scenario"]), directory, ENVIRONMENT)
        options["environment"] = dict(scenario.environment)
    return options


def _body(flags: Flags, described: LoadBody, selection: Selection, surface: Surface) -> LoadBody:
    """Return the options for POST /v1/loads. Raises LabkitError."""
    from labkit.client.targets.selection import current_namespace, selected_engine

    for name, needed in (("aim", "disturb"), ("read-timeout", "read")):
        is_described = needed == "read" and "scenario" in described
        if flags.given(name) and not (flags.given(needed) or is_described):
            raise InvalidParameter(
                f"--{name} has no effect without --{needed}", hint=f"add --{needed}"
            )
    body = LoadBody()
    for always in ("seconds", "timeout", "port", "path", "namespace"):
        body[always] = flags[always]
    for optional in ("rate", "host", "read", "read-timeout", "aim"):
        if flags.given(optional):
            body[optional] = flags[optional]
    body |= request_fields(flags, surface)
    if body["namespace"]:
        body["project"] = body["namespace"]
    else:
        body["namespace"] = "default"
        with contextlib.suppress(CommandError):  # a Swarm service needs no valid kubeconfig
            body["namespace"] = current_namespace(selection)
    if flags.given("rate"):
        described = {**described, "rate": flags["rate"]}
    return {**body, **described, "node": selected_engine(selection).node}


def _prove_read(load: RunningLoad) -> None:
    """Raise Conflict unless a write is acknowledged, and can be read back."""
    load.wait_for_requests()
    load.require_success()
    load.read_back()
    load.resume()


def _run_command(
    command: Sequence[str], load: RunningLoad, surface: Surface, *, is_quiet: bool
) -> int:
    """Run a command once requests are being sent, and wait until the service has settled."""
    from labkit.commands.lab.capture import run_during_capture

    load.wait_for_requests()
    code = run_during_capture(command, surface, is_quiet=is_quiet, selection=load.source.selection)
    load.settle(_SETTLE_S)
    return code


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit load …`."""
    from labkit.commands.terminal import run_for_lab

    return run_for_lab("load", lambda lab, surface: run(argv, lab, surface), selection)
