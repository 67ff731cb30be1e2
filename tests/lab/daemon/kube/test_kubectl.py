"""The real kubectl against a control process, without nodes."""

import asyncio
import base64
import io
import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.daemon.controlplane.supervisor import ControlProcesses

pytestmark = pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl")
SERVE = "labkit.daemon.kube.controlplane.process:serve"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """A control process that a labkitd of one thread looks after."""
    folder = tmp_path_factory.mktemp("kube")
    run = Path("/tmp", f"lk-{os.getpid()}")
    paths = LabPaths(folder / "home", run)
    paths.prepare()
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()
    controls = ControlProcesses(paths)

    def do(work):
        return asyncio.run_coroutine_threadsafe(work, loop).result(60)

    try:
        do(controls.start("kube", SERVE))
        yield {"KUBECONFIG": str(paths.kubeconfig), "HOME": str(folder), "PATH": os.environ["PATH"]}
    finally:
        do(controls.remove("kube"))
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()
        assert not paths.kubeconfig.exists()
        shutil.rmtree(run)


_NUMBERS = itertools.count(1)


@pytest.fixture
def kubectl(cluster, tmp_path):
    """The real client, whose context names a namespace that is this test's own."""
    home, kubeconfig = f"test-{next(_NUMBERS)}", tmp_path / "kubeconfig"
    kubeconfig.write_text(Path(cluster["KUBECONFIG"]).read_text())
    environment = {**cluster, "KUBECONFIG": str(kubeconfig)}

    def run(*args, stdin=None, rc=0):
        result = subprocess.run(
            ["kubectl", *args],
            env=environment,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=60,
        )
        assert result.returncode == rc, result.stdout + result.stderr
        return result.stdout + result.stderr

    run("create", "namespace", home)
    run("config", "set-context", "--current", f"--namespace={home}")
    run.namespace, run.environment = home, environment
    yield run
    run("delete", "namespace", home, "--wait=false")


def note(value):
    metadata = {"name": "note"}
    data = {"k": value}
    return json.dumps({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})


def test_a_cluster_without_nodes_has_its_namespaces(kubectl):
    assert kubectl("get", "nodes") == "No resources found\n"
    lines = kubectl("get", "ns").splitlines()
    assert lines[0].split() == ["NAME", "STATUS", "AGE"]
    rows = [line.split()[:2] for line in lines[1:] if not line.startswith("test-")]
    assert rows == [
        [name, "Active"] for name in ("default", "kube-node-lease", "kube-public", "kube-system")
    ]


def test_a_deployment_is_made_described_scaled_and_deleted(kubectl):
    assert kubectl("create", "deployment", "web", "--image", "nginx", "--replicas", "3") == (
        "deployment.apps/web created\n"
    )
    assert "already exists" in kubectl("create", "deployment", "web", "--image", "nginx", rc=1)
    description = kubectl("describe", "deployment", "web")
    assert "RollingUpdateStrategy:  25% max unavailable, 25% max surge" in description
    assert kubectl("scale", "--replicas", "1", "deployment", "web") == (
        "deployment.apps/web scaled\n"
    )
    assert 'deployment.apps "web" deleted' in kubectl("delete", "deployment", "web")
    assert kubectl("get", "deployment", "web", rc=1) == (
        'Error from server (NotFound): deployments.apps "web" not found\n'
    )


def test_apply_reports_created_unchanged_configured_and_conflicts(kubectl):
    for value, verb in (("one", "created"), ("one", "unchanged"), ("two", "configured")):
        assert kubectl("apply", "-f", "-", stdin=note(value)) == f"configmap/note {verb}\n"
    assert kubectl("get", "cm", "note", "-o", "jsonpath={.data.k}") == "two"
    apply_args = ("apply", "--server-side", "--field-manager=ann", "-f", "-")
    assert 'conflict with "kubectl-client-side-apply" using v1: .data.k' in kubectl(
        *apply_args, stdin=note("three"), rc=1
    )
    assert kubectl(*apply_args, "--force-conflicts", stdin=note("three")) == (
        "configmap/note serverside-applied\n"
    )


def test_a_watch_streams_changes(kubectl):
    command = ["kubectl", "get", "cm", "-w", "-o", "name"]
    with subprocess.Popen(
        command, env=kubectl.environment, stdout=subprocess.PIPE, text=True
    ) as watch:
        try:
            observed = iter(watch.stdout.readline, "")
            kubectl("create", "configmap", "late")
            assert "configmap/late\n" in observed
        finally:
            watch.terminate()


