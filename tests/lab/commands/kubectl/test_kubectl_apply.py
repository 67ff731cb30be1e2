"""labkit's `kubectl apply` and the real one leave the same object after the same edits."""

import json
import shutil
from pathlib import Path

import pytest
import yaml

from tests.lab.daemon.kube.test_kubectl import cluster  # noqa: F401  # a fixture
from tests.support.differential.kubernetes.lines import lab_client, real_client

pytestmark = pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl")

DEFINITION = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: notes.example.test}
spec:
  group: example.test
  scope: Namespaced
  names: {plural: notes, kind: Note}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""


def deployment(spec="", pod="", container="", metadata=""):
    return f"""{{apiVersion: apps/v1, kind: Deployment, metadata: {{{metadata} name: web}},
      spec: {{{spec} selector: {{matchLabels: {{app: web}}}}, template: {{
        metadata: {{labels: {{app: web}}}},
        spec: {{{pod} containers: [{{{container} name: web, image: busybox}}]}}}}}}}}"""


def service(spec):
    return f"{{apiVersion: v1, kind: Service, metadata: {{name: web}}, spec: {{{spec}}}}}"


def config_map(fields="", metadata=""):
    return f"{{apiVersion: v1, kind: ConfigMap, {fields} metadata: {{{metadata} name: web}}}}"


def note(spec):
    return f"{{apiVersion: example.test/v1, kind: Note, metadata: {{name: web}}, spec: {{{spec}}}}}"


def by_hand(patch):
    return ["patch", "-f", "object.yaml", "--type=merge", "-p", json.dumps(yaml.safe_load(patch))]


RECREATE = "strategy: {type: Recreate, rollingUpdate: null},"
PORT = "ports: [{port: 80}]"
EDITS = {
    "null-for-a-default": [deployment(), deployment(RECREATE), deployment(RECREATE)],
    "recreate-without-null": [deployment(), deployment("strategy: {type: Recreate},")],
    "null-at-creation": [deployment(RECREATE), deployment()],
    "null-for-an-applied-field": [deployment("replicas: 3,"), deployment("replicas: null,")],
    "null-for-a-field-set-by-hand": [
        deployment(),
        by_hand("spec: {minReadySeconds: 5}"),
        deployment("minReadySeconds: null,"),
        by_hand("spec: {minReadySeconds: 6}"),
        deployment("minReadySeconds: null,"),
    ],
    "null-for-a-list": [
        deployment(container="env: [{name: A, value: a}],"),
        deployment(container="env: null,"),
    ],
    "null-in-a-list-item": [
        deployment(container="env: [{name: A, value: a}],"),
        deployment(
            container="env: [{name: A, value: null, valueFrom: {secretKeyRef: {name: s, key: k}}}],"
        ),
    ],
    "null-in-a-new-mapping": [
        deployment(),
        deployment(container="readinessProbe: {exec: null, tcpSocket: {port: 80}},"),
    ],
    "null-from-a-generator": [deployment(metadata="creationTimestamp: null,")] * 2,
    "null-for-a-key": [config_map("data: {a: b, c: d},"), config_map("data: {a: null, c: d},")],
    "null-for-labels": [
        config_map(),
        by_hand("metadata: {labels: {a: b}}"),
        config_map(metadata="labels: null,"),
    ],
    "empty-list": [
        deployment(container="env: [{name: A, value: a}], args: [a],"),
        deployment(container="env: [], args: [],"),
    ],
    "empty-mapping": [
        deployment(container="resources: {limits: {cpu: 1}},"),
        deployment(container="resources: {},"),
    ],
    "another-kind-of-volume": [
        deployment(pod="volumes: [{name: data}],"),
        deployment(pod="volumes: [{name: data, configMap: {name: web}}],"),
    ],
    "another-kind-of-probe": [
        deployment(container="readinessProbe: {httpGet: {port: 80}},"),
        deployment(container="readinessProbe: {tcpSocket: {port: 80}},"),
    ],
    "finalizers-of-two-owners": [
        config_map(metadata="finalizers: [a.test/a, a.test/b],"),
        by_hand("metadata: {finalizers: [a.test/a, a.test/b, a.test/theirs]}"),
        config_map(metadata="finalizers: [a.test/c, a.test/a],"),
        config_map(metadata="finalizers: [a.test/c, a.test/a],"),
    ],
    "gates-of-two-owners": [
        deployment(pod="schedulingGates: [{name: a}],"),
        by_hand("spec: {template: {spec: {schedulingGates: [{name: a}, {name: theirs}]}}}"),
        deployment(pod="schedulingGates: [{name: b}],"),
    ],
    "another-port": [service(PORT), service("ports: [{port: 81}]")],
    "back-to-cluster-ip": [service(f"type: NodePort, {PORT}"), service(f"type: null, {PORT}")],
    "null-in-a-custom-resource": [
        note("a: 1, b: 2"),
        by_hand("spec: {c: 3}"),
        note("a: null, b: 2, c: null"),
        by_hand("spec: {c: 4}"),
        note("a: null, b: 2, c: null"),
    ],
}


@pytest.fixture(scope="module")
def clients(cluster, tmp_path_factory):  # noqa: F811
    directory, kubeconfig = tmp_path_factory.mktemp("apply"), Path(cluster["KUBECONFIG"])
    real = real_client(shutil.which("kubectl"), kubeconfig, directory)
    ours = lab_client(kubeconfig, directory)
    (directory / "object.yaml").write_text(DEFINITION)
    assert ours(["apply", "-f", "object.yaml"])[0] == 0
    assert ours(["wait", "--for=condition=Established", "-f", "object.yaml"])[0] == 0
    return directory, real, ours


def settings_of(obj):
    """Return an object without what the server has chosen for it."""
    for field in ("clusterIP", "clusterIPs"):
        obj.get("spec", {}).pop(field, None)
    for port in obj.get("spec", {}).get("ports", ()):
        port["nodePort"] = "nodePort" in port
    metadata = {field: obj["metadata"].get(field) for field in ("labels", "finalizers")}
    return {**obj, "metadata": metadata, "status": None}


@pytest.mark.parametrize("name", EDITS)
def test_both_clients_make_the_same_of_an_edit(name, clients):
    directory, real, ours = clients
    histories = []
    for client, namespace in ((real, f"real-{name}"), (ours, f"ours-{name}")):
        assert ours(["create", "namespace", namespace])[0] == 0
        history = []
        for step in EDITS[name]:
            if isinstance(step, list):
                assert ours(["-n", namespace, *step])[0] == 0
                continue
            (directory / "object.yaml").write_text(f"---\n{step}")
            code, output, errors = client(["-n", namespace, "apply", "-f", "object.yaml"])
            assert code == 0, errors
            live = ours(["-n", namespace, "get", "-f", "object.yaml", "-o", "json"])[1]
            history.append((output, settings_of(json.loads(live))))
        histories.append(history)
    assert histories[1] == histories[0]
