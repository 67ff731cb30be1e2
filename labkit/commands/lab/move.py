"""`labkit move own|machine`: moving the lab's data between its own kernel and the machine's."""

from __future__ import annotations

import shlex
import subprocess
import sys
from functools import partial
from pathlib import Path
from signal import SIGTERM

from labkit.base import move_error
from labkit.base.errors import CommandError
from labkit.base.lab_files import HOME
from labkit.base.lab_state import DISK, has_state, is_state
from labkit.base.paths import LabPaths
from labkit.base.syscalls import die_with_parent
from labkit.client.shutdown import take_down
from labkit.commands.grammar.tree import Call
from labkit.commands.lab.daemon import confirm

__all__ = ["move"]

_KERNELS = {"own": "a kernel of its own", "machine": "the machine's kernel"}


def move(call: Call) -> int:
    """Run `labkit move`. Return 1 if the user declines."""
    (target,) = call.args
    if target not in _KERNELS:
        raise CommandError(f"cannot move the lab to '{target}'", hint="labkit move own|machine")
    (source,) = _KERNELS.keys() - {target}
    target_name, paths = _KERNELS[target], LabPaths.from_environment()
    has_data = {"own": (paths.home / DISK).exists(), "machine": has_state(paths.home)}
    if not has_data[source]:
        call.surface.out(f"Nothing to move: this lab has no data in {_KERNELS[source]}.\n")
        return 0
    if foreign := _foreign_file(paths.home):
        raise CommandError(
            f"cannot move the lab: it would take {foreign} along, which labkit did not write",
            hint="move that out of the lab's directory, then repeat the command",
        )
    refusal = CommandError(
        f"a move replaces the lab's data in {target_name}; nothing was moved",
        hint=f"to confirm: labkit move --force {shlex.quote(target)}",
    )
    if has_data[target] and not confirm(call, f"Replace the lab's data in {target_name}?", refusal):
        return 1
    take_down(paths)
    call.surface.out(f"Moving the lab to {target_name} …\n")
    process = subprocess.run(
        [sys.executable, "-P", "-m", "labkit.daemon.uml.migration", target],
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        start_new_session=True,
        preexec_fn=partial(die_with_parent, SIGTERM),
        check=False,
    )
    if process.returncode:
        failure = move_error.parse_move_error(process.stderr)
        raise CommandError(
            f"cannot move the lab to {target_name}: {failure.message}; nothing is lost",
            hint=failure.hint,
        )
    call.surface.out("Moved. The next command starts it there.\n")
    return 0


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
