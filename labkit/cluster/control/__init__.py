"""The controller framework that Swarm and Kubernetes share, like client-go's cache and workqueue.

`view` is the informer cache, `controller` the Controller protocol, and `workqueue` decides which
key is reconciled next. Nothing here waits, sends or reads a clock: the daemon's control plane runs
a WorkQueue on a real store.
"""

from labkit.cluster.control.controller import Controller, Outcome, Write, merged
from labkit.cluster.control.view import Object, Update, View
from labkit.cluster.control.workqueue import Decision, WorkQueue

__all__ = [
    "Controller",
    "Decision",
    "Object",
    "Outcome",
    "Update",
    "View",
    "WorkQueue",
    "Write",
    "merged",
]
