"""`labkit up`, `down`, `status`, `reset` and `env`: managing the lab's daemon."""

from __future__ import annotations

import json
import shlex
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, Unavailable
from labkit.base.lab.modes import describe_mode
from labkit.base.lab.start_options import record_start_options
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import dispatch, one_of
from labkit.commands.grammar.flags import Validators
from labkit.commands.grammar.tree import Call, Command, Tree

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


TABLE = Tree(
    program="labkit",
    description="A teaching lab in which the containers are real",
    commands=(
        Command(
            "up",
            "[OPTIONS]",
            "Start the lab's daemon\n\nOther commands start it when they need it. Until "
            "`labkit down`, lessons' labs start with the same options, except --group.",
            "daemon:up",
            operands=(0, 0),
            flags="""
--group string       | As root: let this group use the Docker socket, which gives its members root access
--kernel string      | own: run the lab in its own kernel; machine: use this machine's. By default, own only if necessary
--mode string        | Use this mode instead of detecting it: rootful, rootless, or hollow for a lab without containers
--offline            | Simulate the internet even if a real network is available
--publish-on string  | Also bind published ports to this address of the machine; 0.0.0.0 means all, and none not even loopback
--userns-remap string | As root: map container users to unprivileged IDs, those of USER[:GROUP] or default
""",  # noqa: E501 - wrapped when printed
        ),
        Command(
            "down",
            "",
            "Stop every container and the daemon\n\nContainers, images and volumes are kept. The "
            "labs of all lessons stop too, and resume with their next cell.",
            "daemon:down",
            operands=(0, 0),
        ),
        Command(
            "status",
            "[OPTIONS]",
            "Show what is running, where its sockets are, and the disk space\n\nExits with 1 if "
            "the lab is not running.",
            "daemon:status",
            operands=(0, 0),
            flags="""
--json | Print JSON for use in scripts
""",
        ),
        Command(
            "reset",
            "[OPTIONS] [NAME...]",
            "Stop the lab and delete everything it has created\n\nThis deletes containers, "
            "images, volumes, nodes, clusters and settings, also those of all lessons. Your "
            "notebooks and your progress in the course are kept.\n\nWith names from "
            "`labkit status`, it deletes only those lessons' labs, the unused `cache`, or the "
            "`trash`. That works on a full disk too.",
            "daemon:reset",
            operands=(0, None),
            flags="""
-f, --force | Do not ask for confirmation
""",
        ),
        Command(
            "repair",
            "[OPTIONS]",
            "Repair the lab's damaged records and images\n\nThe lab restarts. Volumes are kept, "
            "and damaged records move to LABKIT_HOME/damaged.",
            "repair:repair",
            operands=(0, 0),
            flags="""
-f, --force | Stop a running lab without asking
""",
        ),
        Command(
            "report",
            "[OPTIONS]",
            "Write a report to send when you ask for help\n\nIt has versions, settings, the "
            "doctor's findings and the ends of the logs. Passwords, tokens and keys are masked.",
            "report:report",
            operands=(0, 0),
            flags="""
-o, --output string | Write to this file instead of labkit-report-DATE-TIME.txt
""",
        ),
        Command(
            "move",
            "[OPTIONS] own|machine",
            "Move the lab's data to its own kernel, or to the machine's\n\nImages, volumes, "
            "containers, networks and clusters replace those at the destination. The lab is "
            "stopped first. Containers with a restart policy start there too, with the "
            "privileges they were created with.",
            "move:move",
            operands=(1, 1),
            flags="""
-f, --force | Replace existing data without asking
""",
        ),
        Command(
            "env",
            "[OPTIONS] [LAB]",
            'Print shell lines that point docker at the lab\n\nUse them with: eval "$(labkit env)"'
            "\n\nIt starts the lab. With LAB, such as chapter-05, exercise-09, practice or own, "
            "the shell moves to that lab and names it in its prompt.",
            "daemon:env",
            operands=(0, 1),
            flags="""
--builtin      | With LAB: use labkit's docker command instead of setting DOCKER_HOST
--contexts     | Make the nodes contexts of the real client, even if that hides your logins
--node string  | Use this simulated node (`labkit nodes`) instead of the lab host
--shell string | Shell syntax to print: sh or fish (default "sh")
-u, --unset    | Print the lines that undo this
""",
        ),
    ),
    groups=(),
)


def _address(text: str) -> str:
    import ipaddress

    if text == "none":
        return text
    try:
        ipaddress.ip_address(text)
    except ValueError:
        raise ValueError("not a valid IP address") from None
    return text


_VALIDATORS: Validators = {
    "kernel": one_of("own", "machine"),
    "mode": one_of("rootful", "rootless", "hollow"),
    "publish-on": _address,
    "shell": one_of("sh", "fish"),
}


def main(words: Sequence[str], surface: Surface | None = None, *, selection: Selection) -> int:
    """Run `labkit WORDS`; only a command that needs the daemon starts it. Raises LabkitError."""
    from labkit.client import LabClient, ensure_daemon
    from labkit.commands.terminal import TerminalSurface

    lab = LabClient(selection)
    lab.wake = lambda: ensure_daemon(selection.paths)
    return dispatch(
        TABLE, words, lab, surface or TerminalSurface(), _VALIDATORS, package=__package__, misuse=2
    )


