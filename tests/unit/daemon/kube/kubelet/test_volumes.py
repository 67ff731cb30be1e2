"""The volumes that a kubelet sets up, updates and removes.

Follows "Volumes", "Persistent Volumes" and "Projected Volumes" at kubernetes.io. Messages are those
of pkg/volume.
"""

import errno
import os
from pathlib import Path

import pytest

from labkit.cluster.kube.volumes import PROVISIONER, VOLUME_ROOT
from labkit.daemon.kube.kubelet import volumes
from tests.unit.daemon.kube.kubelet.fake_node import pod

pytestmark = pytest.mark.long

MEMORY = "/var/lib/docker/kubelet/memory"
CONFIG_MAP = {"configMap": {"name": "conf"}}
CLAIM = {"persistentVolumeClaim": {"claimName": "data"}}
TOKEN = {"projected": {"sources": [{"serviceAccountToken": {"path": "t", "audience": "vault"}}]}}


def with_volume(source, mount=None, name="web", **fields):
    container = {"volumeMounts": [{"name": "v", "mountPath": "/v", **(mount or {})}]}
    return pod(name, container, volumes=[{"name": "v", **source}], **fields)


def permissions(path):
    return path.stat().st_mode & 0o7777


def mount_failure(node):
    prefix, _, reason = node.messages("FailedMount")[0].partition(" : ")
    assert prefix == 'MountVolume.SetUp failed for volume "v"'
    assert not node.engine.containers.by_id
    return reason


@pytest.fixture
def owners(monkeypatch):
    """The (user, group) given to each inode. An ordinary user could not change them."""
    changed = {}
    monkeypatch.setattr(os, "fchown", lambda fd, *ids: changed.update({os.fstat(fd).st_ino: ids}))
    return changed


def test_an_empty_dir_is_writable_outlives_containers_and_ends_with_its_pod(node):
    directory, mode = node.apply(with_volume({"emptyDir": {}})).bind("/v")
    assert (permissions(directory), mode) == (0o777, "rw")
    assert not directory.is_relative_to(node.path(MEMORY))
    (directory / "f").touch()
    assert (node.exit(1).file("/v") / "f").exists()
    node.delete()
    assert not directory.exists()


@pytest.mark.parametrize("settings", [{}, {"medium": "Memory", "sizeLimit": "1Mi"}])
def test_an_empty_dir_keeps_the_mode_that_its_container_gave_it(node, settings):
    directory = node.apply(with_volume({"emptyDir": settings})).file("/v")
    directory.chmod(0o700)  # as PostgreSQL's entry point does
    node.apply(with_volume({"emptyDir": settings}, metadata={"labels": {"stage": "two"}}))
    assert permissions(node.run(100).exit(1).file("/v")) == 0o700


def test_an_empty_dir_whose_set_up_failed_is_set_up_again(node, monkeypatch):
    def refuse(*_, **__):
        raise OSError(errno.EINVAL, "Invalid argument")

    monkeypatch.setattr(volumes, "set_owner", refuse)
    node.apply(with_volume({"emptyDir": {}}, securityContext={"fsGroup": 7})).run(100)
    assert mount_failure(node).startswith("cannot apply fsGroup 7")


def test_an_empty_dir_in_memory_is_a_tmpfs_of_its_size_limit(node, monkeypatch):
    async def unmount(_host, path):
        del node.mounts[path]

    node.apply(with_volume({"emptyDir": {"medium": "Memory", "sizeLimit": "1Mi"}}))
    directory = node.file("/v")
    assert node.mounts == {MEMORY: None, f"/{directory.relative_to(node.root)}": 1 << 20}
    assert directory.is_relative_to(node.path(MEMORY))
    monkeypatch.setattr(volumes, "unmount_tmpfs", unmount)
    monkeypatch.setattr(volumes, "_is_mount", lambda _, name: name == directory.name)
    assert node.delete().mounts == {MEMORY: None}


def test_fs_group_owns_an_empty_dir_and_its_new_files(node, owners):
    node.apply(with_volume({"emptyDir": {}}, securityContext={"fsGroup": 7}))
    assert (permissions(node.file("/v")), owners) == (
        0o2777,
        {node.file("/v").stat().st_ino: (-1, 7)},
    )


@pytest.mark.parametrize(
    ("security", "mode", "owner"),
    [({"fsGroup": 7}, 0o640, (-1, 7)), ({"runAsUser": 5}, 0o600, (5, -1))],
)
def test_a_token_is_readable_by_the_pods_group_or_user(node, owners, security, mode, owner):
    node.apply(with_volume(TOKEN, securityContext=security))
    token = node.file("/v") / "t"
    assert (permissions(token), owners) == (mode, {token.stat().st_ino: owner})


