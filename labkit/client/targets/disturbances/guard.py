"""A process that outlives a killed `load --disturb`, and restores what that had changed.

It waits for its stdin to close. It inherits the journal's lock, so no other run begins before it
has finished. If it is killed too, the next run or the lab's next start reads the journal.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from labkit.base.errors import LabkitError
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.client.targets.disturbances.journal import DisturbanceJournal
from labkit.client.targets.disturbances.selection import open_workload
from labkit.client.targets.views import load_source


@contextmanager
def guarded(journal: DisturbanceJournal, *arguments: str, selection: Selection) -> Iterator[None]:
    """Run the guard, with the arguments of `_main`, while the block lasts."""
    process = subprocess.Popen(
        [sys.executable, "-P", "-m", __name__, *arguments],
        env=selection.environment(),
        stdin=subprocess.PIPE,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        pass_fds=[journal.lock.fileno()],
        start_new_session=True,
    )
    assert process.stdin is not None
    try:
        yield
    finally:
        if not journal.path.exists():  # else a second Ctrl-C has left the rest to the guard
            process.kill()
            process.wait()
        process.stdin.close()


def _main(operand: str, service: str, namespace: str, sender: str, load_path: str) -> None:
    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    source = load_source(operand, lambda: LabClient(selection), selection=selection).client
    workload = open_workload(source, service, namespace, sender)
    sys.stdin.read()
    with suppress(LabkitError):  # outside the lab, the load has died with the command
        source.json("POST", f"{load_path}/stop")
    workload.restore()


if __name__ == "__main__":
    _main(*sys.argv[1:])
