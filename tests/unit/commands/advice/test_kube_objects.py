"""The next thing to look at, after what kubectl has shown."""

import base64
import gzip
import json
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from labkit.base.errors import CommandError
from labkit.client.diagnosis.kube_facts import Cluster, why_unready
from labkit.client.diagnosis.kube_messages import explain_refusal
from labkit.client.diagnosis.kube_settings import variable_findings
from labkit.client.selection import Selection
from labkit.cluster.control import View
from labkit.commands.advice.kube_objects import advice_on_pod, hint_for_row
from labkit.commands.explain.kube_named import object_findings
from labkit.commands.kubectl.suggestions import advise_on_kubectl
from labkit.daemon.http.certificates import Authority

from .kube_fakes import FakeCluster

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def row(age_s=60, *, ends_s=None, finalizers=(), **cells):
    metadata = {
        "name": "web",
        "namespace": "shop",
        "creationTimestamp": (NOW - timedelta(seconds=age_s)).isoformat(),
        "finalizers": list(finalizers),
    }
    if ends_s is not None:
        metadata["deletionTimestamp"] = (NOW - timedelta(seconds=ends_s)).isoformat()
    return cells, metadata


@pytest.mark.parametrize(
    ("plural", "listed", "expected"),
    [
        ("pods", row(Status="Running", Ready="1/1"), None),
        ("pods", row(2, Status="Running", Ready="0/1"), None),
        ("pods", row(Status="Running", Ready="0/1"), "describe pod web"),
        ("pods", row(Status="Completed", Ready="0/1"), None),
        ("pods", row(2, Status="ImagePullBackOff", Ready="0/1"), "describe pod web"),
        ("pods", row(2, Status="CrashLoopBackOff", Ready="0/1"), "logs web"),
        ("pods", row(Status="Terminating", ends_s=2, finalizers=["a/b"]), None),
        ("replicasets", row(Desired=3, Current=2, Ready=2), "describe replicasets"),
        ("replicasets", row(Desired=2, Current=2, Ready=2), None),
        ("endpointslices", row(Endpoints="<unset>"), "--show-labels"),
        ("endpoints", row(Endpoints="<none>"), "describe service web"),
        ("nodes", row(Status="NotReady"), "describe node web"),
    ],
)
def test_an_unhealthy_row_gets_a_hint_with_the_next_command(plural, listed, expected):
    hint = hint_for_row(plural, *listed, NOW)
    assert expected in hint if expected else hint is None


def test_names_in_advised_commands_stay_one_word():
    assert explain_refusal("exceeded quota: a;b, requested: pods=1") == (
        "`kubectl describe quota 'a;b'`: compare the limits with the current usage"
    )
    assert explain_refusal("Created container c") is None


def findings(cluster, resource):
    return object_findings(cluster, resource, cluster.objects[0], lambda _: True)


def deleted(kind, finalizers="[]", status="{}"):
    metadata = f"{{name: x, deletionTimestamp: '2026-01-01T00:00:00Z', finalizers: {finalizers}}}"
    return f"{{kind: {kind}, metadata: {metadata}, status: {status}}}"


def test_a_deletion_that_hangs_names_what_holds_it():
    [secret] = findings(FakeCluster(deleted("Secret", "[example.org/never]")), "secrets")
    assert "example.org/never" in secret.text
    assert secret.evidence.command.endswith("-o jsonpath={.metadata.finalizers}")
    user = pod(volumes=[{"name": "v", "persistentVolumeClaim": {"claimName": "x"}}])
    cluster = FakeCluster(deleted("PersistentVolumeClaim", "[kubernetes.io/pvc-protection]"), user)
    assert "Pod web uses it" in findings(cluster, "persistentvolumeclaims")[0].text
    remaining = "{conditions: [{type: NamespaceFinalizersRemaining, status: 'True'}]}"
    [namespace] = findings(FakeCluster(deleted("Namespace", status=remaining)), "namespaces")
    assert "describe namespace x" in namespace.evidence.command
    assert not findings(FakeCluster(deleted("Namespace")), "namespaces")


RUNS = {"ready": True, "state": {"running": {"startedAt": "2026-01-01T00:00:00Z"}}}
READY = [{"type": "Ready", "status": "True"}]


def pod(status=None, **spec):
    return {
        "kind": "Pod",
        "metadata": {"name": "web", "labels": {"app": "web"}},
        "spec": {"nodeName": "a", "containers": [{"name": "main", "image": "busybox"}], **spec},
        "status": {"phase": "Pending", **(status or {})},
    }