def test_a_mount_can_be_a_read_only_sub_path(node):
    node.apply(with_volume({"emptyDir": {}}, {"readOnly": True, "subPath": "a"}))
    [mount] = node.container().host_config["Mounts"]
    assert (mount["Target"], mount["ReadOnly"]) == ("/v", True)
    assert mount["BindOptions"] == {"Subpath": "a"}
    assert (node.path(mount["Source"]) / "a").is_dir()


def test_a_sub_path_of_a_config_map_is_one_read_only_file(node):
    node.api.put("configmaps/shop/conf", {"data": {"a": "1"}})
    file, mode = node.apply(with_volume(CONFIG_MAP, {"subPath": "a"})).bind("/v")
    assert (file.read_text(), mode) == ("1", "ro")


def test_a_secret_is_read_only_and_never_on_disk(node):
    node.api.put("secrets/shop/login", {"data": {"k": "aGlkZGVu"}})
    directory, mode = node.apply(with_volume({"secret": {"secretName": "login"}})).bind("/v")
    assert ((directory / "k").read_text(), mode) == ("hidden", "ro")
    assert directory.is_relative_to(node.path(MEMORY))


def test_an_optional_config_map_that_is_missing_is_an_empty_directory(node):
    node.apply(with_volume({"configMap": {"name": "conf", "optional": True}}))
    assert list((node.file("/v") / "..data").iterdir()) == []


def test_a_pod_waits_for_its_config_map_and_then_follows_its_changes(node):
    assert mount_failure(node.apply(with_volume(CONFIG_MAP))) == 'configmap "conf" not found'
    for text in ("one", "two"):
        node.api.put("configmaps/shop/conf", {"data": {"k": text}})
        assert (node.run(2).file("/v") / "k").read_text() == text
    assert len(list(node.file("/v").glob("..2*"))) == 1  # only the current version is kept
    node.api.delete("configmaps/shop/conf")
    assert (node.run().file("/v") / "k").read_text() == "two"


def test_a_downward_api_volume_follows_the_pods_labels(node):
    item = {"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}
    for stage in ("one", "two"):
        metadata = {"labels": {"stage": stage}}
        node.apply(with_volume({"downwardAPI": {"items": [item]}}, metadata=metadata))
        assert (node.file("/v") / "labels").read_text() == f'stage="{stage}"'


def test_a_token_is_replaced_within_its_hour_but_not_every_minute(node):
    token = node.apply(with_volume(TOKEN)).run(100).file("/v") / "t"
    first = token.read_text()
    assert first.startswith("pods/shop/web vault")
    node.run(300)
    assert token.read_text() == first
    node.run(2200)
    assert token.read_text() != first


def test_a_volume_type_that_lab_nodes_lack_is_named(node):
    node.apply(with_volume({"nfs": {"server": "nfs.test", "path": "/"}}))
    assert mount_failure(node) == "volume v: this lab does not support nfs volumes"


def test_the_hosts_file_is_rewritten_in_place_for_each_container(node):
    hosts = node.apply(pod()).file("/etc/hosts")
    text, inode = hosts.read_text(), hosts.stat().st_ino
    hosts.write_text(text + "192.0.2.1 added\n")
    hosts.chmod(0o600)
    node.exit(1)
    assert (hosts.read_text(), hosts.stat().st_ino, permissions(hosts)) == (text, inode, 0o644)


# -- hostPath --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("path_type", "check"), [("DirectoryOrCreate", Path.is_dir), ("FileOrCreate", Path.is_file)]
)
def test_a_host_path_is_created_if_its_type_says_so(node, path_type, check):
    node.apply(with_volume({"hostPath": {"path": "/labkit-test", "type": path_type}}))
    assert node.bind("/v") == (node.path("/labkit-test"), "rw")
    assert check(node.file("/v"))
    assert VOLUME_ROOT not in node.mounts


@pytest.mark.parametrize(
    ("path", "path_type", "ending"),
    [
        ("/proc/meminfo", "Directory", "/proc/meminfo is not a directory"),
        ("/proc", "FileOrCreate", "/proc is not a file"),
        ("/proc", "Socket", "/proc is not a socket file"),
        ("/proc/none/f", "FileOrCreate", "cannot create /proc/none/f: No such file or directory"),
    ],
)
def test_a_host_path_of_another_type_is_refused(node, path, path_type, ending):
    node.apply(with_volume({"hostPath": {"path": path, "type": path_type}}))
    assert mount_failure(node).endswith(ending)


def test_a_host_path_that_only_the_machine_has_is_explained(node, tmp_path):
    node.apply(with_volume({"hostPath": {"path": str(tmp_path)}}))
    [message] = node.messages("HostPathNotShared")
    assert message.startswith('Volume "v" is empty: the node has its own file system')


