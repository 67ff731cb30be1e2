"""The stored files that labkitd checks before it opens any of them.

Opening removes whatever the records do not list, so a lost record must be noticed first. A file
counts as missing only if something exists that is always written after it. Files that their readers
recreate without loss (PIDs, ports, caches) are not checked.
"""

from __future__ import annotations

import sqlite3
from collections.abc import Iterator
from contextlib import closing, suppress
from enum import Enum
from pathlib import Path
from typing import NamedTuple

from labkit.base.errors import SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.directory import ClusterDirectory
from labkit.daemon.repair.integrity import (
    database_problem,
    json_problem,
    key_problem,
    open_read_only,
    pem_problem,
    read_object,
)

MEMBERSHIP = "docker/swarm/membership.json"
_CERTIFICATES = ("swarm-root-ca.crt", "swarm-node.crt", "swarm-node.key")
_LISTED_MAX = 10


class Remedy(Enum):
    """What a repair does about a damaged file, in the order in which remedies are applied."""

    IMAGE_INDEX = "rebuilds it from the images' files; images can lose their names"
    ENGINE_DATABASE = "keeps the readable records; the files of a lost container become a volume"
    SNAPSHOT = "rewrites it from the container's image"
    NODES = "rebuilds it from the nodes' directories; hollow nodes are lost"
    KUBE_NODES = "rebuilds it from the cluster's nodes"
    KUBE_CA = "gives the cluster a new CA"
    SET_ASIDE = "sets it aside, and the lab continues without it"
    WORKER = "takes this node out of its swarm"
    CLUSTER = "sets this cluster aside; the data of its claims become volumes"


class Damage(NamedTuple):
    """A damaged file. `subject` is the host's or cluster's directory that the remedy acts on."""

    path: Path
    problem: str
    remedy: Remedy
    subject: Path


def host_directories(home: Path) -> list[Path]:
    """Return the directories of the hosts, beginning with the lab host, which lends its layers."""
    hosts = (data.parent for data in home.glob("hosts/*/docker"))
    return sorted(hosts, key=lambda host: (host.name != "default", host.name))


def find_damage(paths: LabPaths) -> list[Damage]:
    """Check the stored files of a lab whose daemon has not opened them. Raises SystemFailure."""
    try:
        return [damage for damage in _check_lab(paths) if damage.problem]
    except OSError as error:
        raise SystemFailure(
            f"cannot read {error.filename}: {error.strerror}",
            hint="check that the file belongs to you, and that its disk works",
        ) from error


def damage_error(damages: list[Damage]) -> SystemFailure:
    """Return the error with which a damaged lab refuses to start."""
    lines = ["its stored files are damaged; nothing was deleted"]
    for damage in damages[:_LISTED_MAX]:
        lines += [f"  {damage.path} {damage.problem}", f"    `labkit repair` {damage.remedy.value}"]
    if len(damages) > _LISTED_MAX:
        lines.append(f"  and {len(damages) - _LISTED_MAX} more")
    return SystemFailure("\n".join(lines), hint="labkit repair (it keeps all volumes)")


def _check_json(
    path: Path, field: str, remedy: Remedy, subject: Path, *, required: bool = False
) -> Damage:
    return Damage(path, json_problem(path, field, required=required), remedy, subject)


def _check_lab(paths: LabPaths) -> Iterator[Damage]:
    home = paths.home
    hosts = host_directories(home)
    for host in hosts:
        yield from _check_host(host)
        yield from _check_membership(home, host)
    has_nodes = any(host.name != "default" for host in hosts)
    yield _check_json(home / "nodes.json", "nodes", Remedy.NODES, home, required=has_nodes)
    yield _check_json(home / "swarm-up.json", "cluster", Remedy.SET_ASIDE, home)
    for cluster in sorted({path.parent for path in home.glob("*/control.*")}):
        # A control process that still runs has its state in memory, and is writing these files.
        if ClusterDirectory(paths, cluster.name).holder() is not None:
            continue
        if cluster.name == "kube":
            yield from _check_kubernetes(cluster)
        else:
            yield from _check_swarm(cluster, hosts)


