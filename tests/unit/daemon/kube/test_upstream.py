"""The parts of the upstream control plane that need none of its programs."""

import asyncio
import json

import pytest
import yaml

from labkit.base.errors import Conflict, InvalidParameter, NotFound, Unsupported
from labkit.base.kubeapi.programs import PROGRAMS
from labkit.cluster.control import Update, View, Write
from labkit.cluster.kube.apiserver.metrics import stats_summary
from labkit.cluster.kube.controllers.persistent_volume import ExternalProvisioner
from labkit.cluster.kube.volumes import CLASSES, PROVISIONER, VOLUME_ROOT
from labkit.daemon.kube.apiserver.credentials import Credentials
from labkit.daemon.kube.kubelet.static_pods import (
    ManifestDirectory,
    mirror_pod,
    mirrored_uid,
    static_pod,
)
from labkit.daemon.kube.upstream.authors import origin_of
from labkit.daemon.kube.upstream.binaries import BinariesRequest, select_binaries
from labkit.daemon.kube.upstream.informers import Informers
from labkit.daemon.kube.upstream.installation import Installation
from labkit.daemon.kube.upstream.manifests import COMPONENTS, NODE_DIR
from labkit.daemon.kube.upstream.metrics_server import usage_of
from labkit.daemon.kube.upstream.rest import path_of

MANIFEST = "{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [%s]}}"
WEB = (MANIFEST % "{name: c, image: busybox}").encode()


def programs_in(directory, version):
    """Create programs that only print a version, and return the request that finds them."""
    directory.mkdir()
    for name in PROGRAMS:
        (directory / name).write_text(f"#!/bin/sh\necho Kubernetes {version}\n")
        (directory / name).chmod(0o755)
    return BinariesRequest(str(directory))


def test_missing_programs_are_named_with_the_command_that_installs_them(tmp_path):
    programs_in(tmp_path / "bin", "v1.31.4")
    (tmp_path / "bin/etcdctl").unlink()
    with pytest.raises(NotFound, match="plane: etcdctl not found on PATH") as raised:
        select_binaries(BinariesRequest(search_path=f"/nowhere:{tmp_path}/bin"), None)
    assert "labkit tools install" in raised.value.hint


@pytest.mark.parametrize("has_etcdutl", [False, True])
def test_etcdutl_is_in_the_pod_of_etcd_if_it_is_installed(tmp_path, has_etcdutl):
    request = programs_in(tmp_path / "bin", "v1.34.3")
    if has_etcdutl:
        (tmp_path / "bin/etcdutl").touch(mode=0o755)
    (tmp_path / "kubernetes").mkdir()
    installation = Installation(tmp_path, "kube-1", "192.0.2.1")
    installation.write_manifests(["etcd"], select_binaries(request, None))
    manifest = (installation.manifests / "etcd.yaml").read_text()
    assert ("mountPath: /usr/local/bin/etcdutl" in manifest) == has_etcdutl


@pytest.mark.parametrize("version", ["v1.30.9", "unknown"])
def test_an_old_or_unknown_version_is_refused(tmp_path, version):
    with pytest.raises(Unsupported, match="kube-apiserver"):
        select_binaries(programs_in(tmp_path / "bin", version), None)


def test_a_cluster_keeps_its_programs_and_upgrades_by_one_minor_version(tmp_path):
    current = select_binaries(programs_in(tmp_path / "32", "v1.32.1"), None)
    assert select_binaries(None, current) == current
    assert select_binaries(BinariesRequest(search_path="/nowhere"), current) == current
    assert select_binaries(programs_in(tmp_path / "33", "v1.33.0"), current).version == "v1.33.0"
    for version in ("v1.31.4", "v1.34.3"):
        with pytest.raises(Conflict, match="one minor version"):
            select_binaries(programs_in(tmp_path / version, version), current)
    (tmp_path / "32/etcd").unlink()
    with pytest.raises(NotFound, match="etcd no longer exists"):
        select_binaries(None, current)


