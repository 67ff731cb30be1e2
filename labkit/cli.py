"""The `labkit` command: maps each subcommand to the function that runs it.

Imports dominate start-up time, and `labkit docker ps` should cost little more than starting Python.
Each subcommand is therefore named by a string and imported only when it runs.
"""

from __future__ import annotations

import atexit
import gc
import sys
from collections.abc import Callable, Sequence
from importlib import import_module

from labkit.base.errors import LabkitError

__all__ = ["COMMANDS", "main"]

_ALLOCATIONS_PER_COLLECTION = 100_000

COMMANDS: dict[str, tuple[str, str]] = {
    "lab": ("Open JupyterLab on the course", "notebook.terminal:lab"),
    "setup": ("Prepare this machine for a lab without root", "commands.lab.setup:main"),
    "up": ("Start the daemon", "commands.lab.daemon:main up"),
    "down": ("Stop every container and the daemon", "commands.lab.daemon:main down"),
    "status": ("Show what runs and where", "commands.lab.daemon:main status"),
    "reset": ("Delete everything the lab has created", "commands.lab.daemon:main reset"),
    "repair": ("Repair damaged records and images", "commands.lab.daemon:main repair"),
    "report": ("Write a report to send for help", "commands.lab.daemon:main report"),
    "trash": ("List or restore what the course moved aside", "commands.lab.trash:main"),
    "move": ("Move the lab's data to its other kernel", "commands.lab.daemon:main move"),
    "doctor": ("Check which features this machine supports", "commands.lab.daemon:main doctor"),
    "tools": ("Install Helm and the upstream control plane", "commands.lab.tools:main"),
    "env": ("Print shell lines that point docker at the lab", "commands.lab.daemon:main env"),
    "docker": ("Run a docker command in the lab", "commands.entry_points:docker"),
    "compose": ("Run a Docker Compose command in the lab", "commands.entry_points:docker compose"),
    "kubectl": ("Run a kubectl command on the lab's cluster", "commands.entry_points:kubectl"),
    "logs": ("Show the daemon's log", "commands.lab.logs:main"),
    "host": ("Run a command on the lab host", "commands.lab.host:main"),
    "images": ("Verify, transfer and list the course's images", "commands.lab.images:main"),
    "nodes": ("Manage simulated hosts", "commands.swarm:main nodes"),
    "swarm": ("Manage the lab's Swarm cluster", "commands.swarm:main swarm"),
    "kube": ("Manage the lab's Kubernetes cluster", "commands.lab.kube:run_in_terminal"),
    "chaos": ("Inject faults into the cluster", "commands.swarm:main chaos"),
    "raft": ("Show each manager's Raft state", "commands.swarm:main raft"),
    "clock": (
        "Switch between Docker's timeouts and faster ones",
        "commands.swarm:main clock",
    ),
    "capture": (
        "Record packets of a container or a network",
        "commands.lab.capture:run_in_terminal",
    ),
    "view": ("Save a view as an image, text or a web page", "notebook.terminal:main view"),
    "load": (
        "Send requests to a service, and count those that fail",
        "commands.lab.load:run_in_terminal",
    ),
    "course": ("List the chapters, or write your own course", "authoring.course.cli:main"),
    "project": (
        "Check the milestones of your own application",
        "practice.project.cli:run_in_terminal",
    ),
    "drill": ("Repair a broken application", "practice.drills.cli:run_in_terminal"),
    "review": ("Repeat what you got wrong", "practice.drills.review:run_in_terminal"),
    "exam": ("Take a timed practice exam", "practice.drills.exam:run_in_terminal"),
    "completion": ("Set up Tab completion in bash, zsh or fish", "completion:main"),
    "exercise": ("Write, validate and release an exercise", "authoring.exercise.cli:main"),
    "grade": ("Grade a class of notebooks", "grading.cli:main"),
    "gradebook": ("Review grades and return them", "grading.gradebook_cli:main"),
    "handin": ("Pack an exercise into one file, and show its mark", "grading.hand_in:main"),
    "rehearse": ("Grade your notebook as the instructor will", "grading.rehearsal:main"),
}
"""The help line of each subcommand, and its handler as `module:function [FIRST_ARG]`."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command line and return its exit status. Errors go to stderr as one sentence."""
    if argv is None:
        # This is the whole process, and mostly a short one. Collecting garbage during its imports
        # and at its exit would take a sixth of its time.
        gc.set_threshold(_ALLOCATIONS_PER_COLLECTION)
        atexit.register(gc.freeze)
    arguments = list(sys.argv[1:] if argv is None else argv)
    if not arguments or arguments[0] in ("-h", "--help", "help"):
        _print_help()
        return 0
    if arguments[0] in ("-v", "--version", "version"):
        from labkit.base.version import __version__

        print(f"labkit {__version__}")
        return 0
    name, *rest = arguments
    if name not in COMMANDS:
        print(f"labkit: '{name}' is not a labkit command.\nSee 'labkit --help'", file=sys.stderr)
        return 1
    try:
        return _run(COMMANDS[name][1], rest)
    except LabkitError as error:
        from labkit.commands.terminal import print_error

        return print_error(error, "labkit")
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        # The pipe was closed (`labkit docker ps | head`); avoid a second error when Python exits.
        sys.stdout = None
        return 141
    except Exception as error:  # noqa: BLE001 - the last handler
        from labkit.commands.terminal import print_error
        from labkit.commands.unexpected import report_unexpected

        return print_error(report_unexpected(error), "labkit")


def _run(handler: str, args: Sequence[str]) -> int:
    target, *first_args = handler.split()
    module, _, function = target.partition(":")
    run: Callable[[Sequence[str]], int] = getattr(import_module(f"labkit.{module}"), function)
    return run([*first_args, *args])


def _print_help() -> None:
    print("Usage:  labkit COMMAND\n\nA teaching lab in which the containers are real.\n\nCommands:")
    width = max(map(len, COMMANDS))
    for name, (help_line, _) in COMMANDS.items():
        print(f"  {name:<{width}}   {help_line}")
    print("\nRun 'labkit COMMAND --help' for help on a command.")


if __name__ == "__main__":
    sys.exit(main())
