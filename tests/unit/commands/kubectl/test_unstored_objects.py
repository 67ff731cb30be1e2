"""`kubectl create -f` of what the server does not store. The outputs are the real kubectl's."""

import json

import pytest

from .kubectl_kit import Sandbox, api_server

PODS = "/api/v1/namespaces/team/pods"
SPEC = {"containers": [{"name": "main", "image": "busybox"}]}


@pytest.fixture(scope="module")
def sandbox(tmp_path_factory):
    folder = tmp_path_factory.mktemp("unstored")
    with api_server(folder) as kubeconfig, Sandbox(kubeconfig, folder, "team") as sandbox:
        yield sandbox


def create(sandbox, manifest, *flags):
    (sandbox.folder / "object.json").write_text(json.dumps(manifest))
    surface = sandbox.run("create -f object.json", *flags)[1]
    return (surface.stdout + surface.stderr).strip()


def binding(name, kind="Node", **metadata):
    header = {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name, **metadata}}
    return {**header, "target": {"kind": kind, "name": "team"}}


def test_a_binding_assigns_a_pod_once(sandbox):
    metadata = sandbox.create(PODS, "new", spec=SPEC)["metadata"]
    manifest = binding(**metadata, annotations={"by": "hand"})
    assert create(sandbox, manifest, "--dry-run=server", "-oname") == "status/<unknown>"
    assert create(sandbox, manifest) == "status/<unknown> created"
    pod = sandbox.client.get(f"{PODS}/new")
    assert (pod["spec"]["nodeName"], pod["metadata"]["annotations"]) == ("team", {"by": "hand"})
    assert 'already assigned to node "team"' in create(sandbox, binding("new"))


def test_a_binding_for_the_wrong_pod_or_target_is_refused(sandbox):
    sandbox.create(PODS, "old", {"finalizers": ["example.com/keep"]}, spec=SPEC)
    assert "Precondition failed: UID" in create(sandbox, binding("old", uid="earlier"))
    assert 'target.kind: Unsupported value: "Pod"' in create(sandbox, binding("old", "Pod"))
    sandbox.client.request("DELETE", f"{PODS}/old")
    assert "is being deleted, cannot be assigned" in create(sandbox, binding("old"))


@pytest.mark.parametrize("dry_run", ["none", "client", "server"])
def test_a_review_needs_no_name(sandbox, dry_run):
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    name = create(sandbox, review, f"--dry-run={dry_run}", "-oname")
    assert name == "selfsubjectreview.authentication.k8s.io/<unknown>"