@pytest.fixture
def installed(tmp_path):
    installation = Installation(tmp_path, "kube-1", "192.168.99.101")
    binaries = select_binaries(programs_in(tmp_path / "bin", "v1.31.4"), None)
    installation.write_certificates(Credentials(tmp_path))
    installation.write_manifests(COMPONENTS, binaries)
    return installation, binaries


def test_every_file_that_a_component_names_is_mounted_and_exists(installed):
    installation, _ = installed
    directory = ManifestDirectory(installation.manifests, "kube-1")
    assert directory.reload()
    assert len(directory.pods) == len(COMPONENTS)
    for pod in directory.pods.values():
        [container] = pod["spec"]["containers"]
        sources = {volume["name"]: volume["hostPath"]["path"] for volume in pod["spec"]["volumes"]}
        mounts = {mount["mountPath"]: sources[mount["name"]] for mount in container["volumeMounts"]}
        values = [flag.partition("=")[2] for flag in container["command"]]
        files = [value for value in values if value.startswith("/etc/")]
        assert files
        for file in files:
            [on_node] = [file.replace(at, mounts[at]) for at in mounts if file.startswith(at)]
            assert (installation.manifests.parent / on_node.removeprefix(f"{NODE_DIR}/")).is_file()


def test_another_start_keeps_edited_manifests_and_the_keys(installed, tmp_path):
    installation, binaries = installed
    pki = installation.manifests.parent / "pki"
    keys = [pki / name for name in ("sa.key", "encryption.json", "etcd/ca.key", "ca.key")]
    before = [key.read_bytes() for key in keys]
    (installation.manifests / "etcd.yaml").write_text("edited")
    (installation.manifests / "kube-scheduler.yaml").unlink()
    installation.write_certificates(Credentials(tmp_path))
    installation.write_manifests(COMPONENTS, binaries)
    assert [key.read_bytes() for key in keys] == before
    assert {key.stat().st_mode & 0o777 for key in keys} == {0o600}
    assert (installation.manifests / "etcd.yaml").read_text() == "edited"
    assert yaml.safe_load((installation.manifests / "kube-scheduler.yaml").read_text())


def test_a_static_pod_has_defaults_a_mirror_and_a_uid_that_follows_its_manifest():
    pod = static_pod(b"\xef\xbb\xbf" + WEB, "kube-2")
    assert (pod["metadata"]["name"], pod["spec"]["nodeName"]) == ("web-kube-2", "kube-2")
    assert pod["spec"]["restartPolicy"] == "Always"
    assert pod["metadata"]["uid"] != static_pod(WEB, "kube-2")["metadata"]["uid"]
    mirror = mirror_pod(pod, {"metadata": {"name": "kube-2", "uid": "n"}})
    assert (mirrored_uid(mirror), mirrored_uid(pod)) == (pod["metadata"]["uid"], "")
    assert "uid" not in mirror["metadata"]


@pytest.mark.parametrize(
    "manifest",
    ["", "a: [", "[1]", "kind: Service", "kind: Pod", "{kind: Pod, spec: 3, metadata: null}"]
    + [MANIFEST % container for container in ("", "{name: c}", "7")],
)
def test_an_invalid_manifest_is_refused_and_does_not_stop_the_others(tmp_path, manifest):
    with pytest.raises(InvalidParameter):
        static_pod(manifest.encode(), "kube-1")
    (tmp_path / "bad.yaml").write_text(manifest)
    for name in ("web.yaml", "web.yaml.bak", ".web.yaml.swp"):
        (tmp_path / name).write_bytes(WEB)
    directory = ManifestDirectory(tmp_path, "kube-1")
    assert directory.reload()
    assert [pod["metadata"]["name"] for pod in directory.pods.values()] == ["web-kube-1"]
    assert not directory.reload()


