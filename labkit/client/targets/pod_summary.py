"""A Pod's state as `kubectl get pods` prints it, for a client that has only the object."""

from __future__ import annotations

import re

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.printers import pods

_TRANSIENT = re.compile(r"Running|Pending|ContainerCreating|PodInitializing|Terminating|Init:\d")


def summarize_pod(pod: Json) -> tuple[str, str, str]:
    """Return the READY and STATUS columns, and the health: `good`, `waiting`, `bad` or `none`."""
    _, ready, status, *_ = pods.pod(pod)
    is_restarting = (pod.get("status") or {}).get("phase") == "Running"
    count, total = ready.split("/")
    if status == "Completed" and not is_restarting:
        return ready, status, "none"
    if status == "Running" and count == total:
        return ready, status, "good"
    return ready, status, "waiting" if _TRANSIENT.match(status) else "bad"
