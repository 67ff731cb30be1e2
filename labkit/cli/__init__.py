"""The `labkit` command, which runs the commands in the table of `subcommands`.

`terminal` runs and records a command of `docker`, `kubectl` or `helm` that was typed in one.
Launcher scripts on a user's PATH call `main`, `run_installed` and `run_machine_tool` by name.
"""

from __future__ import annotations

import atexit
import gc
import io
import sys
from collections.abc import Callable, Sequence

from labkit.base.errors import LabkitError
from labkit.cli.subcommands import ENTRIES, load_handler

_ALLOCATIONS_PER_COLLECTION = 100_000
_RECORDED = (
    *("docker", "compose", "kubectl", "kube", "swarm"),
    *("nodes", "host", "chaos", "load", "control"),
)
"""The commands that count as work in an exercise or a supervised exam."""

COMMANDS: dict[str, tuple[str, str]] = {
    name: (entry.summary, entry.terminal) for name, entry in ENTRIES.items() if entry.terminal
}
"""The help line of each subcommand, and its handler as `module:function [FIRST_ARG]`."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command line and return its exit status. Errors go to stderr as one sentence."""
    if argv is None:
        _collect_garbage_rarely()
        if isinstance(sys.stdout, io.TextIOWrapper):  # in any locale, like the Docker CLI
            sys.stdout.reconfigure(encoding="utf-8", errors=sys.stdout.errors)
    arguments = list(sys.argv[1:] if argv is None else argv)
    if not arguments or arguments[0] in ("-h", "--help", "help"):
        return _help(arguments[1:])
    if arguments[0] in ("-v", "--version", "version"):
        from labkit.base.version import __version__

        print(f"labkit {__version__}")
        return 0
    name, *rest = arguments
    if name not in COMMANDS:
        from labkit.cli.subcommand_help import suggest

        print(f"labkit: '{name}' is not a labkit command", file=sys.stderr)
        print(f"  next: {suggest('labkit', name)}", file=sys.stderr)
        return 1
    return _reporting_errors(lambda: _run(name, rest))


def _collect_garbage_rarely() -> None:
    """Prepare a process that runs only one command.

    Collecting garbage during the imports and at the exit would take a sixth of a short one's time.
    """
    gc.set_threshold(_ALLOCATIONS_PER_COLLECTION)
    atexit.register(gc.freeze)


def _run(name: str, args: list[str]) -> int:
    from labkit.client.selection import Selection

    handler, first_args = load_handler("labkit", COMMANDS[name][1])

    def run(selection: Selection) -> int:
        return handler([*first_args, *args], selection=selection)

    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    if name in _RECORDED or [name, *args[:1]] == ["drill", "incident"]:
        from labkit.cli.terminal.recorded import run_recorded

        return run_recorded([name, *args], run, selection)
    if name in ("drill", "review", "project", "handin", "rehearse"):
        from labkit.records.exam_journal import refuse_during_exam

        refuse_during_exam(f"labkit {name}", selection.paths)
    return run(selection)


def run_installed(program: str, argv: Sequence[str]) -> int:
    """Run `docker …`, `kubectl …` or `helm …` with the installed `program`, and record it."""
    _collect_garbage_rarely()
    from labkit.cli.terminal.installed_client import needs_own_client, run_client
    from labkit.cli.terminal.recorded import run_recorded
    from labkit.client.selection import Selection

    selection = Selection.from_environment()  # noqa: TID251 - an entrance

    def run() -> int:
        if needs_own_client(program, argv, selection):
            return main(argv)
        return run_recorded(
            argv, lambda recorded: run_client(program, argv, recorded), selection, is_installed=True
        )

    return _reporting_errors(run)


def run_machine_tool(program: str, argv: Sequence[str]) -> int:
    """Run a command of `minikube` or `docker-machine` as the lab's equivalent."""
    from labkit.commands.lab import machine_tools

    return machine_tools.main(program, argv, main)


def _reporting_errors(run: Callable[[], int]) -> int:
    try:
        return run()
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


def _help(topic: Sequence[str]) -> int:
    from labkit.cli.subcommand_help import help_arguments, overview

    if arguments := help_arguments(topic):
        return main(arguments)
    summaries = {name: summary for name, (summary, _) in COMMANDS.items()}
    print(overview("labkit", "A teaching lab in which the containers are real.", summaries), end="")
    return 0
