"""The upgrades of a lab's three records of a drill: its incident, its faults and its objects."""

from __future__ import annotations

from contextlib import closing
from dataclasses import replace
from typing import TYPE_CHECKING

from labkit.client import ownership
from labkit.client.ownership.lab_objects import node_engine
from labkit.client.ownership.record import OwnershipEntry
from labkit.records.labs.incident_records import INCIDENT_VERSION, IncidentRecord

if TYPE_CHECKING:
    from labkit.base.lab.paths import LabPaths
    from labkit.practice.drills.relapse import RelapseRecord
    from labkit.practice.drills.variants import Offer


def upgrade_incident_record(record: IncidentRecord | None, offer: Offer) -> IncidentRecord | None:
    """Return a record with its variant, which 0.8.0 did not store."""
    if record is None or record.version == INCIDENT_VERSION:
        return record
    if not record.variant_name:
        drill = offer.drill(record.seed, record.variant)
        record = replace(record, variant_name=drill.names[0], values_seed=drill.seed)
    return replace(record, version=INCIDENT_VERSION)


def upgrade_relapse_record(record: RelapseRecord) -> None:
    """Write the record of an unsolved drill that was built before there were such records.

    The upgrade has stopped the lab, and so has healed its faults.
    """
    if not record.exists():
        record.mark_healed(record.faults)


def upgrade_ownership(
    owner: str, app: str, found: list[OwnershipEntry], paths: LabPaths
) -> list[OwnershipEntry]:
    """Return the objects `found` by name, with the swarm of a drill that recorded no objects.

    Every Swarm drill has the config APP-server.
    """
    names = {entry.name for entry in found if entry.kind == "config"}
    if f"{app}-server" not in names or ownership.entries(owner, paths):
        return found
    engine = node_engine("default", paths)
    with closing(engine.client):
        cluster = engine.send("GET", "/info")["Swarm"]["Cluster"]["ID"]
    swarm = OwnershipEntry(owner, step="", kind="swarm", place="default", id=cluster, name="")
    return [*found, swarm]
