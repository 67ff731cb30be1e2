"""The process that undoes what killed runs have left changed in a lab.

The lab's daemon starts it when the lab, a cluster or a node has started. A journal whose cluster
does not run yet stays for the next time.
"""

from __future__ import annotations

import time
from contextlib import closing

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.client.targets.disturbances.journal import Origin, origins_in
from labkit.client.targets.disturbances.selection import open_workload
from labkit.client.targets.disturbances.workload import RESTORE_S


def _is_running(lab: LabClient, origin: Origin) -> bool:
    if origin.service.rpartition("/")[0] not in ("", "compose"):
        return bool(lab.json("GET", "/v1/kube")["state"] == "running")
    statuses = {node["name"]: node["status"] for node in lab.json("GET", "/v1/nodes")}
    return bool(statuses.get(origin.sender, "running") == "running")


def _restore(lab: LabClient, origin: Origin) -> None:
    with closing(open_workload(lab, *origin)) as workload, workload.journal:
        changes = [entry["what"] for entry in workload.journal.entries()]
        workload.restore()
    print(f"restored what a load run had left changed: {', '.join(changes)}")


def undo_leftovers(paths: LabPaths) -> None:
    """Restore each cluster that runs. Raises LabkitError if the lab stops meanwhile."""
    deadline = time.monotonic() + RESTORE_S
    with closing(LabClient(Selection.isolated(paths))) as lab:
        while origins := [origin for origin in origins_in(paths) if _is_running(lab, origin)]:
            for origin in origins:
                try:
                    _restore(lab, origin)
                except LabkitError as error:  # a swarm may still be electing its leader
                    if time.monotonic() > deadline:
                        print(error.message)
                        return
                    time.sleep(1)


if __name__ == "__main__":
    try:
        undo_leftovers(Selection.from_environment().paths)  # noqa: TID251 - an entrance
    except LabkitError as error:  # the daemon logs this, and tries again at the next start
        print(f"cannot restore what a load run has left changed: {error.message}")
