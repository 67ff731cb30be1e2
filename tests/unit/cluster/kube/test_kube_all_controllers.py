"""All controllers of a cluster at once, with scheduler and hollow kubelets, in a bad world."""

from collections import Counter

import pytest

from labkit.base.kubeapi import pods
from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.version import VERSION
from labkit.cluster.control import Write
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.controller_manager import controllers
from labkit.cluster.kube.kubelet.hollow import hollow_node
from labkit.cluster.kube.simulation import admitted
from tests.support.simulation import simulate
from tests.unit.cluster.kube.kube_kit import change, create, deployment, labelled, template

WEB = "deployments.apps/default/web"
WORK = {"completions": 5, "parallelism": 2, "backoffLimit": 6}
BORN = "2023-11-14T22:13:20Z"


def cluster():
    return controllers(Catalog(), "a certificate", "/volumes", anybody=("", ""))


def node(number):
    value = hollow_node(f"n{number}", number, BORN, VERSION)
    return create("nodes", value)


def remove(key):
    return lambda view: [Write(key, None, view.get(key).revision)]


def workload(kind, name, **spec):
    value = {"selector": labelled(name), "template": template(name), **spec}
    if kind == "Job":
        value["template"]["spec"]["restartPolicy"] = "Never"
    metadata = {"name": name, "namespace": "default"}
    api = "batch/v1" if kind == "Job" else "apps/v1"
    return {"apiVersion": api, "kind": kind, "metadata": metadata, "spec": value}


class Promises:
    """What holds at every revision, whoever crashes."""

    def __init__(self):
        self.served = False

    def __call__(self, truth):
        living = [pod.value for pod in truth.every("pods") if pods.is_active(pod.value)]
        web = [pod for pod in living if pod["metadata"]["labels"]["app"] == "web"]
        serving = sum(map(pods.is_ready, web))
        self.served = self.served or serving == 4
        # maxUnavailable is a quarter of four; a node that is taken away takes two more at the most.
        assert not self.served or serving >= (3 if truth.get("nodes/n2") else 1), serving
        assert len(web) <= 5 + 4, len(web)
        per_node = Counter(pods.node_of(pod) for pod in living
                         if pod["metadata"]["labels"]["app"] == "all")  # fmt: skip
        per_node.pop("", None)
        assert max(per_node.values(), default=0) <= 1, per_node
        addresses = [pod["status"]["podIP"] for pod in living if pod["status"].get("podIP")]
        assert len(addresses) == len(set(addresses)), "an address was given twice"


@pytest.mark.parametrize("seed", range(6))
def test_all_controllers_together_converge_without_orphans(seed):
    home = {"metadata": {"name": "default"}, "spec": {"finalizers": ["kubernetes"]}}
    two = {"template": template("web", "two")}
    world = simulate(
        {"manager": cluster},
        seed,
        admit=admitted,
        checks=[Promises()],
        events=[
            (0.0, create("namespaces", home)),
            *((0.0, node(number)) for number in range(3)),
            (1.0, create("deployments.apps", deployment("web", 4))),
            (2.0, create("daemonsets.apps", workload("DaemonSet", "all"))),
            (2.0, create("statefulsets.apps",
                         workload("StatefulSet", "db", replicas=2, serviceName="db"))),
            (3.0, create("jobs.batch", workload("Job", "work", **WORK))),
            (30.0, change(WEB, spec=two)),
            (60.0, remove("nodes/n2")),
            (80.0, remove("daemonsets.apps/default/all")),
        ],
        seconds=20,
    )  # fmt: skip
    truth = world.truth
    assert truth.value("jobs.batch/default/work")["status"]["succeeded"] == 5
    for done in [pod.key for pod in truth.every("pods") if pods.has_ended(pod.value)]:
        truth.delete(done, truth.revision)
    left = Counter(pod.value["metadata"]["labels"]["app"] for pod in truth.every("pods"))
    assert left == {"web": 4, "db": 2}
    assert {pods.node_of(pod.value) for pod in truth.every("pods")} == {"n0", "n1"}
    assert all(pods.is_ready(pod.value) for pod in truth.every("pods"))
    assert is_condition_true(truth.value(WEB)["status"], "Available")
    images = {pod.value["spec"]["containers"][0]["image"] for pod in truth.every("pods")
              if pod.value["metadata"]["labels"]["app"] == "web"}  # fmt: skip
    assert images == {"two"}
    owners = {
        deployment.value["metadata"]["uid"]
        for kind in truth.kinds()
        for deployment in truth.every(kind)
    }
    for kind in truth.kinds():
        for current_deployment in truth.every(kind):
            for owner in current_deployment.value["metadata"].get("ownerReferences") or ():
                assert owner["uid"] in owners, f"{current_deployment.key} is an orphan"
