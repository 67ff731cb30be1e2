"""The comparison of wanted and observed state, and the names of kinds."""

import time

import pytest
import yaml

from labkit.base.kubeapi.timestamps import stamp
from labkit.client.diagnosis.docker_facts import Engines, Service
from labkit.client.diagnosis.health import is_on_probation, service_differences, swarm_differences
from labkit.client.diagnosis.kube_departed import departed_warnings
from labkit.client.diagnosis.kube_facts import Cluster
from labkit.client.diagnosis.kube_health import object_differences
from labkit.client.diagnosis.kube_kinds import Kinds
from labkit.client.diagnosis.mentions import in_command
from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.resources import BUILT_IN


def verdict(differences):
    differences = list(differences)
    if not differences:
        return "agrees"
    return "starting" if all(item.is_converging for item in differences) else "fault"


def kube_verdict(text, age_s, events=(), probes=None):
    began = stamp(time.time() - age_s)
    obj = yaml.safe_load(text.replace("BEGAN", f"'{began}'"))
    obj["metadata"] = {"name": "x", "uid": "u", "generation": 2, "creationTimestamp": began}
    view = View()
    for number, (reason, message, seconds_ago) in enumerate(events):
        event = {
            "involvedObject": {"uid": "u", "fieldPath": "spec.containers{c}"},
            "type": "Normal" if reason in ("Killing", "Synced") else "Warning",
            "reason": reason,
            "message": message,
            "count": 3,
            "lastTimestamp": stamp(time.time() - seconds_ago),
        }
        view.put(f"events/default/{number}", event, 1)
    return verdict(object_differences(Cluster(view, probes=lambda _: probes), obj))


def widget(kind, status):
    return f"{{kind: Widget, status: {{conditions: [{{type: {kind}, status: '{status}'}}]}}}}"


@pytest.mark.parametrize(
    ("text", "when_new", "when_old"),
    [
        ("{kind: ReplicationController, spec: {replicas: 2}}", "starting", "fault"),
        ("{kind: ReplicaSet, spec: {replicas: 1}, status: {readyReplicas: 1}}", "agrees", "agrees"),
        ("{kind: Widget, spec: {replicas: 2}}", "agrees", "agrees"),
        ("{kind: Widget, spec: {replicas: 2}, status: {readyReplicas: 1}}", "starting", "fault"),
        ("{kind: Widget, status: {observedGeneration: 1}}", "starting", "fault"),
        ("{kind: Widget, spec: [1], status: fine}", "agrees", "agrees"),
        ("{kind: Service, spec: {type: LoadBalancer}}", "starting", "fault"),
        (widget("Ready", "False"), "starting", "fault"),
        (widget("Accepted", "Unknown"), "starting", "fault"),
        (widget("Accepted", "False"), "fault", "fault"),
        (widget("Degraded", "True"), "fault", "fault"),
        (widget("NetworkUnavailable", "False"), "agrees", "agrees"),
        (widget("DisruptionAllowed", "False"), "agrees", "agrees"),
    ],
)
def test_any_kind_is_compared_by_the_conventions(text, when_new, when_old):
    assert (kube_verdict(text, 1), kube_verdict(text, 600)) == (when_new, when_old)


def test_a_warning_counts_until_it_is_old_or_outdated():
    warning = "SyncFailed", "no", 5
    assert kube_verdict("{kind: Widget}", 600, [warning]) == "fault"
    assert kube_verdict("{kind: Widget}", 600, [warning, ("Synced", "yes", 2)]) == "agrees"
    assert kube_verdict("{kind: Widget}", 600, [("SyncFailed", "no", 300)]) == "agrees"


READY_POD = """
kind: Pod
spec: {containers: [{name: c, livenessProbe: {periodSeconds: 10}}]}
status:
  phase: Running
  conditions: [{type: Ready, status: "True"}]
  containerStatuses: [{name: c, ready: true, restartCount: 0, state: {running: {startedAt: BEGAN}}}]
"""


def test_what_the_lab_lacks_is_no_fault_of_a_pod():
    """A restarted kubelet repeats the event, which is then the Pod's latest."""
    reason, message = "NotImplemented", "spec.containers[0].resources.limits.cpu: …"
    assert kube_verdict(READY_POD, 600, [(reason, message, 5)]) == "agrees"
    view, now = View(), stamp(time.time())
    event = {"involvedObject": {"kind": "Pod", "uid": "u"}, "type": "Warning", "lastTimestamp": now}
    for name in (reason, "Evicted"):
        view.put(f"events/default/{name}", {**event, "reason": name}, 1)
    assert [warning["reason"] for warning in departed_warnings(Cluster(view))] == ["Evicted"]