def test_roles_apply_to_their_subjects(kubectl):
    assert kubectl("auth", "can-i", "create", "pods") == "yes\n"
    assert "no\n" in kubectl("auth", "can-i", "create", "pods", "--as", "bob", rc=1)
    assert kubectl("get", "pods", "--as", "bob", rc=1) == (
        'Error from server (Forbidden): pods is forbidden: User "bob" cannot list resource "pods" '
        f'in API group "" in the namespace "{kubectl.namespace}"\n'
    )
    kubectl("create", "rolebinding", "bob", "--clusterrole", "edit", "--user", "bob")
    assert "No resources found" in kubectl("get", "pods", "--as", "bob")
    kubectl("create", "serviceaccount", "robot")
    assert kubectl("create", "token", "robot").count(".") == 2


def test_newer_clients_send_protobuf(cluster):
    client = Path(os.path.realpath(shutil.which("kubectl")))
    # Google Cloud's kubectl dispatches to one of the versions beside it.
    newer = [file for file in client.parent.glob("kubectl.1.*") if int(file.suffix[1:]) >= 32]
    if not newer and int(_client_version(cluster).split(".")[1]) >= 32:
        newer = [client]
    if not newer:
        pytest.skip("needs kubectl 1.32 or later")

    def run(*args):
        return subprocess.run(
            [newer[0], *args], env=cluster, capture_output=True, text=True, timeout=60, check=True
        ).stdout

    run("create", "deployment", "new", "--image", "nginx", "--replicas", "0", "--port", "80")
    spec = json.loads(run("get", "deployment", "new", "-o", "json"))["spec"]
    (container,) = spec["template"]["spec"]["containers"]
    assert (spec["replicas"], spec["selector"]) == (0, {"matchLabels": {"app": "new"}})
    assert container["ports"] == [{"containerPort": 80, "protocol": "TCP"}]
    run("autoscale", "deployment", "new", "--max", "3", "--cpu-percent", "50")
    assert "cpu: <unknown>/50%" in run("get", "hpa")


# -- `labkit kubectl` says what kubectl says ---------------------------------------------------

SAME = """
get ns -o name
get pods
get pods -A
get pod nope
get nope
get cm same -o yaml
get cm same -o json
get cm same -o jsonpath={.data.b}
get cm same -o custom-columns=N:.metadata.name,D:.data
get deploy -l app=same -o name
create deployment x --image a/b:1 --port 80 --dry-run=client -o yaml -- sleep 1
create deployment same --image nginx
create job x --image busybox --dry-run=client -o yaml -- date
create cronjob x --image busybox --schedule '* * * * *' --dry-run=client -o yaml -- date
create secret generic x --from-literal a=b --dry-run=client -o yaml
run x --image nginx --port 80 --env A=b --dry-run=client -o yaml
run x --image nginx --generator run-pod/v1
exec same date
logs same
scale --replicas 0 deployment same
set image deployment/same nope=x
label deploy same app=other
explain deployment.spec.replicas
explain pod.spec.containers
explain pod.spec.restartPolicy
explain pv.spec.hostPath --recursive
rollout history deployment/same
rollout history deployment/same --revision 1
describe deployment same
rollout status deployment/same
api-resources
api-versions
delete pod nope
apply -f nope.yaml
auth whoami
create role x --verb get,list --resource pods,deployments.apps,pods/log --dry-run=client -o yaml
create rolebinding x --role x --user ann --serviceaccount x:y --dry-run=client -o yaml
create service clusterip x --tcp 80 --tcp 90:8080 --dry-run=client -o yaml
create ingress x --class nginx --rule=shop.test/*=web:80,tls=x --dry-run=client -o yaml
create quota x --hard pods=5,cpu=2 --dry-run=client -o yaml
create pdb x --selector app=web --max-unavailable 50% --dry-run=client -o yaml
autoscale deployment same --max 3 --dry-run=client -o yaml
scale deployment nope --replicas 2
describe clusterrole edit
describe clusterrolebinding cluster-admin
describe storageclass
top pods
config get-contexts
config view
get --raw /version
run x --image i --overrides '{"spec":{"nodeName":"n"}}' --dry-run=client -o yaml
""".strip().splitlines()


