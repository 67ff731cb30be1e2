"""Initialization of a lab's first UML disk with a copy of its state in the host's kernel.

The lab thus keeps its state when the host disables user namespaces, or when a hollow lab gets a UML
kernel. State is never copied back automatically: a container that was harmless in the UML kernel
may not be harmless on the host.
"""

from __future__ import annotations

import subprocess
import sys

from labkit.base.files.stored_file import lock_file
from labkit.base.lab import move_error
from labkit.base.lab.lab_state import COPYING, DISK, has_state
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import die_with_parent
from labkit.daemon.uml.kernel import find_kernel
from labkit.daemon.uml.kernel_selection import Missing

_PROGRESS_MESSAGE = "copying images, volumes and containers into the lab's own kernel, once"


def fill(paths: LabPaths) -> list[Missing]:
    """Copy existing state to a new disk if there is no disk yet; return the failure, if any.

    Raises Unsupported if no UML kernel is installed.
    """
    if (paths.home / DISK).exists() or not has_state(paths.home):
        return []
    find_kernel()
    with open(paths.run / COPYING, "w", encoding="utf-8") as progress_file:
        print(_PROGRESS_MESSAGE, end="", file=progress_file, flush=True)
        lock_file(progress_file)
        completed = subprocess.run(
            [sys.executable, "-P", "-m", "labkit.daemon.uml.migration", "copy"],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            preexec_fn=die_with_parent,
            check=False,
        )
    if not completed.returncode:
        return []
    failure = move_error.parse_move_error(completed.stderr)
    next_step = "then: labkit move own"
    return [
        (
            "what the lab had made before",
            f"not copied: {failure.message}",
            "it is as it was, but not seen in this kernel",
            f"{failure.hint}; {next_step}" if failure.hint else next_step,
        )
    ]