def up(call: Call) -> None:
    """Run `labkit up`: start the daemon and report its mode."""
    from labkit.client import ensure_daemon, is_daemon_running
    from labkit.commands.lab.restart import stop_if_outdated

    flags, paths = call.flags, call.selection.paths
    if notice := stop_if_outdated(paths):
        call.surface.out(f"labkit: {notice}\n")
    # The daemon reads these settings from its environment.
    settings = {
        f"LABKIT_{name.upper().replace('-', '_')}": flags[name]
        for name in ("kernel", "userns-remap", "publish-on")
        if flags[name]
    }
    if flags["offline"]:
        settings["LABKIT_OFFLINE"] = "1"
    options = [f"--{name}={flags[name]}" for name in ("group", "mode") if flags[name]]
    was_running = is_daemon_running(paths)
    ensure_daemon(paths, options=options, settings=settings)
    try:
        lab_status = call.client.json("GET", "/v1/status")
    except Unavailable:
        # The daemon listens before its start-up checks have finished.
        from labkit.base.files.disk_space import has_room
        from labkit.client.daemon_log import last_error

        reason = last_error(paths).removeprefix("cannot serve: ")
        if not reason or is_daemon_running(paths) or not has_room(paths.own.home):
            raise  # the client's error names a full disk, while the log has only a symptom
        raise Unavailable(
            f"the lab did not start: {reason}", hint="run labkit doctor to check this machine"
        ) from None
    if flags["kernel"] and flags["kernel"] != lab_status.get("kernel", "machine"):
        raise CommandError(
            f"cannot start the lab with --kernel {flags['kernel']}: "
            f"it is already running ({_mode(lab_status)})",
            hint=f"labkit down && labkit up --kernel {shlex.quote(flags['kernel'])}",
        )
    if not was_running:
        record_start_options(paths, flags["mode"], settings)
    lines = [f"labkit is up ({_mode(lab_status)}, pid {lab_status['pid']})."]
    lines += [f"  note: {warning}" for warning in lab_status.get("warnings", ())]
    if not call.surface.is_cell:
        lines.append('To use it from this shell:  eval "$(labkit env)"')
    call.surface.out("\n".join(lines) + "\n")


def _mode(lab_status: dict[str, Any]) -> str:
    if lab_status.get("kernel") != "own":
        return describe_mode(lab_status["mode"])
    return f"{lab_status['mode']} in a kernel of its own because {lab_status['kernel_reason']}"


def down(call: Call) -> None:
    """Run `labkit down`: stop all containers and the daemon."""
    from labkit.commands.lab.reset import stop_labs

    call.surface.out(stop_labs(call.selection.paths))


def reset(call: Call) -> int:
    """Run `labkit reset`: delete the lab's data. Return 1 if the user declines."""
    from labkit.commands.lab.reset import plan_reset

    warning, perform = plan_reset(call.selection.paths, list(call.args))
    command = shlex.join(["labkit", "reset", "--force", *call.args])
    refusal = CommandError(f"nothing was removed. {warning}", hint=f"to confirm: {command}")
    if not confirm(call, f"{warning}\nContinue?", refusal):
        return 1
    call.surface.out(perform())
    return 0


def confirm(call: Call, question: str, refusal: CommandError) -> bool:
    """Return True with --force or if the user confirms. Raises `refusal` if not interactive."""
    if call.flags["force"]:
        return True
    if not call.surface.interactive:
        raise refusal
    return input(f"{question} [y/N] ").strip().lower() in ("y", "yes")


def status(call: Call) -> int:
    """Run `labkit status`. Return 1 if the lab is not running."""
    from labkit.client import is_daemon_running
    from labkit.client.version_skew import find_version_skew
    from labkit.commands.lab.lab_list import format_disk, format_labs, list_labs

    paths = call.selection.paths
    # A busy lab is slow to answer; a stopped one refuses the connection at once.
    running = is_daemon_running(paths, timeout_s=20)
    lab_status: dict[str, Any] = {"running": running, "home": str(paths.home)}
    lab_status["labs"] = list_labs(paths)
    skew = find_version_skew(paths) if running else None
    if skew:
        lab_status["version_skew"] = skew.message
    elif running:
        lab_status |= call.client.json("GET", "/v1/status")
    if call.flags["json"]:
        call.surface.out(json.dumps(lab_status, indent=2, sort_keys=True) + "\n")
    elif skew:
        call.surface.out(
            f"labkit is running (home {paths.home}).\n  note: {skew.message}\n  next: {skew.hint}\n"
        )
    elif running:
        call.surface.out(_format_status(lab_status))
    elif any(lab["running"] for lab in lab_status["labs"]):
        call.surface.out(
            f"This lab is not running (home {paths.home}). It starts when you use it.\n"
        )
    else:
        call.surface.out(f"labkit is not running (home {paths.home}). Start it with: labkit up\n")
    if not call.flags["json"]:
        call.surface.out(format_labs(lab_status["labs"]) + format_disk(paths, "labkit"))
    return 0 if running else 1


def _format_status(lab_status: dict[str, Any]) -> str:
    from labkit.base.version import __version__

    lines = [
        f"labkit {__version__} is running: {_mode(lab_status)}, pid {lab_status['pid']}",
        f"  home           {lab_status['home']}",
    ]
    lines += [
        f"  {node['name']:<13}  unix://{node['docker_socket']}" for node in lab_status["nodes"]
    ]
    lines += [f"  note: {warning}" for warning in lab_status.get("warnings", ())]
    lines += [
        f"  note: no {limit['name']} cgroup: {limit['why']}"
        for limit in lab_status.get("limits", ())
        if not limit["holds"]
    ]
    return "\n".join(lines) + "\n"


def env(call: Call) -> None:
    """Run `labkit env`: print shell commands that point docker and kubectl at the lab."""
    from labkit.commands.lab.shell_variables import print_variables

    print_variables(call)
