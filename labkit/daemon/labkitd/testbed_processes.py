"""The processes of a learner's container runtime, for the namespaces view."""

from __future__ import annotations

from collections.abc import Mapping

from labkit.daemon.common.procfs import ProcessOwner, namespaces_of, process_table


def owners_on_testbeds(launchers: Mapping[int, str]) -> dict[int, ProcessOwner]:
    """Return the owners of testbeds' processes, given each launcher's PID and its file's name.

    The kernel knows no containers, so a process counts as one if it has left a namespace of its
    testbed. Its ID is `TESTBED/PID`.
    """
    children = process_table().children()
    owners = {}
    for launcher, file in launchers.items():
        for supervisor in children.get(launcher, ()):
            # The supervisor has left the mount namespace; the launcher is outside the PID one.
            host = {**namespaces_of(supervisor), "mnt": namespaces_of(launcher).get("mnt")}
            pending = list(children.get(supervisor, ()))
            while pending:
                pid = pending.pop()
                if namespaces_of(pid) == host:
                    owners[pid] = ProcessOwner("testbed", str(launcher), file)
                    pending += children.get(pid, ())
                else:
                    owners[pid] = ProcessOwner("container", f"{launcher}/{pid}", f"by {file}")
    return owners
