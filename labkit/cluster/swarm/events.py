"""The events that `docker events` reports on a manager for changes to the swarm's objects."""

from __future__ import annotations

from typing import Any

from labkit.base.types import Json
from labkit.cluster.control import Update
from labkit.cluster.swarm.objects import EMPTY, Network, Node, Service

_KINDS = ("services", "nodes", "secrets", "configs", "networks")


def event_of(update: Update) -> Json | None:
    """Return the type, action, ID and attributes of a change, or None if it has no event."""
    kind, _, identifier = update.key.partition("/")
    stored = update.now or update.before
    if kind not in _KINDS or stored is None:
        return None
    record = stored.value
    attributes = {"name": record.spec.get("Name", "")}
    if isinstance(record, Node):
        attributes["name"] = attributes["name"] or record.hostname
    elif isinstance(record, Network):
        attributes["type"] = record.spec.get("Driver") or "overlay"
    if update.before is None or update.now is None:
        action = "create" if update.before is None else "remove"
    else:
        action, before = "update", _reported_fields(update.before.value)
        for name, value in _reported_fields(record).items():
            if value != before[name]:
                attributes[f"{name}.new"] = value
                attributes |= {f"{name}.old": before[name]} if before[name] else {}
    return {"type": kind[:-1], "action": action, "id": identifier, "attributes": attributes}


def _reported_fields(record: Any) -> dict[str, str]:
    """Return the fields whose old and new values an update event carries."""
    if isinstance(record, Node):
        return {
            "availability": record.availability,
            "desiredrole": record.spec.get("Role", ""),
            "role": record.role,
            "state": record.state,
        }
    if isinstance(record, Service):
        replicated = record.spec["Mode"].get("Replicated") or EMPTY
        return {
            "image": record.spec["TaskTemplate"]["ContainerSpec"]["Image"],
            "replicas": str(replicated.get("Replicas", "")),
            "updatestate": record.update.get("State", ""),
        }
    return {}
