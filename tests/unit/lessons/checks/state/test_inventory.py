"""What identifies an object in another lab: "its name, or else its image, owner or mount and its
place by age" (docs/grading.md). Responses follow the Docker Engine API and the Kubernetes API.
"""

import pytest

from labkit.base.errors import Unavailable
from labkit.lessons.checks.state.inventory import LAB_HOST, take_inventory
from tests.support.fake_lab import FakeLab, Response

ANONYMOUS = "0" * 64
RESOURCES = ("pods", "deployments.apps", "statefulsets.apps", "services", "configmaps")


def engine(containers=(), volumes=None, networks=(), images=()):
    return FakeLab(
        {
            "/containers/json": containers,
            "/volumes": {"Volumes": volumes},
            "/networks": networks,
            "/images/json": images,
            "/info": {"Swarm": {"NodeID": "n1", "ControlAvailable": False}},
        }
    )


def items(docker, *, north=None, has_swarm=False, objects=None):
    nodes = {"default": "running", "north": "running" if north else "killed"}
    activity = {"nodes": nodes, "has_swarm": has_swarm, "has_kubernetes": bool(objects)}
    lab = FakeLab({"/v1/activity": activity, "POST /v1/engines/north": Response(tunnel=north)})
    for resource in RESOURCES if objects else ():
        lab.routes[f"/v1/kube/objects/{resource}"] = objects.get(resource, [])
    return take_inventory(docker.bounded_client(), lab.bounded_client())


def container(id_, name, created=1, **more):
    summary = {"Id": id_, "Names": [f"/{name}"], "Image": "busybox", "Command": "sleep 9"}
    return {**summary, "Created": created, **more}


@pytest.mark.parametrize(
    ("name", "labels", "group", "is_managed"),
    [
        ("web", {}, "", False),
        ("brave_curie", {}, "busybox sleep 9", False),
        (
            "web.1.t1",
            {"com.docker.swarm.task.id": "t1", "com.docker.swarm.service.name": "web"},
            "web",
            True,
        ),
        (
            "k8s_app_web",
            {"io.kubernetes.pod.uid": "u1", "io.kubernetes.container.name": "app"},
            "app busybox",
            True,
        ),
    ],
)
def test_a_container_with_a_random_name_is_known_by_its_image_or_owner(
    name, labels, group, is_managed
):
    item = items(engine([container("a1", name, Labels=labels)]))["a1"]
    assert (item.kind, item.name, item.group) == ("container", name, group)
    assert item.is_managed == is_managed


def test_objects_of_one_group_are_ranked_from_the_newest():
    listed = [
        container("old", "calm_bohr", 1),
        container("new", "bold_wu", 2),
        container("c", "db"),
    ]
    assert {id_: item.rank for id_, item in items(engine(listed)).items()} == {
        "new": 0,
        "old": 1,
        "c": 0,
    }


def test_connecting_a_container_to_a_network_changes_its_version():
    def version(*networks):
        settings = {"Networks": {name: {} for name in networks}}
        return items(engine([container("a1", "web", NetworkSettings=settings)]))["a1"].version

    assert version("a", "b") == version("b", "a") != version("a")


def test_an_anonymous_volume_is_known_by_where_it_is_mounted():
    mounts = [
        {"Name": ANONYMOUS, "Destination": "/data"},
        {"Type": "bind", "Source": "/work/src", "Destination": "/src"},
    ]
    generated = {"CreatedAt": "2026", "Labels": {"com.docker.volume.anonymous": ""}}
    volumes = [{"Name": name, **generated} for name in (ANONYMOUS, "1" * 64)]
    volumes += [{"Name": name, "CreatedAt": "2026"} for name in ("2" * 64, "notes")]
    _, mounted, unused, pasted, named = items(
        engine([container("a1", "db", Mounts=mounts)], volumes)
    ).values()
    assert pasted.group == ""
    assert (mounted.group, mounted.created, unused.group) == ("db:/data", "2026", "unused")
    assert (named.name, named.is_managed) == ("notes", False)


def test_an_id_belongs_to_its_node_unless_it_has_the_scope_of_the_swarm():
    networks = [
        {"Id": "n1", "Name": "front", "Scope": "local"},
        {"Id": "n2", "Name": "mesh", "Scope": "swarm"},
    ]
    north = engine([container("a1", "web")], networks=networks)
    assert {id_: item.kind for id_, item in items(engine(), north=north).items()} == {
        "a1": "container on north",
        "n1": "network on north",
        "n2": "network",
    }