@pytest.mark.parametrize(
    ("message", "spec", "remedy"),
    [
        ("1 node(s) were unschedulable", "{unschedulable: true}", "uncordon"),
        (
            "1 node(s) had untolerated taint",
            "{taints: [{key: a, effect: NoSchedule}]}",
            "toleration",
        ),
    ],
)
def test_only_a_cordoned_node_is_to_be_uncordoned(message, spec, remedy):
    conditions = [{"type": "PodScheduled", "status": "False", "message": message}]
    node = f"{{kind: Node, metadata: {{name: a, namespace: ''}}, spec: {spec}}}"
    advice = FakeCluster(pod({"conditions": conditions}, nodeName=""), node).describe()
    assert remedy in advice
    assert ("uncordon" in advice) == (remedy == "uncordon")


def test_a_user_who_is_confined_to_a_namespace_learns_only_what_the_scheduler_says():
    class Confined(FakeCluster):
        def get(self, path, **query):
            if "/namespaces/" not in path:
                raise CommandError("Error from server (Forbidden)")
            return super().get(path, **query)

    message = "1 Insufficient cpu, 1 node(s) didn't match Pod's node affinity/selector"
    conditions = [{"type": "PodScheduled", "status": "False", "message": message}]
    pending = pod({"conditions": conditions}, nodeName="", nodeSelector={"disk": "ssd"})
    [finding] = findings(Confined(pending), "pods")
    assert finding.text == f"Pod web is Pending, and the scheduler says “{message}”"


@pytest.mark.parametrize("line", ["logs deploy/web", "logs -l app=web"])
def test_of_several_pods_the_one_that_the_server_names_is_examined(line):
    error = 'Error from server (BadRequest): container "main" in pod "web-1" is waiting to start: '
    asked = []

    def kubectl(words):
        asked.append(words[:2])
        return ""

    advise_on_kubectl(line, tuple(line.split()), error, kubectl, Selection.from_environment())
    assert ["get", "pod/web-1"] in asked


# -- Services and Ingresses ----------------------------------------------------------------------

SERVICE = """
kind: Service
metadata: {name: web}
spec: {type: ClusterIP, selector: {app: web}}
"""


