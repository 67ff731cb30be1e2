"""The expiry of events one hour after they last occurred, like kube-apiserver's --event-ttl."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import ClassVar

from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.control import Outcome, Update, View, Write
from labkit.cluster.control.view import IndexOf

_TTL_S = 3600.0
_SYNC_PERIOD_S = 60.0
_BATCH_SIZE = 500


class EventTtlController:
    """The controller that deletes expired events once a minute."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        """Return no keys: events expire with time, not with updates."""
        del view, update
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        """Delete one batch of expired events."""
        del key
        cutoff = stamp(now - _TTL_S)
        deletions = [
            Write(event.key, None)
            for event in view.every("events")
            if (event.value.get("lastTimestamp") or event.value["metadata"]["creationTimestamp"])
            < cutoff
        ]
        pause = _SYNC_PERIOD_S if len(deletions) <= _BATCH_SIZE else 0.0
        return Outcome(deletions[:_BATCH_SIZE], now + pause)
