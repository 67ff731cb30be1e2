"""A mistyped count is refused with the limit, and one that is already stored stays bounded."""

import json
import random
from dataclasses import replace
from types import SimpleNamespace

import pytest

from labkit.base.errors import CommandError, InvalidParameter, Unavailable
from labkit.base.kubeapi.errors import StatusError
from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.admission import replica_limit
from labkit.cluster.kube.controllers.job import JobController
from labkit.cluster.kube.controllers.replicaset import ReplicaSetController
from labkit.cluster.kube.controllers.statefulset import StatefulSetController
from labkit.cluster.swarm import replicated
from labkit.cluster.swarm.api.services import create_service
from labkit.cluster.swarm.orchestrator import Orchestrator
from labkit.commands.compose.convert.desired_state import scale_of
from labkit.daemon.controlplane.supervisor import ControlProcesses
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.nodes.kubernetes import KubernetesManager
from tests.support.memory_store import MemoryStore

pytestmark = pytest.mark.long

TYPO = 3_000_000
MODES = [{"Replicated": {"Replicas": TYPO}}, {"ReplicatedJob": {"MaxConcurrent": TYPO}}]
SERVICE = {"Name": "web", "TaskTemplate": {"ContainerSpec": {"Image": "busybox"}}}


def view_for(controller):
    view = View()
    for kind, indexes in controller.indexes.items():
        for name, index in indexes.items():
            view.index(kind, name, index)
    return view


@pytest.mark.parametrize("mode", [*MODES, {"ReplicatedJob": {"TotalCompletions": TYPO}}])
def test_swarm_refuses_too_many_tasks(mode):
    with pytest.raises(InvalidParameter, match="at most 5000 tasks"):
        create_service(View(), "s", {**SERVICE, "Mode": mode}, 0.0)


@pytest.mark.parametrize("mode", MODES)
def test_swarm_bounds_a_service_that_an_earlier_release_stored(mode, monkeypatch):
    monkeypatch.setattr(replicated, "MAX_REPLICAS", 20)
    view = view_for(Orchestrator())
    service = create_service(view, "s", SERVICE, 0.0)[0].value
    view.put("services/s", replace(service, spec={**service.spec, "Mode": mode}), 1)
    assert len(Orchestrator().reconcile(view, "s", 0.0).writes) == 20


def test_compose_refuses_too_many_containers():
    assert scale_of("web", {"scale": 200}, {}) == 200
    for service, scales in (({}, {"web": 201}), ({"deploy": {"replicas": TYPO}}, {})):
        with pytest.raises(CommandError, match="at most 200 containers"):
            scale_of("web", service, scales)


def workload(resource, count):
    pod_spec = {"containers": [{"name": "c", "image": "i"}]}
    template = {"metadata": {"labels": {"app": "web"}}, "spec": pod_spec}
    spec = {"replicas": count, "selector": {"matchLabels": {"app": "web"}}, "template": template}
    if resource == "statefulsets.apps":
        spec["podManagementPolicy"] = "Parallel"
    if resource.endswith(".batch"):
        pod_spec["restartPolicy"] = "Never"
        spec = {"parallelism": count, "template": template}
    if resource == "cronjobs.batch":
        spec = {"schedule": "* * * * *", "jobTemplate": {"spec": spec}}
    return {"metadata": {"name": "web"}, "spec": spec}


@pytest.mark.parametrize(
    "resource",
    ["deployments.apps", "replicasets.apps", "statefulsets.apps", "jobs.batch", "cronjobs.batch"],
)
async def test_kubernetes_refuses_too_many_pods(resource):
    cluster = await Cluster.open(MemoryStore(), random.Random(7))
    with pytest.raises(StatusError, match="at most 5000 pods"):
        await cluster.create(resource, workload(resource, 5001))
    await cluster.create(resource, workload(resource, 5000))


def test_the_pod_limit_grows_with_the_cluster_and_allows_scaling_down():
    def check(node_count, count, before=None):
        resource = "deployments.apps"
        stored = before and workload(resource, before)
        nodes = [{}] * node_count
        replica_limit.check_replicas(lambda _: nodes, resource, workload(resource, count), stored)

    check(1000, 110_000)
    check(1, TYPO - 1, before=TYPO)
    with pytest.raises(StatusError, match="at most 150000 pods"):
        check(3000, TYPO, before=3)


@pytest.mark.parametrize(
    ("resource", "controller"),
    [
        ("replicasets.apps", ReplicaSetController),
        ("statefulsets.apps", StatefulSetController),
        ("jobs.batch", JobController),
    ],
)
async def test_controllers_bound_a_stored_workload(resource, controller, monkeypatch):
    cluster = await Cluster.open(MemoryStore(), random.Random(7))
    stored = await cluster.create(resource, workload(resource, 5000))
    monkeypatch.setattr(replica_limit, "_BASE_LIMIT", 20)
    view, key = view_for(controller()), f"{resource}/default/web"
    view.put(key, stored, 1)
    writes = controller().reconcile(view, key, 0.0).writes
    assert sum(write.key.startswith("pods/") for write in writes) == 20


class NodesThatFailToStart:
    def __init__(self):
        self.all = {}

    def check_capacity(self, count, *, hollow):
        pass

    async def share(self, names, mounts):
        assert not mounts

    async def add(self, names):
        raise Unavailable("no free network namespace")

    async def remove(self, names):
        assert not names


@pytest.fixture
async def kubernetes(lab_paths):
    controls = ControlProcesses(lab_paths)
    host = SimpleNamespace(images=None, engine=None, namespaces=object())
    yield KubernetesManager(lab_paths, controls, NodesThatFailToStart(), host)
    await controls.stop()


@pytest.mark.parametrize(
    ("counts", "message"),
    [
        ({"hollow": 1_000_000}, "at most 32 real nodes and 3000 hollow"),
        ({"nodes": 10**12}, "at most 32 real nodes"),
        ({"nodes": 2}, "no free network namespace"),
    ],
)
async def test_a_refused_start_leaves_no_cluster(kubernetes, lab_paths, counts, message):
    with pytest.raises((InvalidParameter, Unavailable), match=message):
        await kubernetes.start(**counts)
    assert (await kubernetes.status())["state"] == "absent"
    assert not (lab_paths.home / "kube").exists()
    assert not lab_paths.kubeconfig.exists()


async def test_a_stored_node_count_above_the_limit_is_capped(kubernetes, lab_paths):
    (lab_paths.home / "kube").mkdir(parents=True)
    (lab_paths.home / "kube/nodes.json").write_text(json.dumps({"nodes": [], "hollow": 10**6}))
    assert (await kubernetes.status())["hollow"] == 3000
