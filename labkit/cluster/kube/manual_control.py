"""Manual control: a Lease that switches off the ReplicaSet controller and the scheduler.

They do nothing while the Lease exists, and the control plane deletes it when it is not renewed.
So they come back however its holder ends.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar

from labkit.base.kubeapi.timestamps import seconds_of
from labkit.cluster.control import Controller, Outcome, Update, View, Write
from labkit.cluster.control.controller import Reconciled
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.leader_election import lease_key

LEASE = lease_key("labkit-manual-control")
DURATION_S = 10
BUSY_DAY = "labkit.io/busy-day"
"""The annotation of a ReplicaSet that has the phase of `labkit control churn`."""


class Switchable:
    """A controller that writes nothing during manual control, and catches up afterwards."""

    def __init__(self, controller: Controller, resource: str = "") -> None:
        """Wrap the controller of `resource`, or without one a controller whose only key is ""."""
        self._controller = controller
        self._resource = resource
        self.indexes = controller.indexes

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key != LEASE or update.now is not None:
            return self._controller.keys(view, update)
        return [obj.key for obj in view.every(self._resource)] if self._resource else [""]

    def reconcile(self, view: View, key: str, now: float) -> Reconciled:
        if view.get(LEASE) is not None:
            return Outcome()
        return self._controller.reconcile(view, key, now)


class LeaseExpiry:
    """The controller that ends manual control when its Lease has not been renewed."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:  # noqa: ARG002
        return (LEASE,) if update.key == LEASE else ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:  # noqa: ARG002
        lease = view.get(LEASE)
        if lease is None:
            return Outcome()
        renewed_at = seconds_of((lease.value.get("spec") or {}).get("renewTime"), 0)
        # A time far ahead has expired too: the clock was set back.
        if abs(now - renewed_at) < DURATION_S:
            return Outcome(again_at=renewed_at + DURATION_S)
        return Outcome([Write(LEASE, None, lease.revision)])
