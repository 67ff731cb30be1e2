"""Write your own controller, with the same interface that labkit's controllers use.

    from labkit.controller import NEW, Write

    def reconcile(view, key, now):
        pod_set = view.value(key)             # a PodSet as JSON; None if it was deleted
        pods = view.every("pods")             # each with .key, .value and .revision
        return [Write("pods/default/web-0", {...}, NEW)]

A `Write` stores a value under a key, with a precondition: NEW if the object must not exist yet,
or the `revision` that the decision is based on. Without a precondition, `value` holds the fields
to set. A value of None deletes the object.

    judge(reconcile)       tests the function under simulated faults, like `%lab judge reconcile`
    Running(…, reconcile)  runs it on a real cluster, like `%lab control reconcile`
"""

from __future__ import annotations

from labkit.client.controller.runner import Running
from labkit.client.kube_api import KubeError
from labkit.cluster.control import Object, Outcome, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.kube.model_checker import KIND, RESOURCE, Fault, Turn, Verdict, judge

__all__ = [
    "KIND",
    "NEW",
    "RESOURCE",
    "Fault",
    "KubeError",
    "Object",
    "Outcome",
    "Running",
    "Turn",
    "Verdict",
    "View",
    "Write",
    "judge",
]