def test_keys_become_api_paths():
    assert path_of("nodes/kube-1") == "/api/v1/nodes/kube-1"
    assert path_of("secrets/shop") == "/api/v1/namespaces/shop/secrets"
    assert path_of("deployments.apps/shop/web") == "/apis/apps/v1/namespaces/shop/deployments/web"


class RestoredServer:
    """An API server whose etcd is restored to an earlier revision after the first watch."""

    def __init__(self):
        self.lists = [(20, {"old": 5, "new": 20}), (10, {"old": 4, "deleted": 7})]
        self.watched_from = []
        self.is_restored = asyncio.Event()

    async def request(self, *_, query):
        assert not query
        revision, names = self.lists.pop(0)
        items = [{"metadata": {"name": n, "resourceVersion": str(r)}} for n, r in names.items()]
        return {"metadata": {"resourceVersion": str(revision)}, "items": items}

    async def watch(self, _, query):
        self.watched_from.append(query["resourceVersion"])
        if not self.lists:
            self.is_restored.set()
            await asyncio.Event().wait()
        yield {"type": "ERROR", "object": {"kind": "Status", "code": 410}}


def test_an_informer_follows_a_restore_to_an_earlier_revision():
    async def follow():
        server = RestoredServer()
        informers = Informers(server)
        informers.watch_only(["nodes"])
        await server.is_restored.wait()
        await informers.close()
        return server.watched_from, {obj.key: obj.revision for obj in informers.view.every("nodes")}

    assert asyncio.run(follow()) == (["20", "10"], {"nodes/deleted": 7, "nodes/old": 4})


def test_usage_round_trips_through_the_kubelet_summary():
    pods = [{"metadata": {"name": name, "namespace": "a", "uid": name}} for name in ("web", "new")]
    summary = stats_summary("kube-1", [9, 8], pods, {"web": {"c": [3, 4]}}, 1000.0)
    usage = usage_of(json.loads(json.dumps(summary)))
    assert {key: used.total for key, used in usage.items()} == {
        "nodes/kube-1": (9, 8),
        "pods/a/web": (3, 4),
    }
    assert usage_of({"node": {"nodeName": "kube-1"}, "pods": []}) == {}


def test_the_provisioner_acts_only_when_the_binder_asks():
    view, provisioner = View(), ExternalProvisioner(VOLUME_ROOT)
    key, metadata = "persistentvolumeclaims/a/data", {"name": "data", "namespace": "a", "uid": "u"}
    spec = {"storageClassName": "standard", "resources": {"requests": {"storage": "1Mi"}}}
    view.put(f"{CLASSES}/standard", {"metadata": {}, "provisioner": PROVISIONER}, 1)
    view.put(key, {"metadata": metadata, "spec": spec}, 2)
    assert not provisioner.reconcile(view, key, 0).writes
    annotations = {"volume.kubernetes.io/storage-provisioner": PROVISIONER}
    view.put(key, {"metadata": {**metadata, "annotations": annotations}, "spec": spec}, 3)
    [create] = provisioner.reconcile(view, key, 0).writes
    assert create.value["spec"]["claimRef"]["uid"] == "u"
    for phase, writes in (("Bound", []), ("Released", [Write(create.key, None, 4)])):
        view.put(create.key, {**create.value, "status": {"phase": phase}}, 4)
        assert list(provisioner.reconcile(view, create.key, 0).writes) == writes


def test_the_author_of_a_change_is_read_from_managed_fields():
    view = View()

    def change(node, *managers):
        metadata = {"managedFields": [{"manager": manager} for manager in managers]}
        spec = {"nodeName": node, "schedulerName": "default-scheduler"}
        return origin_of(view.put("pods/a/web", {"metadata": metadata, "spec": spec}, 1), 0)[:2]

    assert change("", "kubectl-run") == ("kubectl-run", True)
    assert change("kube-2", "kubectl-run") == ("default-scheduler", False)
    assert change("kube-2", "kubectl-run", "kubelet") == ("kubelet kube-2", False)
    assert origin_of(Update("pods/a/web", None, view.get("pods/a/web")), 0).by == "a client"
