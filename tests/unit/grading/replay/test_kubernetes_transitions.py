"""What a replay awaits in a cluster (docs/grading.md, "How a notebook is replayed").

The objects follow Kubernetes' API reference and its page "Pod Lifecycle".
"""

from datetime import UTC, datetime

import pytest

from labkit.grading.replay.transitions import kubernetes_transitions, mounted_objects

NOW = 1000


def waiting(reason, name="app"):
    return {"name": name, "state": {"waiting": {"reason": reason}}}


def running(age_s=60, name="app", **more):
    started = datetime.fromtimestamp(NOW - age_s, UTC).isoformat()
    return {"name": name, "state": {"running": {"startedAt": started}}, "ready": False, **more}


def pod(*statuses, metadata=(), spec=(), status=(), **container):
    identity = {"name": "web", "namespace": "default", "uid": "1", "labels": {"app": "web"}}
    containers = [{"name": "app", **container}]
    return {
        "metadata": {**identity, **dict(metadata)},
        "spec": {"nodeName": "north", "containers": containers, **dict(spec)},
        "status": {"containerStatuses": statuses, **dict(status)},
    }


def condition(kind, status):
    return {"conditions": [{"type": kind, "status": status}]}


HEALTHY = running(ready=True)
DELETED = {"deletionTimestamp": "2026-01-02T03:04:05Z"}
SLOW_PROBE = {"initialDelaySeconds": 30, "periodSeconds": 30}
INIT = {"initContainers": [{"name": "init"}]}
PODS = {
    "ready": (pod(HEALTHY), []),
    "deleted": (pod(HEALTHY, metadata=DELETED), ["terminates"]),
    "finished": (pod(status={"phase": "Succeeded"}), []),
    "new": (pod(spec={"nodeName": None}), ["is scheduled"]),
    "own scheduler": (pod(spec={"nodeName": None, "schedulerName": "a"}), ["may be scheduled"]),
    "fits no node": (pod(spec={"nodeName": None}, status=condition("PodScheduled", "False")), []),
    "bound": (pod(), ["starts"]),
    "creating": (pod(waiting("ContainerCreating")), ["starts"]),
    "missing image": (pod(waiting("ImagePullBackOff")), []),
    "first exit": (pod(waiting("") | {"state": {"terminated": {}}}), ["starts"]),
    "later exit": (
        pod(waiting("") | {"state": {"terminated": {}}, "restartCount": 1}),
        ["may recover"],
    ),
    "crash loop": (pod(waiting("CrashLoopBackOff")), ["may recover"]),
    "a job's": (pod(HEALTHY, spec={"restartPolicy": "Never"}), ["may complete"]),
    "just started": (pod(running(1)), ["becomes ready", "may become ready"]),
    "unready for long": (pod(running()), ["may become ready"]),
    "before its readiness probe": (
        pod(running(), readinessProbe=SLOW_PROBE),
        ["becomes ready", "may become ready"],
    ),
    "before its startup probe": (
        pod(running(), startupProbe=SLOW_PROBE),
        ["becomes ready", "may become ready"],
    ),
    "initializing for long": (
        pod(
            waiting("PodInitializing"),
            spec=INIT,
            status={"initContainerStatuses": [running(name="init")]},
        ),
        ["may become ready"],
    ),
    "probed": (pod(HEALTHY, livenessProbe=SLOW_PROBE), ["may fail its liveness probe"]),
    "restarted": (pod({**HEALTHY, "restartCount": 1}, livenessProbe=SLOW_PROBE), []),
}


@pytest.mark.parametrize(("subject", "changes"), PODS.values(), ids=PODS)
def test_a_pod_is_awaited_for_what_may_still_happen_to_it(subject, changes):
    transitions = kubernetes_transitions([subject], {}, NOW)
    assert [transition.name.removeprefix("pod web (1) ") for transition in transitions] == changes


