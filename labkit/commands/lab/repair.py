"""`labkit repair`: restart each lab with a daemon that first repairs its stored files."""

from __future__ import annotations

from contextlib import closing

from labkit.base.errors import LabkitError
from labkit.base.lab.lab_state import ASKED, REPAIR_LOG
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.client import LabClient, ensure_daemon, is_daemon_running
from labkit.client.selection import Selection
from labkit.client.shutdown import take_down
from labkit.commands.grammar.tree import Call
from labkit.commands.surface import Surface
from labkit.records.labs.labs import all_labs

_REPAIR_WAIT_S = 3600.0  # it reads every image


def repair(call: Call) -> int:
    """Run `labkit repair`. Return 1 if the user declines, or if another lab stays damaged."""
    paths, surface = call.selection.paths, call.surface
    labs = [paths.own, *(lesson.paths for lesson in all_labs(paths))]
    others = [lab for lab in labs if lab.home != paths.home and lab.daemon_log.exists()]
    if any(map(is_daemon_running, [paths, *others])) and not call.flags["force"]:
        question = "A repair stops all containers and restarts the lab. Continue? [y/N] "
        if surface.ask(question, flag="--force").strip().lower() not in ("y", "yes"):
            surface.out("Nothing was changed. To repair without this question, add --force.\n")
            return 1
    status, was_damaged = 0, False
    for other in others:
        was_running = is_daemon_running(other)
        try:
            was_damaged |= _repair_lab(other, surface)
            if other != paths.own or not was_running:
                _stop(other)
        except LabkitError as error:
            surface.err(f"cannot repair {other.home}: {for_terminal(error.message)}\n")
            status, was_damaged = 1, True
    was_damaged |= _repair_lab(paths, surface)
    surface.out("labkit is up.\n" if was_damaged else "Nothing is damaged. labkit is up.\n")
    return status


def _stop(paths: LabPaths) -> None:
    uses_own_kernel = (paths.home / ASKED).exists()
    take_down(paths)
    if uses_own_kernel:
        (paths.home / ASKED).touch()


def _repair_lab(paths: LabPaths, surface: Surface) -> bool:
    """Repair one lab and leave it running. Return whether it was damaged."""
    _stop(paths)
    surface.out(f"Checking the records and images in {paths.home} …\n")
    earlier = _read_log(paths)
    try:
        ensure_daemon(paths, _REPAIR_WAIT_S, ["--repair"])
    finally:
        repairs = _read_log(paths).removeprefix(earlier)
        surface.out(for_terminal(repairs))
    with closing(LabClient(Selection(paths))) as client:
        client.json("GET", "/v1/status")
    return bool(repairs)


def _read_log(paths: LabPaths) -> str:
    try:
        return (paths.home / REPAIR_LOG).read_text(encoding="utf-8", errors="replace")
    except FileNotFoundError:
        return ""
