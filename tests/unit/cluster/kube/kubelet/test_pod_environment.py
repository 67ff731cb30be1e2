"""What a pod's containers see: variables, files, addresses, and the body that makes them."""

import ipaddress
from unittest.mock import ANY

import pytest

from labkit.base.errors import InvalidParameter, NotFound, Unavailable
from labkit.cluster.control import View
from labkit.cluster.kube.kubelet.environment import PodPlacement, command_line, environment
from labkit.cluster.kube.kubelet.hollow import on_node
from labkit.cluster.kube.kubelet.volume_files import File, files_of, token_audiences
from labkit.daemon.kube.controlplane.node_updates import NodeSet
from labkit.daemon.kube.kubelet import container_config
from labkit.daemon.kube.kubelet.node_context import PodIpAllocator, mode_problem
from labkit.daemon.kube.kubelet.volumes import Volumes

AROUND = PodPlacement("10.244.0.7", "192.168.99.101", {"memory": "1Gi"})
CONF = {"data": {"k": "one", "1st": "x", "of": "$(A)"}}


def pod(**container):
    container_spec = {"name": "c", "image": "busybox", **container}
    metadata = {"name": "p", "namespace": "default", "uid": "1234-5", "labels": {"a": "b"}}
    return {"metadata": metadata, "spec": {"nodeName": "n1", "containers": [container_spec]}}


def lookup(kind, name):
    return CONF if (kind, name) == ("configmaps", "conf") else None