@pytest.fixture
def ours(cluster, monkeypatch, tmp_path):
    from labkit.commands.kubectl import main
    from labkit.commands.surface import BufferSurface

    monkeypatch.setenv("KUBECONFIG", cluster["KUBECONFIG"])

    def run(*args, stdin=""):
        surface = BufferSurface(stdin=io.BytesIO(stdin.encode()))
        paths = LabPaths(tmp_path, tmp_path)
        run.hints = surface.hints
        code = main(
            args,
            surface=surface,
            cwd=tmp_path,
            selection=replace(Selection.from_environment(), paths=paths),
        )
        return code, surface.stdout, surface.stderr

    return run


@pytest.fixture(scope="module")
def something(cluster):
    for args in (
        ["create", "deployment", "same", "--image", "nginx", "--replicas", "0"],
        ["rollout", "restart", "deployment/same"],
        ["create", "cm", "same", "--from-literal", "a=yes\nno", "--from-literal", "b=on"],
    ):
        subprocess.run(["kubectl", *args], env=cluster, check=True, capture_output=True, timeout=60)


SINCE_MINOR = {"scale deployment nope": 32, "autoscale ": 33}
"""The minor version of kubectl from which lines with this start are answered as ours does."""


def _client_version(env):
    args = ["kubectl", "version", "--client", "-o", "json"]
    output = subprocess.run(args, env=env, capture_output=True, text=True, check=True).stdout
    return json.loads(output)["clientVersion"]["gitVersion"]


def _without_empty_fields(output):
    """Remove the empty fields that kubectl printed before 1.34."""
    output = re.sub(r"(?m)^( *creationTimestamp: null|preferences: \{\})\n", "", output)
    return re.sub(r"(?m)^( *)metadata:\n(?!\1 )", r"\1metadata: {}\n", output)


@pytest.mark.usefixtures("something")
@pytest.mark.parametrize("line", SAME)
def test_our_client_gives_the_same_output_as_kubectl(cluster, ours, line):
    for start, minor in SINCE_MINOR.items():
        if line.startswith(start) and int(_client_version(cluster).split(".")[1]) < minor:
            pytest.skip(f"needs kubectl 1.{minor} or later")
    if "--generator" in line and "dispatcher" in _client_version(cluster):
        pytest.skip("Google Cloud's build of kubectl capitalizes this error")
    args = shlex.split(line)
    for _ in range(5):  # an age may turn from 9s to 10s between the two
        result = subprocess.run(
            ["kubectl", *args], env=cluster, capture_output=True, text=True, timeout=60
        )
        theirs = result.returncode, _without_empty_fields(result.stdout), result.stderr
        our_result = ours(*args)
        if our_result == theirs:
            break
    assert our_result == theirs


def test_cluster_info_names_api_and_dns(kubectl, ours):
    plain = re.sub(r"\x1b\[[\d;]*m", "", kubectl("cluster-info"))
    assert re.search(
        r"^KubeDNS is running at https://.*/services/kube-dns:dns/proxy$", plain, re.MULTILINE
    )
    assert ours("cluster-info") == (0, plain, "")


