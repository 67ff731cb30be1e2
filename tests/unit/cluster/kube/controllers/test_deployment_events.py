"""What a Deployment's events say, and in which order they are shown."""

from labkit.cluster.control import View, merged
from labkit.cluster.kube.controllers.deployment import DeploymentController
from labkit.commands.kubectl.describe.events import show_events
from labkit.commands.kubectl.describe.writer import PrefixWriter

WEB = "deployments.apps/default/web"


def test_a_scaling_event_has_both_replica_counts():
    view, actor = View(), DeploymentController()
    for kind, indexes in actor.indexes.items():
        for name, index in indexes.items():
            view.index(kind, name, index)
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": []}}
    metadata = {"name": "web", "namespace": "default", "uid": "1"}
    kind = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata}
    outcomes = []
    for revision, replicas in ((1, 3), (3, 5), (5, 1)):
        spec = {"replicas": replicas, "selector": {"matchLabels": labels}, "template": template}
        view.put(WEB, {**kind, "spec": spec}, revision)
        done = actor.reconcile(view, WEB, 0.0)
        [scaled] = [write for write in done.writes if write.key.startswith("replicasets")]
        name = scaled.key.rpartition("/")[2]
        outcomes += [event.message.replace(name, "SET") for event in done.events]
        value = merged(view.value(scaled.key), scaled.value)
        view.put(scaled.key, merged(value, {"metadata": {"uid": "2"}}), revision + 1)
    assert outcomes == [
        "Scaled up replica set SET from 0 to 3",
        "Scaled up replica set SET from 3 to 5",
        "Scaled down replica set SET from 5 to 1",
    ]


def test_events_of_one_second_stay_in_the_order_in_which_they_happened():
    at = "2026-01-01T00:00:00Z"
    events = [
        {"type": "Normal", "reason": "R", "message": f"m{n:02}", "firstTimestamp": at,
         "lastTimestamp": at}
        for n in range(30)
    ]  # fmt: skip
    text = PrefixWriter()
    show_events(text, lambda *_, **__: {"items": events}, {"metadata": {"name": "web"}})
    mounts = [line.split()[-1] for line in str(text).splitlines() if " m" in line]
    assert mounts == [event["message"] for event in events]
