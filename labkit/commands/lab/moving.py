"""`labkit move own|machine`: what the lab has made, from one of its kernels to the other."""

from __future__ import annotations

import shlex
import subprocess
import sys
from functools import partial
from signal import SIGTERM

from labkit.base import movefailure
from labkit.base.errors import CommandError
from labkit.base.labstate import DISK, has_state
from labkit.base.paths import LabPaths
from labkit.base.syscalls import die_with_parent
from labkit.client.takedown import take_down
from labkit.commands.grammar.tree import Call
from labkit.commands.lab.daemon import is_agreed

__all__ = ["move"]

_KERNELS = {"own": "a kernel of its own", "machine": "the machine's kernel"}


def move(call: Call) -> int:
    """1 when it was not wanted after all."""
    (wanted,) = call.args
    if wanted not in _KERNELS:
        raise CommandError(f"cannot move the lab to '{wanted}'", hint="labkit move own|machine")
    (other,) = _KERNELS.keys() - {wanted}
    there, paths = _KERNELS[wanted], LabPaths.from_environment()
    holds = {"own": (paths.home / DISK).exists(), "machine": has_state(paths.home)}
    if not holds[other]:
        call.surface.out(f"Nothing to move: this lab has made nothing in {_KERNELS[other]}.\n")
        return 0
    refusal = CommandError(
        f"a move replaces what the lab has made in {there}; nothing was moved",
        hint=f"say so: labkit move --force {shlex.quote(wanted)}",
    )
    if holds[wanted] and not is_agreed(call, f"Replace what the lab has in {there}?", refusal):
        return 1
    take_down(paths)
    call.surface.out(f"Moving the lab to {there} …\n")
    done = subprocess.run(
        [sys.executable, "-P", "-m", "labkit.daemon.guest.moving", wanted],
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        start_new_session=True,
        preexec_fn=partial(die_with_parent, SIGTERM),
        check=False,
    )
    if done.returncode:
        failure = movefailure.heard(done.stderr)
        raise CommandError(
            f"cannot move the lab to {there}: {failure.message}; nothing is lost",
            hint=failure.hint,
        )
    call.surface.out("Moved. The next command starts it there.\n")
    return 0
