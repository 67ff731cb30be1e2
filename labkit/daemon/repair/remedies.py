"""`labkitd --repair`: apply the remedy of each damaged file before the lab opens.

The daemon does this because it is root of the lab, in whichever kernel holds the lab's files.
"""

from __future__ import annotations

import shutil
import sqlite3
from collections.abc import Iterator
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.daemon.repair import clusters, hosts
from labkit.daemon.repair.damage import Damage, Remedy, damage_error, find_damage, host_directories
from labkit.daemon.repair.lost_and_found import LostAndFound

_FREE_BYTES_MIN = 16 << 20
"""On a fuller disk an intact store may fail to open, and would be taken for a damaged one."""

_REMEDIES = {
    Remedy.IMAGE_INDEX: hosts.rebuild_image_index,
    Remedy.ENGINE_DATABASE: hosts.rebuild_engine_database,
    Remedy.SNAPSHOT: hosts.rewrite_snapshot,
    Remedy.NODES: clusters.rebuild_nodes,
    Remedy.KUBE_NODES: clusters.rebuild_kube_nodes,
    Remedy.KUBE_CA: clusters.replace_kube_ca,
    Remedy.SET_ASIDE: clusters.set_file_aside,
    Remedy.WORKER: clusters.leave_swarm,
    Remedy.CLUSTER: clusters.set_cluster_aside,
}


def repair(paths: LabPaths, log: Path) -> None:
    """Repair a stopped lab, and append what was done to `log`. Raises SystemFailure."""
    hint = "check that its disk works and has free space, then run labkit repair again"
    if shutil.disk_usage(paths.home).free < _FREE_BYTES_MIN:
        raise SystemFailure(f"cannot repair {paths.home}: the disk is full", hint=hint)
    try:
        with open(log, "a", encoding="utf-8", errors="backslashreplace") as file:
            for line in _repair(paths):
                print(line, file=file, flush=True)
    except (OSError, sqlite3.Error) as error:
        raise SystemFailure(f"cannot repair {paths.home}: {error}", hint=hint) from error


def _repair(paths: LabPaths) -> Iterator[str]:
    lost = LostAndFound(paths.home)
    damages = find_damage(paths)
    for remedy in Remedy:
        due = [damage for damage in damages if damage.remedy is remedy]
        for damage in due:
            yield from _apply(damage, lost)
        if due:  # a rebuilt file can reveal further damage
            damages = find_damage(paths)
    if damages:
        raise damage_error(damages)
    for damage in clusters.find_unreadable_stores(paths.home):
        yield from _apply(damage, lost)
    for host in host_directories(paths.home):
        yield from hosts.repair_layers(paths, host)
    if lost.is_used:
        yield f"The damaged files are kept in {lost.directory}."


def _apply(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    yield f"{damage.path} {damage.problem}."
    for line in _REMEDIES[damage.remedy](damage, lost):
        yield f"  {line}"