# -- claims ----------------------------------------------------------------------------------------


def store_claim(node, source, phase="Bound", name="data", annotations=None, **spec):
    metadata = {"name": "pv", "annotations": annotations}
    node.api.put("persistentvolumes/pv", {"metadata": metadata, "spec": source})
    claim = {
        "metadata": {"name": name},
        "spec": {"volumeName": "pv", **spec},
        "status": {"phase": phase},
    }
    node.api.put(f"persistentvolumeclaims/shop/{name}", claim)


def test_a_provisioned_volume_is_mounted_from_the_labs_home_and_writable_by_all(node, tmp_path):
    source = {"hostPath": {"path": "/old/home/volumes/pvc-1", "type": "DirectoryOrCreate"}}
    store_claim(node, source, annotations={"pv.kubernetes.io/provisioned-by": PROVISIONER})
    assert node.apply(with_volume(CLAIM)).bind("/v") == (node.path(f"{VOLUME_ROOT}/pvc-1"), "rw")
    assert (permissions(node.file("/v")), node.mounts[VOLUME_ROOT]) == (0o777, tmp_path / "claims")


def test_existing_provisioned_volumes_are_mounted_when_the_kubelet_starts(node, tmp_path):
    (tmp_path / "claims").mkdir()
    assert VOLUME_ROOT in node.start().mounts


def test_a_claim_can_be_read_only(node):
    store_claim(node, {"local": {"path": "/proc"}})
    node.apply(with_volume({"persistentVolumeClaim": {"claimName": "data", "readOnly": True}}))
    assert node.bind("/v") == (node.path("/proc"), "ro")


@pytest.mark.parametrize(
    ("source", "claim", "ending"),
    [
        ({}, {"name": "other"}, 'persistentvolumeclaim "data" not found'),
        ({}, {"phase": "Pending"}, "is not bound to a volume yet"),
        ({}, {"volumeMode": "Block"}, "has volumeMode Block, but is specified in volumeMounts"),
        ({"nfs": {}}, {}, "does not support its volume type"),
        ({"local": {"path": "/proc/none"}}, {}, '"pv": path "/proc/none" does not exist'),
    ],
)
def test_a_claim_that_cannot_be_mounted_keeps_its_pod_waiting(node, source, claim, ending):
    store_claim(node, source, **claim)
    assert mount_failure(node.apply(with_volume(CLAIM))).endswith(ending)


def test_an_ephemeral_volume_does_not_take_a_claim_of_another_owner(node):
    store_claim(node, {"local": {"path": "/proc"}}, name="web-v")
    assert mount_failure(node.apply(with_volume({"ephemeral": {}}))).endswith("(pod is not owner)")


@pytest.mark.parametrize(
    ("kind", "policy", "root_mode", "modes"),
    [
        ("local", None, 0o755, (0o2775, 0o660)),
        ("local", "Always", 0o2775, (0o2775, 0o660)),
        ("local", "OnRootMismatch", 0o755, (0o2775, 0o660)),
        ("local", "OnRootMismatch", 0o2775, (0o2775, 0o600)),
        ("hostPath", None, 0o755, (0o755, 0o600)),
    ],
)
def test_fs_group_opens_a_claims_files_and_follows_no_link(node, kind, policy, root_mode, modes):
    disk, outside = node.path("/disk"), node.path("/outside")
    disk.mkdir()
    disk.chmod(root_mode)
    outside.touch(0o600)
    (disk / "file").touch(0o600)
    (disk / "link").symlink_to(outside)
    store_claim(node, {kind: {"path": "/disk"}})
    security = {"fsGroup": os.getgid(), "fsGroupChangePolicy": policy}
    node.apply(with_volume(CLAIM, securityContext=security))
    assert (permissions(disk), permissions(disk / "file"), permissions(outside)) == (*modes, 0o600)


def test_fs_group_leaves_a_directory_that_the_machine_shares(tmp_path, monkeypatch):
    monkeypatch.setattr(volumes, "path_on_node", lambda _, path: Path(path))
    reason = volumes.Volumes(None).change_group(str(tmp_path), os.getgid(), None)
    assert "is shared with your machine" in reason
    assert permissions(tmp_path) == 0o700


def test_a_group_that_the_lab_lacks_is_explained(node, monkeypatch):
    def refuse(*_args, **_options):
        raise OSError(errno.EINVAL, "Invalid argument")

    monkeypatch.setattr(os, "chown", refuse)
    node.path("/disk").mkdir()
    store_claim(node, {"local": {"path": "/disk"}})
    node.apply(with_volume(CLAIM, securityContext={"fsGroup": 7}))
    assert "has no such group ID" in node.messages("FSGroupNotApplied")[0]
