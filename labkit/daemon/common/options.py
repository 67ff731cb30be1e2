"""The daemon's command-line options."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from dataclasses import dataclass

MODES = ("auto", "rootful", "rootless", "hollow")


@dataclass(frozen=True, slots=True)
class Options:
    """The parsed options. With `mode` auto, the probe of this machine selects the mode."""

    mode: str = "auto"
    group: str | None = None
    detach: bool = False
    log_level: str = "info"
    log_file: str | None = None
    repair: bool = False


def parse(argv: Sequence[str]) -> Options:
    """Parse the command line. On invalid arguments, print the usage and exit with code 2."""
    parser = argparse.ArgumentParser(
        prog="python -m labkit.daemon",
        description="The daemon of one lab: LABKIT_HOME holds its state, LABKIT_RUN its sockets.",
    )
    parser.add_argument(
        "--mode", choices=MODES, default="auto", help="how containers run (default: auto)"
    )
    parser.add_argument(
        "--group",
        metavar="NAME",
        help="let members of this group use docker.sock; this gives them root's privileges",
    )
    parser.add_argument("--detach", action="store_true", help="run in the background")
    parser.add_argument(
        "--log-level", choices=("debug", "info", "warning", "error"), default="info"
    )
    parser.add_argument(
        "--log-file",
        metavar="FILE",
        help="write the log to FILE instead of labkitd.log in LABKIT_HOME",
    )
    parser.add_argument(
        "--repair", action="store_true", help="first repair damaged files; nothing may be running"
    )
    args = parser.parse_args(argv)
    return Options(args.mode, args.group, args.detach, args.log_level, args.log_file, args.repair)
