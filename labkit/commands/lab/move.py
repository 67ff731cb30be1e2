"""`labkit move own|machine`: moving the lab's data between its own kernel and the machine's."""

from __future__ import annotations

import shlex
import subprocess
import sys
from functools import partial
from pathlib import Path
from signal import SIGTERM

from labkit.base.errors import CommandError
from labkit.base.lab import move_error
from labkit.base.lab.lab_files import HOME
from labkit.base.lab.lab_state import DISK, MOVED, has_state, is_state
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import die_with_parent
from labkit.client.shutdown import take_down
from labkit.client.spawn import daemon_environment
from labkit.commands.grammar.tree import Call
from labkit.commands.lab.daemon import confirm
from labkit.records.labs.labs import all_labs

_KERNELS = {"own": "a kernel of its own", "machine": "the machine's kernel"}


def move(call: Call) -> int:
    """Run `labkit move`. Return 1 if the user declines."""
    (target,) = call.args
    if target not in _KERNELS:
        raise CommandError(f"cannot move the lab to '{target}'", hint="labkit move own|machine")
    (source,) = _KERNELS.keys() - {target}
    target_name, own = _KERNELS[target], call.selection.paths.own
    labs = [own, *(lesson.paths for lesson in all_labs(own))]
    moving = [lab for lab in labs if _has_data(lab, source)]
    if not moving:
        call.surface.out(f"Nothing to move: this lab has no data in {_KERNELS[source]}.\n")
        return 0
    if foreign := next(filter(None, (_foreign_file(lab.home) for lab in moving)), None):
        raise CommandError(
            f"cannot move the lab: it would take {foreign} along, which labkit did not write",
            hint="move that out of the lab's directory, then repeat the command",
        )
    refusal = CommandError(
        f"a move replaces the lab's data in {target_name}; nothing was moved",
        hint=f"to confirm: labkit move --force {shlex.quote(target)}",
    )
    replaces = any(_has_data(lab, target) for lab in moving)
    if replaces and not confirm(call, f"Replace the lab's data in {target_name}?", refusal):
        return 1
    for lab in reversed(labs):
        take_down(lab)
    for lab in moving:
        title = "the lab" if lab == own else f"the lab {lab.home.name}"
        call.surface.out(f"Moving {title} to {target_name} …\n")
        _migrate(lab, target, title)
    if own not in moving:
        _choose_kernel(own, target)
    call.surface.out("Moved. The next command starts it there.\n")
    return 0


def _has_data(paths: LabPaths, kernel: str) -> bool:
    return (paths.home / DISK).exists() if kernel == "own" else has_state(paths.home)


def _choose_kernel(own: LabPaths, kernel: str) -> None:
    """Mark the learner's lab although it had nothing to move, because lessons follow it."""
    if kernel == "own":
        (own.home / MOVED).touch()
    else:
        (own.home / MOVED).unlink(missing_ok=True)


def _migrate(paths: LabPaths, target: str, title: str) -> None:
    process = subprocess.run(
        [sys.executable, "-P", "-m", "labkit.daemon.uml.migration", target],
        env=daemon_environment(paths),
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        start_new_session=True,
        preexec_fn=partial(die_with_parent, SIGTERM),
        check=False,
    )
    if process.returncode:
        failure = move_error.parse_move_error(process.stderr)
        raise CommandError(
            f"cannot move {title} to {_KERNELS[target]}: {failure.message}; nothing is lost",
            hint=failure.hint,
        )


def _foreign_file(home: Path) -> Path | None:
    """Return a user's file in one of the directories that a move replaces as a whole."""
    owned = set(HOME.owned(home))
    pending = [path for path in home.iterdir() if is_state(home, path.name)]
    while pending:
        path = pending.pop()
        if path in owned:
            continue
        if path.is_symlink() or not path.is_dir():
            return path
        pending += path.iterdir()
    return None
