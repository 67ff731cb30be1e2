"""Remedies for the files of nodes and clusters. Each yields sentences that say what it did."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from dataclasses import asdict
from pathlib import Path

from labkit.base.environment.real.cipher import AesGcm
from labkit.base.errors import LabkitError
from labkit.base.lab.node_platform import DEFAULT_PLATFORM
from labkit.daemon.controlplane.json_file import write_json
from labkit.daemon.controlplane.members.keys import Locked, read_key
from labkit.daemon.controlplane.members.storage import check_storage
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.nodes.node import NodeRecord
from labkit.daemon.nodes.registry import HOLLOW_MAX, REAL_MAX
from labkit.daemon.repair.damage import MEMBERSHIP, Damage, Remedy, host_directories
from labkit.daemon.repair.integrity import read_object
from labkit.daemon.repair.lost_and_found import LostAndFound, keep_as_volume
from labkit.host.network.overlay.underlay import address_of

_NEXT_STEPS = {
    "mounts.json": "Share directories with the node again with: labkit nodes mount",
    "control.json": "Start the cluster again with: labkit kube start",
}


def set_file_aside(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Take a file out of the lab, which can start without it."""
    lost.move(damage.path)
    yield f"Set it aside. {_NEXT_STEPS.get(damage.path.name, '')}".strip()


def rebuild_nodes(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Record a node for each host directory, at the address by which its cluster knows it."""
    hosts = [host for host in host_directories(lost.home) if host.name != "default"]
    options = read_object(lost.home / "kube/control.json").get("options", {})
    addresses = {options.get("node"): options.get("address"), **options.get("control_planes", {})}
    free = {str(address_of(number)): number for number in range(1, HOLLOW_MAX + REAL_MAX + 1)}
    numbers = {}
    for host in hosts:
        in_swarm = read_object(host / MEMBERSHIP).get("address", "").partition(":")[0]
        address = addresses.get(host.name, in_swarm)
        if address in free:
            numbers[host] = free.pop(address)
    unused = iter(free.values())
    records = []
    for host in hosts:
        number = numbers.get(host) or next(unused)
        node_id = secrets.token_hex(16)
        records.append(NodeRecord(host.name, number, False, DEFAULT_PLATFORM, "running", node_id))
    lost.move(damage.path)
    write_json(damage.path, {"nodes": [asdict(record) for record in records]})
    yield f"Rebuilt it. Nodes: {', '.join(host.name for host in hosts) or 'none'}."


def rebuild_kube_nodes(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Record the nodes kube-1, kube-2 … that have run a kubelet."""
    names: list[str] = []
    while (lost.home / f"hosts/kube-{len(names) + 1}/docker/kubelet").exists():
        names.append(f"kube-{len(names) + 1}")
    members = read_object(damage.subject / "members/members.json").get("managers", ())
    lost.move(damage.path)
    write_json(damage.path, {"nodes": names, "hollow": 0, "control_planes": len(members) or 1})
    yield f"Rebuilt it. Nodes: {', '.join(names) or 'none'}."


def replace_kube_ca(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Create a new CA, from which the control plane issues its certificates at its next start."""
    lost.move(damage.path)
    Credentials(damage.subject)
    yield "Created a new CA. Certificates and tokens that you saved earlier no longer work."


def leave_swarm(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Set a worker's membership and certificates aside."""
    lost.move((damage.subject / MEMBERSHIP).parent)
    yield f"Node {damage.subject.name} has left its swarm. Add it again with: docker swarm join"


def set_cluster_aside(damage: Damage, lost: LostAndFound) -> Iterator[str]:
    """Take a cluster's state out of the lab. Its nodes and their volumes stay."""
    cluster, home = damage.subject, lost.home
    for claim in sorted(cluster.glob("volumes/*/")):
        volume = keep_as_volume(claim, home / "hosts/default", f"recovered-{claim.name}")
        yield f"The data of a claim are now in the Docker volume {volume}."
    for host in host_directories(home):
        is_member = read_object(host / MEMBERSHIP).get("cluster") == cluster.name
        if is_member or damage.path.is_relative_to(host):
            lost.move((host / MEMBERSHIP).parent)
    if read_object(home / "swarm-up.json").get("cluster") == cluster.name:
        lost.move(home / "swarm-up.json")
    lost.move(cluster)
    command = "labkit kube start" if cluster.name == "kube" else "docker swarm init"
    yield f"Set the cluster aside. Create a new one with `{command}`, and deploy to it again."


def find_unreadable_stores(home: Path) -> Iterator[Damage]:
    """Read each Raft log with its snapshot, which takes too long for every start of the lab."""
    for record in [*home.glob("*/store/members.json"), *home.glob("kube/members/members.json")]:
        try:
            key = read_key(record.with_name("key"), None)
        except Locked:
            continue
        members = read_object(record).get("managers", {}).values()
        failures = []
        for name in members:
            try:
                check_storage(record.with_name(name), AesGcm(key) if key else None)
            except LabkitError as error:
                failures.append(error)
        if failures and 2 * len(failures) >= len(members):
            problem = f"cannot be read: {failures[0]}"
            yield Damage(record.parent, problem, Remedy.CLUSTER, record.parents[1])
