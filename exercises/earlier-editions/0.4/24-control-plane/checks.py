"""The checks of exercise 24."""

from labkit.checks import check, expect


def is_ready(pod):
    conditions = pod["status"].get("conditions", ())
    return any(entry["type"] == "Ready" and entry["status"] == "True" for entry in conditions)


def component_runs(world, name):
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


def shop_pods(world):
    return [
        pod
        for pod in world.objects("pods")
        if pod["metadata"].get("labels", {}).get("app") == "shop"
        and pod["metadata"].get("ownerReferences")
    ]


@check(
    title="Level 1: the Deployment gets its Pods",
    points=3,
    out_of=2,
    cell="level-1",
    hint=[
        "A complete control plane has four Pods in kube-system. Compare them with manifests/.",
        'Look for the manifest with %docker -H "{engine}" exec shell ls . manifests',
    ],
)
def controller_manager(world):
    pods = shop_pods(world)
    yield expect(
        len(pods) >= 2,
        expected="shop has two Pods",
        found=f"it has {len(pods)}",
        look="%kubectl get replicasets,pods",
    )
    yield component_runs(world, "kube-controller-manager")


@check(
    title="Level 2: the Pods are scheduled and run",
    points=3,
    out_of=2,
    cell="level-2",
    hint=[
        "kubectl -n kube-system logs shows the output of a static Pod, also after it has failed.",
        (
            "The log names a file that does not exist. Compare the name with the files on the "
            "node, and correct the manifest with sed -i in the container shell."
        ),
    ],
)
def scheduler(world):
    ready = sum(map(is_ready, shop_pods(world)))
    yield expect(
        ready >= 2,
        expected="both Pods of shop are ready",
        found=f"{ready} ready",
        look="%kubectl get pods -o wide",
    )
    yield component_runs(world, "kube-scheduler")


@check(
    title="Level 3: the original ledger is back",
    points=4,
    out_of=1,
    cell="level-3",
    hint=[
        "Unpack the snapshot while etcd still runs: the program is in its Pod.",
        (
            "Run {etcdutl} snapshot restore with --data-dir, move manifests/ away, wait until the "
            "containers are gone, replace etcd/member, and move manifests/ back."
        ),
    ],
)
def ledger(world):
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
