"""Swarm nodes, services and tasks for checks, backed by Docker's inspect documents."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class Node:
    """A swarm node. `details` is its inspect document."""

    details: Mapping[str, Any]

    @property
    def id(self) -> str:
        return str(self.details["ID"])

    @property
    def name(self) -> str:
        """Return the node's hostname, as `docker node ls` shows it."""
        return str(self.details["Description"]["Hostname"])

    @property
    def role(self) -> str:
        """manager or worker."""
        return str(self.details["Spec"]["Role"])

    @property
    def availability(self) -> str:
        """active, pause or drain."""
        return str(self.details["Spec"]["Availability"])

    @property
    def labels(self) -> dict[str, str]:
        """Return the labels set with `docker node update --label-add`."""
        return dict(self.details["Spec"].get("Labels") or {})

    @property
    def ready(self) -> bool:
        """Return whether the managers receive the node's heartbeats."""
        return bool(self.details["Status"]["State"] == "ready")

    @property
    def leads(self) -> bool:
        return bool((self.details.get("ManagerStatus") or {}).get("Leader"))


@dataclass(frozen=True, slots=True)
class Service:
    """One service (its whole document in `details`)."""

    details: Mapping[str, Any]

    @property
    def id(self) -> str:
        return str(self.details["ID"])

    @property
    def name(self) -> str:
        return str(self.details["Spec"]["Name"])

    @property
    def replicas(self) -> int:
        """Return the desired number of tasks, or 0 for a global service."""
        mode = self.details["Spec"].get("Mode") or {}
        if "Global" in mode:
            return 0
        return int((mode.get("Replicated") or {}).get("Replicas", 1))

    @property
    def constraints(self) -> list[str]:
        """Return the placement constraints, such as `node.role==worker`."""
        placement = self.details["Spec"]["TaskTemplate"].get("Placement") or {}
        return [str(constraint) for constraint in placement.get("Constraints") or []]


@dataclass(frozen=True, slots=True)
class Task:
    """One attempt to fill a slot of a service (its whole document in `details`)."""

    details: Mapping[str, Any]
    node: str
    """The name of the task's node, or "" if it is not assigned."""

    @property
    def id(self) -> str:
        return str(self.details["ID"])

    @property
    def image(self) -> str:
        """The image as the service names it."""
        return str(self.details["Spec"]["ContainerSpec"]["Image"])

    @property
    def slot(self) -> int:
        """Return the task's slot number, or 0 for a global service."""
        return int(self.details.get("Slot") or 0)

    @property
    def state(self) -> str:
        """The task's state: new, pending, assigned, …, running, complete, shutdown, failed,
        rejected or orphaned.
        """
        return str(self.details["Status"]["State"])

    @property
    def running(self) -> bool:
        """Return whether both the actual and the desired state are running."""
        return self.state == "running" and self.details["DesiredState"] == "running"

    @property
    def restart_condition(self) -> str:
        """Return the restart condition: any, on-failure or none."""
        policy = self.details["Spec"].get("RestartPolicy") or {}
        return str(policy.get("Condition") or "any")