def _check_host(host: Path) -> Iterator[Damage]:
    index, records = host / "docker/image.db", host / "engine.sqlite"
    problem = database_problem(index, required=(host / "docker/blobs").exists())
    yield Damage(index, problem, Remedy.IMAGE_INDEX, host)
    later_files = ("engine.reserve", "docker/volumes/*", "docker/containers/*")
    was_created = any(any(host.glob(pattern)) for pattern in later_files)
    problem = database_problem(records, required=was_created)
    yield Damage(records, problem, Remedy.ENGINE_DATABASE, host)
    if was_created and not problem:
        yield from _check_snapshots(host)
    yield _check_json(host / "mounts.json", "mounts", Remedy.SET_ASIDE, host)


def _check_snapshots(host: Path) -> Iterator[Damage]:
    rows = []
    with suppress(sqlite3.OperationalError), closing(open_read_only(host / "engine.sqlite")) as db:
        rows = db.execute("SELECT id FROM containers").fetchall()
    for (container_id,) in rows:
        record = host / "docker/overlay2" / container_id / "snapshot.json"
        if record.parent.exists():
            yield _check_json(record, "diff_ids", Remedy.SNAPSHOT, host, required=True)


def _check_membership(home: Path, host: Path) -> Iterator[Damage]:
    record = host / MEMBERSHIP
    certificates = record.with_name("certificates")
    remedy, subject = Remedy.WORKER, host
    for members in home.glob("swarm*/store/members.json"):
        if host.name in read_object(members).get("managers", {}).values():
            remedy, subject = Remedy.CLUSTER, members.parents[1]
    has_joined = certificates.exists() and (record.parent / "worker/tasks.json").exists()
    yield _check_json(record, "cluster", remedy, subject, required=has_joined)
    if record.exists() and certificates.exists():
        for name in _CERTIFICATES:
            yield Damage(certificates / name, pem_problem(certificates / name), remedy, subject)


def _check_swarm(cluster: Path, hosts: list[Path]) -> Iterator[Damage]:
    is_joined = any(read_object(host / MEMBERSHIP).get("cluster") == cluster.name for host in hosts)
    control = cluster / "control.json"
    yield _check_json(control, "serve", Remedy.CLUSTER, cluster, required=is_joined)
    yield _check_json(cluster / "steering.json", "wires", Remedy.SET_ASIDE, cluster)
    yield from _check_raft(cluster, cluster / "store")


def _check_kubernetes(cluster: Path) -> Iterator[Damage]:
    has_served = (cluster / "port.json").exists()
    kubelet = cluster.parent / "hosts/kube-1/docker/kubelet"
    is_built_in = (cluster / "store").exists() or (cluster / "members").exists()
    # Only this record says which programs an upstream control plane runs.
    remedy = Remedy.KUBE_NODES if is_built_in else Remedy.CLUSTER
    has_nodes = has_served and kubelet.exists()
    yield _check_json(cluster / "nodes.json", "nodes", remedy, cluster, required=has_nodes)
    yield _check_json(cluster / "control.json", "serve", Remedy.SET_ASIDE, cluster)
    yield _check_json(cluster / "ca.json", "key", Remedy.KUBE_CA, cluster, required=has_served)
    store, key = cluster / "store/sealed.sqlite", cluster / "store.key"
    if has_served and store.parent.exists():
        yield Damage(store, database_problem(store, required=True), Remedy.CLUSTER, cluster)
        yield Damage(key, key_problem(key), Remedy.CLUSTER, cluster)
    yield from _check_raft(cluster, cluster / "members")


def _check_raft(cluster: Path, store: Path) -> Iterator[Damage]:
    disks = sorted(store.glob("*/disk.json"))
    if not disks:
        return  # no member has started yet
    record, key = store / "members.json", store / "key"
    yield _check_json(record, "managers", Remedy.CLUSTER, cluster, required=True)
    yield Damage(key, key_problem(key), Remedy.CLUSTER, cluster)
    members = read_object(record).get("managers", {}).values()
    lost = []
    for disk in disks:
        journal = disk.with_name("raft.sqlite")
        problem = database_problem(journal, required=True)
        if problem and disk.parent.name in members:
            lost.append(Damage(journal, problem, Remedy.CLUSTER, cluster))
        yield _check_json(disk, "starts", Remedy.SET_ASIDE, cluster)
    # A majority carries on without the others, and the cluster's log names the damage.
    if 2 * len(lost) >= len(members):
        yield from lost