@pytest.mark.parametrize(
    ("message", "has_passed", "is_stopping", "expected"),
    [
        ("connection refused", False, False, "starting"),
        ("connection refused", True, False, "fault"),
        ("connection refused", False, True, "fault"),
        ("HTTP probe failed with statuscode: 404", False, False, "fault"),
    ],
)
def test_a_ready_pod_differs_if_its_latest_probe_failed(message, has_passed, is_stopping, expected):
    row = {"container": "c", "kind": "liveness", "message": message}
    row |= {"has_passed": has_passed, "is_stopping": is_stopping}
    assert kube_verdict(READY_POD, 5, probes=[row]) == expected


def test_without_the_kubelets_record_the_events_show_a_failing_probe():
    failure = "Unhealthy", "Liveness probe failed: no", 100
    killing = "Killing", "Container c failed liveness probe, will be restarted", 100
    assert kube_verdict(READY_POD, 600, [failure]) == "agrees"
    assert kube_verdict(READY_POD, 600, [failure, killing]) == "fault"
    assert kube_verdict(READY_POD, 600, [(*failure[:2], 5)]) == "fault"
    assert kube_verdict(READY_POD, 600, [(*failure[:2], 5)], probes=[]) == "agrees"


def test_a_slow_crash_loop_is_not_taken_for_a_recovery():
    assert is_on_probation(time.time() - 80, previous_run_s=90, restarts=4)
    assert not is_on_probation(time.time() - 80, previous_run_s=1, restarts=4)
    assert not is_on_probation(time.time() - 80, previous_run_s=9000, restarts=1)


def task(desired, state, error="", slot=1):
    at = stamp(time.time() - 600)
    status = {"State": state, "Err": error, "Timestamp": at}
    return {"ID": state, "Slot": slot, "Spec": {}, "CreatedAt": at} | {
        "DesiredState": desired,
        "Status": status,
    }


RUNS = task("running", "running")


@pytest.mark.parametrize(
    ("tasks", "update", "previous", "expected"),
    [
        ([RUNS, task("shutdown", "failed", "exit")], "completed", None, "agrees"),
        ([RUNS], "updating", None, "starting"),
        ([task("running", "pending", "no suitable node"), RUNS], "updating", None, "fault"),
        ([RUNS], "paused", None, "fault"),
        ([RUNS], "rollback_completed", None, "fault"),
        ([RUNS], "rollback_completed", {"Name": "newer"}, "agrees"),
        ([RUNS, task("shutdown", "rejected", "no path", slot=2)], "completed", None, "fault"),
    ],
)
def test_a_swarm_service_is_compared_with_its_tasks(tasks, update, previous, expected):
    spec = {"Name": "web", "Mode": {"Global": {}}, "TaskTemplate": {}}
    details = {"Spec": spec, "PreviousSpec": previous or spec, "UpdateStatus": {"State": update}}
    details["UpdatedAt"] = RUNS["CreatedAt"]
    assert verdict(service_differences(Engines(), Service(details, tasks, {}, {}))) == expected


def test_a_swarm_without_a_quorum_differs_although_all_its_nodes_run():
    assert verdict(swarm_differences(Engines(is_swarm_unseen=True), [])) == "fault"


def test_every_name_of_every_kind_that_can_be_listed_is_known():
    names = {"plural": "widgets", "kind": "Widget", "shortNames": ["wd"]}
    versions = [{"name": "v1", "served": True, "storage": True}]
    spec = {"group": "a.test", "names": names, "versions": versions}
    kinds = Kinds([{"metadata": {"name": "widgets.a.test"}, "spec": spec}])
    assert kinds.resource_of("wd") == kinds.resource_of("Widget.a.test") == "widgets.a.test"
    for resource in BUILT_IN:
        for word in (resource.plural, resource.kind, *resource.short):
            expected = resource.name if "list" in resource.verbs else ""
            assert kinds.resource_of(f"{word}.{resource.group}") == expected


@pytest.mark.parametrize(
    ("command", "hosts"),
    [
        ("which curl wget", []),
        ("apk add --no-cache curl wget nc", []),
        ("ls /usr/bin/curl /usr/bin/wget bin", []),
        ("which wget && /bin/wget -q api", ["api"]),
        ("sh -c wget -q api", ["api"]),
        ("sh -c 'until nc db 1; do timeout 3 ping -I eth0 api; done'", ["db", "api"]),
        ("curl -u me -w code api", ["api"]),
    ],
)
def test_only_the_operand_of_a_client_that_runs_is_a_host(command, hosts):
    assert [to.host for to in in_command(command, ())] == hosts
