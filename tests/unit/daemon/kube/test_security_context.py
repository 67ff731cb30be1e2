"""The identity and capabilities from a securityContext, as in the kubelet and containerd."""

from itertools import product

import pytest

from labkit.base.errors import InvalidParameter
from labkit.cluster.kube.kubelet.environment import PodPlacement
from labkit.cluster.kube.kubelet.volume_files import files_of
from labkit.daemon.kube.kubelet.container_config import RunAs, container_body
from labkit.daemon.kube.kubelet.run_as import run_as
from labkit.host.engine.process.users import resolve_user
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.isolation.capabilities import choose_capabilities
from labkit.host.isolation.spec import RootSpec
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import pod

pytestmark = pytest.mark.long


@pytest.fixture
def identity(tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/passwd").write_text("root:x:0:0::/root:\napp:x:1234:20::/app:\n")
    (tmp_path / "etc/group").write_text("staff:x:50:app\n")
    files = RootFiles(RootSpec(lowers=(tmp_path,)))

    def resolve(image_user, security, own=None):
        container = {"name": "c", "securityContext": own}
        user = run_as(pod(securityContext=security), container, image_user, files)
        process = resolve_user(files, user.name, user.groups)
        return process.uid, process.gid, set(process.groups)

    return resolve


@pytest.mark.parametrize(
    ("image_user", "security", "expected"),
    [
        ("1234", {"runAsNonRoot": True, "runAsGroup": 3000}, (1234, 3000, {50})),
        ("app", {"runAsGroup": 3000}, (1234, 3000, {50})),
        ("", {"runAsGroup": 3000}, (0, 3000, set())),
        ("", {"runAsUser": 1234, "fsGroup": 7, "supplementalGroups": [8]}, (1234, 20, {7, 8, 50})),
        ("1234", {"runAsUser": 0}, (0, 0, set())),
        ("app", {"runAsUser": 99, "runAsNonRoot": True}, (99, 0, set())),
        ("app", {"supplementalGroupsPolicy": "Strict", "fsGroup": 7}, (1234, 20, {7})),
    ],
)
def test_uid_gid_and_groups_come_from_the_security_context_and_image(
    identity, image_user, security, expected
):
    assert identity(image_user, security) == expected


@pytest.mark.parametrize(
    ("image_user", "security", "message"),
    [
        ("", {"runAsGroup": 3000}, "image will run as root"),
        ("00:5", {}, "image will run as root"),
        ("root", {}, r"non-numeric user \(root\)"),
        ("1234", {"runAsUser": 0}, "runAsUser breaks non-root policy"),
    ],
)
def test_run_as_non_root_never_runs_root(identity, image_user, security, message):
    with pytest.raises(InvalidParameter, match=message):
        identity(image_user, {**security, "runAsNonRoot": True})


@pytest.mark.parametrize(
    ("add", "drop", "expected"),
    [(["ALL"], ["ALL"], 0), (["KILL"], ["ALL", "KILL"], 0), (["KILL"], ["all"], 1)],
)
def test_a_dropped_capability_is_never_added(add, drop, expected):
    container = {"image": "i", "securityContext": {"capabilities": {"add": add, "drop": drop}}}
    host = container_body(
        pod(),
        container,
        labels={},
        sandbox="s",
        environment={},
        command=None,
        args=None,
        binds=(),
        user=RunAs("", []),
    )["HostConfig"]
    assert len(choose_capabilities(host["CapAdd"], host["CapDrop"])) == expected


def test_identity_fields_override_in_the_order_container_pod_image(identity):
    """A container's field overrides its pod's, which overrides the image; none affects another."""
    users = {"": (0, 0, set()), "1234": (1234, 20, {50}), "app": (1234, 20, {50})}
    choices = {
        "runAsUser": (None, 0, 1234),
        "runAsGroup": (None, 0, 3000),
        "runAsNonRoot": (None, False, True),
    }
    contexts = [
        {name: value for name, value in zip(choices, values, strict=True) if value is not None}
        for values in product(*choices.values())
    ]
    groups = ({}, {"fsGroup": 7, "supplementalGroups": [8], "supplementalGroupsPolicy": "Strict"})
    for image_user, of_pod, own, more in product(users, contexts, contexts, groups):
        effective = of_pod | own
        user = str(effective.get("runAsUser", image_user))
        uid, gid, image_groups = users["" if user == "0" else user]
        if effective.get("runAsNonRoot") and user != "1234":
            with pytest.raises(InvalidParameter):
                identity(image_user, of_pod | more, own)
        else:
            expected = uid, effective.get("runAsGroup", gid), {7, 8} if more else image_groups
            assert identity(image_user, of_pod | more, own) == expected


@pytest.mark.parametrize(
    ("security", "mode", "owner"),
    [({}, 0o644, None), ({"runAsUser": 5}, 0o600, 5), ({"fsGroup": 7}, 0o600, None)],
)
def test_a_token_is_restricted_to_the_pods_user_or_group(security, mode, owner):
    volume = {"projected": {"sources": [{"serviceAccountToken": {"path": "token"}}]}}
    [file] = files_of(
        pod({"name": "c"}, securityContext=security), volume, None, PodPlacement(), "secret"
    )
    assert (file.mode, file.owner) == (mode, owner)
