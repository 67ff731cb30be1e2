"""The files of volumes that are built from API objects.

Follows "Volumes" and "Projected Volumes" at kubernetes.io, and MakePayload in pkg/volume.
"""

import pytest

from labkit.base.errors import NotFound
from labkit.cluster.kube.kubelet.environment import PodPlacement
from labkit.cluster.kube.kubelet.volume_files import (
    File,
    files_of,
    nested_mount_points,
    referenced_objects,
)
from tests.unit.cluster.kube.kubelet.test_environment_variables import OBJECTS
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import pod

POD = pod({"name": "c", "resources": {"limits": {"cpu": "2"}}})
MISSING_KEY = [{"key": "x", "path": "x"}]
DOWNWARD_ITEMS = [
    {"path": "name", "fieldRef": {"fieldPath": "metadata.name"}, "mode": 0o400},
    {"path": "cpu", "resourceFieldRef": {"containerName": "c", "resource": "limits.cpu"}},
]


def files(volume, value=POD):
    return files_of(value, volume, lambda *key: OBJECTS.get(key), PodPlacement(), "jwt")


@pytest.mark.parametrize(
    ("volume", "expected"),
    [
        ({"configMap": {"name": "conf"}}, [("blob", b"\0\1", 0o644), ("k", b"plain", 0o644)]),
        ({"secret": {"secretName": "login", "defaultMode": 0o400}}, [("k", b"hidden", 0o400)]),
        (
            {"configMap": {"name": "conf", "items": [{"key": "k", "path": "a/b", "mode": 0o755}]}},
            [("a/b", b"plain", 0o755)],
        ),
        ({"secret": {"secretName": "missing", "optional": True}}, []),
        ({"configMap": {"name": "conf", "items": MISSING_KEY, "optional": True}}, []),
        ({"downwardAPI": {"items": DOWNWARD_ITEMS}}, [("name", b"p", 0o400), ("cpu", b"2", 0o644)]),
        (
            {"projected": {"defaultMode": 0o440, "sources": [{"secret": {"name": "login"}}]}},
            [("k", b"hidden", 0o440)],
        ),
    ],
)
def test_keys_become_files_with_their_modes(volume, expected):
    assert files(volume) == [File(*fields) for fields in expected]


@pytest.mark.parametrize(
    ("volume", "message"),
    [
        ({"configMap": {"name": "missing"}}, 'configmap "missing" not found'),
        ({"secret": {"secretName": "missing"}}, 'secret "missing" not found'),
        (
            {"configMap": {"name": "conf", "items": MISSING_KEY}},
            "configmap references non-existent config key: x",
        ),
        (
            {"secret": {"secretName": "login", "items": MISSING_KEY}},
            "references non-existent secret key: x",
        ),
    ],
)
def test_a_missing_key_or_object_is_an_error(volume, message):
    with pytest.raises(NotFound, match=message):
        files(volume)


@pytest.mark.parametrize(("users", "owner"), [((5, 5), 5), ((5, 6), None)])
def test_a_token_has_an_owner_only_if_all_containers_have_the_same_user(users, owner):
    value = pod(*({"securityContext": {"runAsUser": user}} for user in users))
    [token] = files({"projected": {"sources": [{"serviceAccountToken": {"path": "t"}}]}}, value)
    assert token.owner == owner


@pytest.mark.parametrize("field", ["subPath", "subPathExpr"])
def test_a_mount_below_a_sub_path_needs_no_mount_point_at_the_volumes_root(field):
    mounts = [{"name": "v", "mountPath": "/v", field: "s"}, {"name": "w", "mountPath": "/v/w"}]
    assert nested_mount_points(pod({"volumeMounts": mounts}), "v") == set()


def test_a_pod_refers_to_objects_in_volumes_variables_and_pull_secrets():
    container = {
        "env": [
            {"valueFrom": {"configMapKeyRef": {"name": "key"}}},
            {"valueFrom": {"secretKeyRef": {"name": "optional", "optional": True}}},
        ],
        "envFrom": [{"secretRef": {"name": "all"}}],
    }
    volumes = [
        {"persistentVolumeClaim": {"claimName": "data"}},
        {"secret": {"secretName": "volume"}},
        {"projected": {"sources": [{"configMap": {"name": "projected"}}]}},
    ]
    init = {"envFrom": [{"configMapRef": {"name": "init"}}]}
    value = pod(container, init=[init], volumes=volumes, imagePullSecrets=[{"name": "pull"}])
    needed = {
        *(("configmaps", name) for name in ("key", "projected", "init")),
        *(("secrets", name) for name in ("all", "volume")),
        ("persistentvolumeclaims", "data"),
    }
    assert referenced_objects(value, is_needed=True) == needed
    assert referenced_objects(value) == needed | {("secrets", "optional"), ("secrets", "pull")}