@pytest.mark.parametrize(
    ("specs", "is_isolated"),
    [
        ([{"ingress": [{}]}], False),
        ([{"ingress": [{"from": [], "ports": []}]}], False),
        ([{}, {"ingress": [{}]}], False),
        ([{"policyTypes": ["Egress"]}], False),
        ([{"podSelector": {"matchLabels": {"app": "db"}}}], False),
        ([{}], True),
        ([{"ingress": [{"from": [{"podSelector": {}}]}]}], True),
        ([{"podSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}}], True),
    ],
)
def test_a_policy_is_named_only_if_the_policies_together_refuse_something(specs, is_isolated):
    policies = [
        {
            "kind": "NetworkPolicy",
            "metadata": {"name": f"p{number}"},
            "spec": {"podSelector": {}, "policyTypes": ["Ingress"], **spec},
        }
        for number, spec in enumerate(specs)
    ]
    advice = FakeCluster(SERVICE, pod({"conditions": READY}), *policies).describe()
    assert "NetworkPolicy p0 isolates" in advice if is_isolated else not advice


def test_an_expired_certificate_is_named_and_no_other_secret_is_read():
    certificate = Authority.create(
        "old", NOW - timedelta(days=9), lifetime=timedelta(days=1)
    ).certificate
    data = {"tls.crt": base64.b64encode(certificate).decode()}
    cluster = FakeCluster(
        "{kind: Ingress, metadata: {name: web}, spec: {tls: [{secretName: old}]}}",
        {"kind": "Secret", "metadata": {"name": "old"}, "data": data},
    )
    assert "Secret old of Ingress web expired on 2025-12-24" in cluster.describe()
    queries = [query for path, query in cluster.requests if path.endswith("/secrets")]
    assert queries == [{"fieldSelector": "metadata.name=old"}]
    assert all("/namespaces/default/" in path for path, _ in cluster.requests)


# -- every kind of container ---------------------------------------------------------------------


def exited(code):
    ended = {"terminated": {"exitCode": code}}
    return {
        "restartCount": 2,
        "state": {"waiting": {"reason": "CrashLoopBackOff"}},
        "lastState": ended,
    }


def pod_with(field, status, phase="Running", **spec):
    statuses = {
        "phase": phase,
        "containerStatuses": [{"name": "main", **RUNS}],
        f"{field}Statuses": [{"name": "extra", **status}],
    }
    return pod(statuses, **{f"{field}s": [{"name": "extra", "image": "busybox", **spec}]})


def test_an_init_container_gets_the_same_remedies_as_any_other():
    waiting = {"reason": "CreateContainerConfigError", "message": "container has runAsNonRoot"}
    advice = FakeCluster(pod_with("initContainer", {"state": {"waiting": waiting}})).describe()
    assert "the init container extra of web cannot start" in advice
    assert "set `runAsUser`" in advice


def test_a_sidecar_must_keep_running_until_its_pod_ends():
    looping = pod_with("initContainer", exited(0), restartPolicy="Always")
    assert "the sidecar extra of web exited with code 0" in FakeCluster(looping).describe()
    assert why_unready(looping).startswith("is not running its sidecar extra")
    stopped = {"state": {"terminated": {"exitCode": 143}}}
    ended = pod_with("initContainer", stopped, "Failed", restartPolicy="Always")
    assert "extra" not in FakeCluster(ended).describe()


def test_an_ephemeral_container_that_cannot_start_is_no_fault_of_its_pod():
    status = {"state": {"waiting": {"reason": "ErrImagePull"}}}
    [finding] = findings(FakeCluster(pod_with("ephemeralContainer", status)), "pods")
    assert finding.text.startswith("the ephemeral container extra of web cannot start")
    assert not finding.is_fault


def test_advice_does_not_send_the_reader_of_a_log_to_that_log():
    cluster = FakeCluster(pod({"containerStatuses": [{"name": "main", **exited(3)}]}), log="no\n")
    assert "`kubectl logs web`" in advice_on_pod(cluster, cluster.objects[0], has_read_log=False)
    assert advice_on_pod(cluster, cluster.objects[0], has_read_log=True) is None


def test_a_healthy_pod_costs_no_request():
    cluster = FakeCluster(
        pod({"conditions": READY, "containerStatuses": [{"name": "main", **RUNS}]})
    )
    assert not cluster.describe()
    assert not cluster.requests


# -- Helm's hooks --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("event", "in_chart", "status", "is_order"),
    [
        ("pre-install", "settings", "failed", True),
        ("pre-upgrade", "settings", "pending-upgrade", True),
        ("post-install", "settings", "failed", False),
        ("pre-install", "other", "failed", False),
        ("pre-install", "settings", "deployed", False),
    ],
)
def test_a_hook_that_needs_a_secret_of_its_chart_is_told_the_order(
    event, in_chart, status, is_order
):
    release = {
        "manifest": f"---\n# Source: shop\nkind: Secret\nmetadata: {{name: {in_chart}}}\n",
        "hooks": [{"kind": "Job", "name": "schema", "events": [event]}],
    }
    stored = base64.b64encode(base64.b64encode(gzip.compress(json.dumps(release).encode())))
    record = {
        "kind": "Secret",
        "type": "helm.sh/release.v1",
        "metadata": {
            "name": "shop.v1",
            "labels": {"name": "shop", "version": "1", "status": status},
        },
        "data": {"release": stored.decode()},
    }
    hook = pod(containers=[{"name": "main", "envFrom": [{"secretRef": {"name": "settings"}}]}])
    hook["metadata"]["ownerReferences"] = [{"kind": "Job", "name": "schema", "uid": "j"}]
    advice = FakeCluster(hook, record).describe()
    assert "needs the Secret settings, which does not exist" in advice
    assert (f"Job schema is a {event} hook" in advice) == is_order


# -- remedies that could do harm -----------------------------------------------------------------


@pytest.mark.parametrize(
    ("line", "error", "expected", "harmful"),
    [
        ("create namespace shop", 'namespaces "shop" already exists', "use shop", "kubectl delete"),
        (
            "get nodes",
            'User "a" cannot list resource "nodes" in API group "" at the cluster scope',
            "a ClusterRole with just that rule",
            "a Role and",
        ),
    ],
)
def test_a_refusal_gets_a_remedy_that_works_and_destroys_nothing(line, error, expected, harmful):
    selection = Selection.from_environment()
    advice = advise_on_kubectl(line, tuple(line.split()), error, lambda _: "", selection)
    assert expected in advice
    assert harmful not in advice


@pytest.mark.parametrize(
    ("resource", "field", "command"),
    [("secrets", "secretRef", "describe pod web"), ("configmaps", "configMapRef", "printenv A")],
)
def test_the_command_for_an_old_variable_prints_no_secret(resource, field, command):
    stale, view = pod(), View()
    stale["metadata"]["namespace"] = "default"
    view.put(f"{resource}/default/settings", {"data": {"A": "bmV3"}}, 1)
    spec = {"name": "main", "envFrom": [{field: {"name": "settings"}}]}
    container = SimpleNamespace(is_live=True, variables={"A": "old"})
    [finding] = variable_findings(Cluster(view), stale, spec, container)
    assert finding.evidence.command.endswith(command)