def test_built_in_networks_and_pulled_images_are_not_the_students_work():
    networks = [{"Id": name, "Name": name} for name in ("bridge", "front")]
    images = [
        {"Id": "sha256:built", "RepoTags": ["app:1"], "RepoDigests": []},
        {"Id": "sha256:pulled", "RepoTags": ["busybox:1"], "RepoDigests": ["busybox@sha256:1"]},
        {"Id": "sha256:dangling", "RepoTags": ["<none>:<none>"]},
    ]
    listed = items(engine(networks=networks, images=images))
    assert {id_: (item.name, item.is_managed) for id_, item in listed.items()} == {
        "bridge": ("bridge", True),
        "front": ("front", False),
        "built": ("app:1", False),
        "pulled": ("busybox:1", True),
        "1": ("busybox:1", True),  # its digest
    }


def test_swarm_objects_are_read_from_whichever_node_is_a_manager():
    north = engine()
    north.routes |= {
        "/info": {"Swarm": {"NodeID": "n2", "ControlAvailable": True}},
        "/swarm": {"JoinTokens": {"Worker": "SWMTKN-1-a-b"}},
        "/nodes": [
            {"ID": "n1", "Description": {"Hostname": "laptop"}, "Spec": {}},
            {"ID": "n2", "Description": {"Hostname": "north"}, "Spec": {}},
        ],
        "/services": [{"ID": "s1", "Spec": {"Name": "web"}}],
        "/secrets": [],
        "/configs": [],
        "/tasks": [
            {"ID": "t1", "ServiceID": "s1", "Slot": 2, "NodeID": "n1", "CreatedAt": "1"},
            {"ID": "t2", "ServiceID": "s1", "NodeID": "n2", "CreatedAt": "2"},
        ],
    }
    listed = items(engine(), north=north, has_swarm=True)
    assert {id_: (item.kind, item.name, item.group) for id_, item in listed.items()} == {
        "SWMTKN-1-a-b": ("token", "Worker", ""),
        "n1": ("node", "laptop", LAB_HOST),
        "n2": ("node", "north", ""),
        "s1": ("service", "web", ""),
        "t1": ("task", "", "web.2"),
        "t2": ("task", "", "web.north"),
    }


def kube_item(resource, name="web", metadata=(), **body):
    metadata = {"name": name, "namespace": "shop", "uid": "u1", **dict(metadata)}
    return items(engine(), objects={resource: [{"metadata": metadata, **body}]})["u1"]


@pytest.mark.parametrize(
    ("name", "metadata", "group"),
    [
        ("web", {}, ""),
        ("db-0", {"generateName": "db-"}, ""),
        ("agent-x7k2p", {"generateName": "agent-"}, "agent-"),
        (
            "web-5d8-x7k2p",
            {"generateName": "web-5d8-", "labels": {"pod-template-hash": "5d8"}},
            "web--",
        ),
    ],
)
def test_a_pod_with_a_random_name_is_known_by_its_owner_across_revisions(name, metadata, group):
    item = kube_item("pods", name, {**metadata, "creationTimestamp": "2026"})
    assert (item.kind, item.name, item.group, item.created) == ("pod in shop", name, group, "2026")


@pytest.mark.parametrize(
    ("name", "metadata", "is_managed"),
    [
        ("rules", {}, False),
        ("rules", {"ownerReferences": [{}]}, True),
        ("rules", {"namespace": "kube-system"}, True),
        ("kube-root-ca.crt", {}, True),
    ],
)
def test_what_the_cluster_creates_is_not_the_students_work(name, metadata, is_managed):
    assert kube_item("configmaps", name, metadata).is_managed == is_managed


@pytest.mark.parametrize(
    ("resource", "change", "is_changed"),
    [
        ("deployments.apps", {"spec": {"replicas": 2}}, True),
        ("deployments.apps", {"status": {"replicas": 2}}, False),
        ("configmaps", {"data": {"a": "b"}}, True),
        ("pods", {"metadata": {"labels": {"a": "b"}}}, True),
        ("pods", {"spec": {"nodeName": "north"}}, False),
    ],
)
def test_a_version_changes_only_with_what_a_command_changes(resource, change, is_changed):
    assert (kube_item(resource).version != kube_item(resource, **change).version) == is_changed


@pytest.mark.parametrize("activity", [Unavailable("down"), [], {"nodes": 5}])
def test_a_lab_that_responds_badly_has_an_empty_inventory(activity):
    lab = FakeLab({"/v1/activity": activity})
    assert take_inventory(engine().bounded_client(), lab.bounded_client()) == {}