def test_our_client_applies_as_kubectl_does(kubectl, ours, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", kubectl.environment["KUBECONFIG"])
    manifest = note("ours").replace('"note"', '"ours"')
    assert ours("apply", "-f", "-", stdin=manifest) == (0, "configmap/ours created\n", "")
    assert kubectl("apply", "-f", "-", stdin=manifest) == "configmap/ours unchanged\n"
    changed = manifest.replace('"k"', '"l"')
    assert ours("apply", "-f", "-", stdin=changed) == (0, "configmap/ours configured\n", "")
    assert kubectl("get", "cm", "ours", "-o", "jsonpath={.data}") == '{"l":"ours"}'
    assert ours("delete", "cm", "ours") == (0, 'configmap "ours" deleted\n', "")


def test_edit_sends_what_the_editor_has_changed(kubectl, ours, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", kubectl.environment["KUBECONFIG"])
    kubectl("create", "configmap", "edited", "--from-literal", "k=old")
    monkeypatch.setenv("KUBE_EDITOR", "sed -i 's/k: old/k: new/'")
    assert ours("edit", "cm", "edited") == (0, "configmap/edited edited\n", "")
    assert kubectl("get", "cm", "edited", "-o", "jsonpath={.data.k}") == "new"
    assert ours("edit", "cm", "edited") == (0, "Edit cancelled, no changes made.\n", "")
    monkeypatch.setenv("KUBE_EDITOR", "false")
    assert "problem with the editor" in ours("edit", "cm", "edited")[2]


BOOKS = """
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: books.lab.test}
spec:
  group: lab.test
  scope: Namespaced
  names: {plural: books, singular: book, kind: Book, shortNames: [bk]}
  versions:
  - name: v1
    served: true
    storage: true
    additionalPrinterColumns: [{name: Pages, type: integer, jsonPath: .spec.pages}]
    schema:
      openAPIV3Schema:
        type: object
        properties: {spec: {type: object, properties: {pages: {type: integer, minimum: 1}}}}
"""
BOOK = "{apiVersion: lab.test/v1, kind: Book, metadata: {name: moby}, spec: {pages: 635}}"


@pytest.mark.usefixtures("something")
@pytest.mark.parametrize(
    ("line", "word"),
    [
        ("ge", "get"),
        ("create dep", "deployment"),
        ("get depl", "deployments"),
        ("describe deploy sa", "same"),
        ("rollout undo deploy/sa", "deploy/same"),
        ("get -n kube-sy", "kube-system"),
        ("explain pod.spec.restartP", "pod.spec.restartPolicy"),
    ],
)
def test_completion_offers_commands_kinds_and_object_names(
    cluster, monkeypatch, tmp_path, line, word
):
    from labkit.commands.kubectl.completion import complete

    monkeypatch.setenv("KUBECONFIG", cluster["KUBECONFIG"])
    *tokens, current = line.split(" ")
    by_name = {}
    completions = complete(
        tokens,
        current,
        selection=replace(Selection.from_environment(), paths=LabPaths(tmp_path, tmp_path)),
        known=by_name,
    )
    assert [item.text for item in completions] == [word]
    for client in by_name.values():
        client.close()


def test_a_custom_resource_is_validated_applied_listed_and_deleted(kubectl):
    kubectl("apply", "-f", "-", stdin=BOOKS)
    kubectl("wait", "--for", "condition=established", "crd/books.lab.test")
    for wrong, message in (
        ("many", 'spec.pages in body must be of type integer: "string"'),
        ("0", "spec.pages in body should be greater than or equal to 1"),
    ):
        manifest = "---\n" + BOOK.replace("635", wrong)
        assert message in kubectl("apply", "-f", "-", stdin=manifest, rc=1)
    for verb in ("created", "unchanged"):
        assert kubectl("apply", "-f", "-", stdin="---\n" + BOOK) == f"book.lab.test/moby {verb}\n"
    assert kubectl("get", "bk") == "NAME   PAGES\nmoby   635\n"
    kubectl("delete", "crd", "books.lab.test")
    assert "the server could not find" in kubectl("get", "bk", rc=1)


def test_an_approved_request_gets_its_certificate(kubectl):
    from labkit.daemon.http.certificates import new_request, read_certificate
    from labkit.daemon.http.tls import Subject

    request = base64.b64encode(new_request(Subject("eve", ("dev",))).certificate).decode()
    spec = {"signerName": "kubernetes.io/kube-apiserver-client", "usages": ["client auth"]}
    value = {
        "apiVersion": "certificates.k8s.io/v1",
        "kind": "CertificateSigningRequest",
        "metadata": {"name": "eve"},
        "spec": {**spec, "request": request},
    }
    kubectl("create", "-f", "-", stdin=json.dumps(value))
    assert "Pending" in kubectl("get", "csr")
    kubectl("certificate", "approve", "eve")
    assert "Approved,Issued" in kubectl("get", "csr")
    text = kubectl("get", "csr", "eve", "-o", "jsonpath={.status.certificate}")
    assert read_certificate(base64.b64decode(text)).subject == Subject("eve", ("dev",))


def test_a_misspelt_field_is_answered_with_its_right_name(ours, tmp_path):
    container = {"name": "c", "image": "i", "volumeMounts": [{"name": "v", "mounthPath": "/x"}]}
    value = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "typo"}}
    (tmp_path / "pod.json").write_text(json.dumps({**value, "spec": {"containers": [container]}}))
    assert ours("apply", "-f", "pod.json")[0] == 1
    assert "did you mean mountPath?" in ours.hints[0]


def test_a_field_that_was_only_warned_of_gets_its_right_name(kubectl, ours, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", kubectl.environment["KUBECONFIG"])
    kubectl("create", "deployment", "slip", "--image", "nginx", "--replicas", "0")
    assert ours("patch", "deploy", "slip", "-p", '{"spec":{"replica":2}}')[0] == 0
    assert "did you mean replicas?" in ours.hints[0]
    assert ours("apply", "-f", "-", stdin=note("x").replace("metadata", "metdata"))[0] == 1
    assert ours.hints == ["did you mean metadata instead of metdata?"]
