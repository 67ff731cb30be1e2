"""On a cluster other than the lab's, a command uses that cluster, or says what it cannot see.

The cluster is an API server without nodes, and the context's namespace is `shop`.
"""

import json
from types import SimpleNamespace

import pytest
import yaml

from labkit.base.errors import Conflict
from labkit.client import LabClient
from labkit.client.kube import KubeClient
from labkit.client.kube_api import KubeError
from labkit.client.selection import Selection
from labkit.client.targets.selection import ClusterTarget, NeedsLab
from labkit.commands.lab import kube, load
from labkit.commands.surface import BufferSurface
from labkit.jupyter.explain_command import explain, report_text
from labkit.jupyter.magics import open_port
from labkit.views.choice import choose_view
from tests.support.fake_lab import FakeLab
from tests.unit.commands.kubectl.kubectl_kit import Sandbox, api_server

pytestmark = pytest.mark.long

OBJECTS = """
/api/v1/namespaces/shop/pods:
  metadata: {name: server, labels: {app: web}}
  spec: {nodeName: shop, containers: [{name: c, image: shop, ports: [{containerPort: 8080}]}]}
/api/v1/namespaces/shop/services:
  metadata: {name: wrong}
  spec: {selector: {app: web}, ports: [{port: 80, targetPort: 81}]}
/apis/discovery.k8s.io/v1/namespaces/shop/endpointslices:
  metadata: {name: wrong, labels: {kubernetes.io/service-name: wrong}}
  addressType: IPv4
  endpoints: [{addresses: [10.244.1.2], conditions: {ready: true}}]
  ports: [{port: 81}]
/api/v1/namespaces/default/services:
  metadata: {name: empty}
  spec: {selector: {app: none}, ports: [{name: tls, port: 443}, {name: http, port: 8000}]}
"""
RUNNING = """
phase: Running
podIP: 10.244.1.2
conditions: [{type: Ready, status: "True"}]
containerStatuses:
  - {name: c, image: shop, imageID: "", ready: true, restartCount: 0,
     state: {running: {startedAt: "2020-01-01T00:00:00Z"}}}
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("other")
    with api_server(folder) as kubeconfig, Sandbox(kubeconfig, folder, "shop") as sandbox:
        config = json.loads(kubeconfig.read_text())
        config["contexts"][0]["context"]["namespace"] = "shop"
        kubeconfig.write_text(json.dumps(config))
        for path, body in yaml.safe_load(OBJECTS).items():
            sandbox.client.request("POST", path, body=body)
        path = "/api/v1/namespaces/shop/pods/server"
        pod = sandbox.client.get(path) | {"status": yaml.safe_load(RUNNING)}
        sandbox.client.request("PUT", f"{path}/status", body=pod)
        yield sandbox


@pytest.fixture(autouse=True)
def selected(cluster, short_tmp, monkeypatch):
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    monkeypatch.setenv("KUBECONFIG", str(cluster.kubeconfig))
    monkeypatch.chdir(short_tmp)


def explained(*args):
    return report_text(explain(args, BufferSurface(), "explain", Selection.from_environment()))


def test_explain_claims_only_what_it_has_seen():
    text = explained("service/wrong")
    assert text.startswith("Only a part of service/wrong could be examined")
    assert "sends to port 81 (targetPort), and its Pods declare only 8080" in text
    assert "(state, events, probes, selectors, endpoints)." in text
    for unseen in ("whether anything listens", "the Pods’ sockets", "the log of the container c"):
        assert f"Not examined: {unseen}" in text


def test_explain_names_the_cluster_and_its_commands_work_in_the_current_context():
    text = explained()
    assert "(context test)" in text.splitlines()[0]
    assert "$ kubectl -n default get pods --show-labels" in text
    assert "cannot be listed" not in text


def test_explain_reads_the_gateway_api(cluster):
    group = "gateway.networking.k8s.io"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    spec = {
        "group": group,
        "scope": "Namespaced",
        "names": {"kind": "HTTPRoute", "plural": "httproutes"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
    }
    definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
    approval = {"annotations": {"api-approved.kubernetes.io": "unapproved"}}
    cluster.create(definitions, f"httproutes.{group}", approval, spec=spec)
    routes = f"/apis/{group}/v1/namespaces/shop/httproutes"
    cluster.create(routes, "route", spec={"parentRefs": [{"name": "gate"}]})
    text = explained("route")
    assert "names Gateway gate, which the namespace shop lacks" in text
    assert "Not examined: how this cluster’s own controller routes requests" in text


@pytest.mark.parametrize("line", ["exec server -- tar", "cp server:/a a", "cp new.json server:/a"])
def test_a_failure_on_the_error_channel_is_shown(cluster, monkeypatch, line):
    # containerd accepts the stream first. The lab's engine reports this as the command's output.
    message = 'Internal error occurred: exec: "tar": executable file not found in $PATH'
    status = {"status": "Failure", "reason": "InternalError", "message": message, "code": 500}
    frame = b"\x03" + json.dumps(status).encode()
    socket = SimpleNamespace(receive=lambda: frame, send=lambda _: None, close=lambda: None)
    monkeypatch.setattr(KubeClient, "socket", lambda *_: socket)
    code, surface = cluster.run(line)
    assert (code, surface.stderr) == (1, f"error: {message}\n")


def test_top_recognizes_a_missing_metrics_server(cluster, monkeypatch):
    def get(*_, **__):
        raise KubeError({"message": "404 page not found"}, 404)

    monkeypatch.setattr(KubeClient, "get", get)
    assert "Metrics API not available" in cluster.run("top pods")[1].stderr


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("service/wrong", ("service/wrong", "80", ["-n", "shop"])),
        ("svc/default/empty", ("service/empty", "8000", ["-n", "default"])),
        ("svc/empty -n default", ("service/empty", "8000", ["-n", "default"])),
    ],
)
def test_open_forwards_to_the_selected_clusters_service(monkeypatch, line, expected):
    forwards = []
    monkeypatch.setattr(open_port, "_open_forward", lambda *args: forwards.append(args[1:]))
    open_port.open_port(SimpleNamespace(selection=Selection.from_environment()), line.split())
    assert forwards == [expected]


def test_load_looks_in_the_contexts_namespace(cluster, monkeypatch):
    target = ClusterTarget(cluster.client, is_lab=False)  # a client that the fixture closes
    monkeypatch.setattr("labkit.client.targets.views.other_cluster", lambda _: target)
    with pytest.raises(Conflict, match="Service wrong: it has no address outside its cluster"):
        load.run(["deployment/web"], LabClient(Selection.from_environment()), BufferSurface())


def test_a_view_looks_in_the_contexts_namespace():
    assert choose_view("objects", [], None, Selection.from_environment()).words == ["-n", "shop"]


@pytest.mark.parametrize("view", ["namespaces", "layers", "mounts", "overlay", "packets"])
def test_a_view_that_looks_into_a_node_says_so(view):
    with pytest.raises(NeedsLab, match=r"needs the lab's nodes.*\(context test\)"):
        choose_view(view, ["server", "-n", "shop"], None, Selection.from_environment())


def test_the_commands_for_the_labs_cluster_say_that_another_is_selected():
    lab, surface = FakeLab({"/v1/kube": {"state": "absent"}}), BufferSurface()
    kube.run(["status"], lab.lab_client(), surface)
    assert "acts on the lab's cluster, but kubectl uses the cluster at" in surface.stderr