@pytest.mark.parametrize(("threshold", "grace_s"), [(1, 1), (10, 1), (1, 50)])
def test_a_liveness_probe_is_awaited_until_its_restart_is_overdue(threshold, grace_s):
    probe = {"initialDelaySeconds": 2, "periodSeconds": 4, "failureThreshold": threshold}
    subject = pod(HEALTHY, spec={"terminationGracePeriodSeconds": grace_s}, livenessProbe=probe)
    (transition,) = kubernetes_transitions([subject], {}, NOW)
    restart_s = 2 + 4 * threshold + grace_s
    assert restart_s < transition.timeout_s < restart_s + 20


def test_a_pending_pod_needs_its_config_maps_and_secrets_unless_they_are_optional():
    volumes = [
        {"configMap": {"name": "rules"}},
        {"secret": {"secretName": "key"}},
        {"configMap": {"name": "extras", "optional": True}},
        {"emptyDir": {}},
    ]
    assert mounted_objects(pod(spec={"volumes": volumes}, status={"phase": "Running"})) == set()
    assert mounted_objects(pod(spec={"volumes": volumes}, status={"phase": "Pending"})) == {
        ("configmaps", "default", "rules"),
        ("secrets", "default", "key"),
    }


def stuck(**metadata):
    return pod(waiting("ErrImagePull"), metadata=metadata, status=condition("Ready", "False"))


HALF = {"replicas": 2, "readyReplicas": 1, "updatedReplicas": 2}
ONE_UPDATED = {"replicas": 2, "readyReplicas": 2, "updatedReplicas": 1}
COMPLETE = {**ONE_UPDATED, "updatedReplicas": 2}
DAEMONS = {"desiredNumberScheduled": 3, "numberReady": 3, "updatedNumberScheduled": 3}
PARTITIONED = {"updateStrategy": {"rollingUpdate": {"partition": 1}}}
WORKLOADS = {
    "complete": (COMPLETE, {}, [], False),
    "a surplus pod": ({**COMPLETE, "replicas": 3}, {}, [], True),
    "between two pods": (ONE_UPDATED, {}, [], True),
    "at its partition": (ONE_UPDATED, PARTITIONED, [], False),
    "before its partition": ({**ONE_UPDATED, "updatedReplicas": 0}, PARTITIONED, [], True),
    "updated on deletion": (ONE_UPDATED, {"updateStrategy": {"type": "OnDelete"}}, [], False),
    "half ready": (HALF, {}, [pod(HEALTHY, status=condition("Ready", "True"))], True),
    "not yet observed": ({**HALF, "observedGeneration": 1}, {"paused": True}, [], True),
    "paused": (HALF, {"paused": True}, [], False),
    "over its quota": ({**HALF, **condition("ReplicaFailure", "True")}, {}, [], False),
    "its pod is stuck": (HALF, {}, [stuck()], False),
    "its stuck pod is deleted": (HALF, {}, [stuck(**DELETED)], True),
    "another app's pod is stuck": (HALF, {}, [stuck(labels={"app": "db"})], True),
    "another namespace's pod is stuck": (HALF, {}, [stuck(namespace="shop")], True),
    "a complete DaemonSet": (DAEMONS, {}, [], False),
    "a starting DaemonSet": ({**DAEMONS, "numberReady": 2}, {}, [], True),
    "a DaemonSet between two nodes": ({**DAEMONS, "updatedNumberScheduled": 1}, {}, [], True),
}


@pytest.mark.parametrize(("status", "spec", "pods", "awaited"), WORKLOADS.values(), ids=WORKLOADS)
def test_a_rollout_is_awaited_while_it_can_progress(status, spec, pods, awaited):
    workload = {
        "metadata": {"name": "web", "namespace": "default", "generation": 2},
        "spec": {"replicas": 2, "selector": {"matchLabels": {"app": "web"}}, **spec},
        "status": {"observedGeneration": 2, **status},
    }
    transitions = kubernetes_transitions(pods, {"workloads": [workload]}, NOW)
    assert any(transition.is_certain for transition in transitions) == awaited
