"""Leader election with a Lease, like client-go's leaderelection package.

A lease is free once it has not been renewed for its duration. Clocks of different nodes are never
compared: each candidate measures on its own clock how long the lease has been unchanged, so a
holder with a wrong clock still keeps it.
"""

from __future__ import annotations

from typing import Any

from labkit.base.kubeapi.timestamps import micro_stamp
from labkit.cluster.control import Object, Write
from labkit.cluster.control.controller import NEW

DURATION_S = 1
"""The lease duration. Kubernetes uses 15 s; here a lost leader is replaced within two seconds."""
RETRY_S = 0.2
RENEW_S = 0.4
"""The renewal interval. It is as long as possible, because every control-plane node writes each
renewal.
"""


def lease_key(name: str) -> str:
    """Return the store key of a component's lease."""
    return f"leases.coordination.k8s.io/kube-system/{name}"


class LeaderElector:
    """A candidate for a lease. Poll it every `RETRY_S`, or every `RENEW_S` while it is the
    leader.
    """

    def __init__(self, name: str, identity: str) -> None:
        """Create a candidate for the lease `name`. `identity` must be unique among the
        candidates.
        """
        self.key = lease_key(name)
        self.identity = identity
        self._observed_revision = -1
        self._unchanged_s = 0.0
        self._observed_at = 0.0

    def try_acquire_or_renew(self, lease: Object | None, steady: float, now: float) -> Write | None:
        """Return the write that acquires or renews the lease, or None if another candidate holds
        it.

        `steady` is the time on a monotonic clock.
        """
        spec = (lease.value.get("spec") or {}) if lease is not None else {}
        is_holder = spec.get("holderIdentity") == self.identity
        if lease is not None and not is_holder and not self._is_free(lease, spec, steady):
            return None
        fields: dict[str, Any] = {
            "holderIdentity": self.identity,
            "leaseDurationSeconds": DURATION_S,
            "renewTime": micro_stamp(now),
        }
        if not is_holder:
            fields["acquireTime"] = micro_stamp(now)
            fields["leaseTransitions"] = spec.get("leaseTransitions", -1) + 1
        if lease is None:
            return Write(self.key, {"spec": fields}, NEW)
        return Write(lease.key, {**lease.value, "spec": {**spec, **fields}}, lease.revision)

    def _is_free(self, lease: Object, spec: dict[str, Any], monotonic_now: float) -> bool:
        if lease.revision != self._observed_revision:
            self._observed_revision, self._unchanged_s = lease.revision, 0.0
        else:
            # If this process was paused, the holder may have been paused too.
            self._unchanged_s += min(monotonic_now - self._observed_at, 2 * RETRY_S)
        self._observed_at = monotonic_now
        duration_s = spec.get("leaseDurationSeconds") or DURATION_S
        return not spec.get("holderIdentity") or self._unchanged_s >= duration_s
