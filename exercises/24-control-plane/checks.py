"""The checks of exercise 24."""

from collections.abc import Iterator
from typing import Any

from labkit.checks import Verdict, World, check, dig, eventually, expect


def is_ready(pod: dict[str, Any]) -> bool:
    conditions = pod["status"].get("conditions", ())
    return any(entry["type"] == "Ready" and entry["status"] == "True" for entry in conditions)


def expect_static_pod(world: World, name: str) -> Verdict:
    """Return the expectation that a component of the control plane runs as a static Pod."""
    pods = [
        pod
        for pod in world.objects("pods", "kube-system")
        if pod["metadata"].get("labels", {}).get("component") == name
        and "kubernetes.io/config.mirror" in pod["metadata"].get("annotations", {})
    ]
    return expect(
        any(map(is_ready, pods)),
        expected="the component runs as a static Pod",
        found="its Pod is not ready" if pods else "it has no static Pod",
        look="%kubectl -n kube-system get pods",
    )


@check(
    title="Level 1: the Job gets its Pod",
    points=3,
    out_of=2,
    stop=True,
    cell="level-1-component",
    hint=[
        "One component runs all control loops. It can be healthy and still not run one of them.",
        "Read the options in its manifest, in /etc/kubernetes/manifests on kube-1.",
    ],
)
def controller_manager(world: World) -> Iterator[Verdict]:
    job = world.object("jobs.batch", "inventory")
    owners = [dig(pod, "metadata", "ownerReferences", 0, "uid") for pod in world.objects("pods")]
    yield expect(
        job["metadata"]["uid"] in owners,
        expected="inventory has a Pod",
        found="it has none",
        look="%kubectl get jobs,pods",
    )
    yield eventually(lambda: expect_static_pod(world, "kube-controller-manager"), 15)


@check(
    title="Level 2: the Pod is scheduled, and the Job completes",
    points=3,
    out_of=2,
    cell="level-2-component",
    hint=[
        "kubectl -n kube-system logs shows the output of a static Pod, also after it has failed.",
        "The log names a file. Compare that name with the files in /etc/kubernetes.",
    ],
)
def scheduler(world: World) -> Iterator[Verdict]:
    yield expect(
        dig(world.object("jobs.batch", "inventory"), "status", "succeeded"),
        expected="inventory has completed",
        found="none of its Pods has succeeded",
        look="%kubectl get pods -o wide",
    )
    yield expect_static_pod(world, "kube-scheduler")


@check(
    title="Level 3: the original ledger is back",
    points=4,
    out_of=2,
    stop=True,
    cell="level-3-restore",
    hint=[
        "A restore takes every object back. Which ConfigMap is younger than the snapshot?",
        "`kubectl get -o yaml` prints an object in a form that `kubectl create -f` reads.",
        "Unpack the snapshot while etcd still runs: the program is in its Pod.",
    ],
)
def ledger(world: World) -> Iterator[Verdict]:
    metadata = world.object("configmaps", "ledger")["metadata"]
    audit = world.object("configmaps", "audit")
    # The original ledger was written before audit, which was never changed.
    is_older = int(metadata["resourceVersion"]) < int(audit["metadata"]["resourceVersion"])
    is_unedited = not any(
        entry["manager"] != "kubectl-create" for entry in audit["metadata"].get("managedFields", ())
    )
    yield expect(
        metadata["uid"] == audit.get("data", {}).get("ledger") and is_older and is_unedited,
        expected="ledger is the object from the snapshot, and audit is unchanged",
        found="one of them was created or changed later",
        look="%kubectl get configmap ledger audit -o yaml",
    )
    orders = dig(world.object("configmaps", "orders"), "data")
    yield expect(
        orders == {"count": str(40 + world.seed % 900)},
        expected="orders has the data that it had before the restore",
        found=orders,
        look="%kubectl get configmap orders -o yaml",
    )