def test_variables_refer_to_earlier_ones_and_objects():
    pod_value = pod(
        env=[
            {"name": "A", "valueFrom": {"configMapKeyRef": {"name": "conf", "key": "k"}}},
            {"name": "B", "value": "$(A)-$(NONE)-$$(A)"},
            {"name": "IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}},
        ],
        command=["echo", "$(B)"],
    )
    env, _ = environment(pod_value, pod_value["spec"]["containers"][0], lookup, AROUND)
    assert env == {"A": "one", "B": "one-$(NONE)-$(A)", "IP": "10.244.0.7"}
    command, args = command_line(pod_value["spec"]["containers"][0], env)
    assert (command, args) == (["echo", "one-$(NONE)-$(A)"], None)


def test_envfrom_takes_any_printable_name():
    pod_value = pod(envFrom=[{"configMapRef": {"name": "conf"}}])
    env, skipped = environment(pod_value, pod_value["spec"]["containers"][0], lookup, AROUND)
    assert env == {"k": "one", "of": "$(A)", "1st": ANY}
    assert skipped == []


def test_a_missing_object_is_named_as_kubelets_do():
    pod_value = pod(envFrom=[{"secretRef": {"name": "sec"}}])
    with pytest.raises(NotFound, match='secret "sec" not found'):
        environment(pod_value, pod_value["spec"]["containers"][0], lookup, AROUND)


def test_a_projected_volume_joins_its_sources():
    labels = {"path": "l", "fieldRef": {"fieldPath": "metadata.labels"}}
    sources = [
        {"configMap": {"name": "conf", "items": [{"key": "k", "path": "a/b"}]}},
        {"downwardAPI": {"items": [labels]}},
    ]
    volume = {"name": "v", "projected": {"sources": sources}}
    assert files_of(pod(), volume, lookup, AROUND) == [
        File("a/b", b"one", 0o644),
        File("l", b'a="b"', 0o644),
    ]


def test_a_container_joins_its_sandbox_and_gets_its_resource_limits():
    pod_value = pod(resources={"limits": {"memory": "16Mi", "cpu": "500m"}})
    body = container_config.container_body(
        pod_value,
        pod_value["spec"]["containers"][0],
        labels={},
        sandbox="abc",
        environment={"A": "1"},
        command=None,
        args=["x"],
        binds=[],
        user=container_config.RunAs("", []),
    )
    host = body["HostConfig"]
    assert host["NetworkMode"] == host["IpcMode"] == "container:abc"
    assert host["PidMode"] == ""
    assert (host["Memory"], host["MemorySwap"]) == (16 << 20, 16 << 20)
    assert (host["NanoCpus"], host["CpuShares"]) == (500_000_000, 512)
    assert "Entrypoint" not in body
    assert body["Cmd"] == ["x"]


def test_released_pod_addresses_are_reused_in_round_robin_order():
    free = PodIpAllocator(ipaddress.IPv4Network("10.244.3.0/29"))
    first = [free.next() for _ in range(5)]
    assert first == [f"10.244.3.{number}" for number in range(2, 7)]
    with pytest.raises(Unavailable, match="no IP addresses"):
        free.next()
    free.release("10.244.3.3")
    free.release("10.244.3.6")
    assert free.next() == "10.244.3.3"


class Here(Volumes):
    """A node whose files lie in a folder."""

    def __init__(self, root):
        self.root, self._has_shared_id = root, False

    def _local_path(self, path):
        return self.root / path.lstrip("/")


def test_files_of_a_configmap_change_all_at_once(tmp_path):
    volumes, volume = Here(tmp_path), {"name": "v", "configMap": {"name": "conf"}}
    folder = tmp_path / volumes.source(pod(), volume).lstrip("/")
    volumes.write(pod(), volume, [File("a", b"1", 0o644), File("d/b", b"1", 0o600)])
    before = (folder / "..data").readlink()
    assert (folder / "a").read_text() == "1"
    assert ((folder / "d/b").stat().st_mode & 0o777) == 0o600
    volumes.write(pod(), volume, [File("a", b"1", 0o644), File("d/b", b"1", 0o600)])
    assert (folder / "..data").readlink() == before  # nothing new, nothing written
    volumes.write(pod(), volume, [File("a", b"2", 0o644)])
    assert (folder / "a").read_text() == "2"
    assert sorted(path.name for path in folder.iterdir())[1:] == ["..data", "a"]


def test_a_sub_path_cannot_escape_its_volume(tmp_path):
    volumes, volume = Here(tmp_path), {"name": "v", "emptyDir": {}}
    volumes.make_empty(pod(), volume)
    source = volumes.source(pod(), volume)
    with pytest.raises(InvalidParameter, match="is outside its volume"):
        volumes.sub_path(source, "../../other")
    (tmp_path / source.lstrip("/") / "link").symlink_to("/etc")
    with pytest.raises(InvalidParameter, match="is outside its volume"):
        volumes.sub_path(source, "link/x")


def test_the_volume_mode_must_match_mount_or_device_use():
    folder, device = (
        {"name": "f", "volumeMounts": [{"name": "v"}]},
        {"volumeDevices": [{"name": "v"}]},
    )
    first, other = {"spec": {"containers": [folder]}}, {"spec": {"containers": [device]}}
    assert not mode_problem(first, "v", None)
    assert not mode_problem(other, "v", "Block")
    assert "has volumeMode Block, but is specified in volumeMounts" in mode_problem(
        first, "v", "Block"
    )
    assert "volumeMode Filesystem, but is" in mode_problem(other, "v", "Filesystem")


def test_a_node_receives_referenced_objects_and_no_echo_of_its_status():
    view = View()
    view.index("pods", "node", on_node)
    view.put("configmaps/default/conf", CONF, 1)
    node_set = NodeSet(view, "n1")
    assert node_set.take()["whole"]
    pod_value = pod(envFrom=[{"configMapRef": {"name": "conf"}}])
    assert node_set.changed(view.put("pods/default/p", pod_value, 2))
    message = node_set.take()
    assert message["pods"] == {"1234-5": pod_value}
    assert message["objects"] == {"configmaps/default/conf": CONF}
    assert not node_set.changed(
        view.put("pods/default/p", {**pod_value, "status": {"phase": "x"}}, 3)
    )
    assert not node_set.changed(view.put("configmaps/default/other", CONF, 4))
    assert node_set.changed(view.put("configmaps/default/conf", {"data": {"k": "two"}}, 5))
    assert node_set.changed(view.delete("pods/default/p", 6))
    assert node_set.take()["pods"] == {"1234-5": None}


def test_a_projected_token_is_the_one_for_its_audience():
    sources = [
        {"serviceAccountToken": {"path": "api"}},
        {"serviceAccountToken": {"path": "vault", "audience": "vault"}},
    ]
    volume = {"name": "tokens", "projected": {"sources": sources}}
    assert token_audiences({"spec": {"volumes": [volume]}}) == {"", "vault"}
    files = files_of(pod(), volume, lookup, AROUND, tokens={"": "a", "vault": "b"})
    assert files == [File("api", b"a", 0o644), File("vault", b"b", 0o644)]


def test_env_expands_service_variables_and_reads_an_init_containers_resources():
    init = {"name": "init", "resources": {"limits": {"memory": "5"}}}
    reference = {"containerName": "init", "resource": "limits.memory"}
    env = [
        {"name": "URL", "value": "http://$(DB_HOST)"},
        {"name": "LIMIT", "valueFrom": {"resourceFieldRef": reference}},
    ]
    value = {"metadata": {}, "spec": {"containers": [], "initContainers": [init]}}
    variables, _ = environment(
        value, {"env": env}, lambda *_: None, PodPlacement(), {"DB_HOST": "db"}
    )
    assert variables == {"DB_HOST": "db", "URL": "http://db", "LIMIT": "5"}
