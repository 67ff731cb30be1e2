"""The checks of exercise 22."""

from labkit.checks import check, expect, parse_quantity

BUDGET = {"requests.cpu": "400m", "requests.memory": "128Mi"}


def requests(pod, resource):
    """Return the request of each container of a Pod, with 0 for none."""
    return [
        parse_quantity(container.get("resources", {}).get("requests", {}).get(resource, "0"))
        for container in pod["spec"]["containers"]
    ]


@check(
    title="Level 1: api fits into its quota",
    points=3,
    out_of=3,
    cell="level-1",
    hint=[
        (
            "kubectl -n team describe replicasets says what the quota demands. Divide the quota by "
            "four. In a Guaranteed Pod, the requests for CPU and memory equal the limits."
        ),
        "Example: %kubectl set resources deployment shop --limits cpu=250m,memory=64Mi",
    ],
)
def quota(world):
    is_unchanged = world.object("resourcequotas", "budget", "team")["spec"] == {"hard": BUDGET}
    pods = world.ready_pods("api", "team")
    is_running = is_unchanged and len(pods) >= 3
    actual = f"{len(pods)} ready Pods" if is_unchanged else "the quota was changed"
    yield expect(
        is_running,
        expected="api has three ready Pods, within the given quota",
        found=actual,
        look="%kubectl -n team describe replicasets",
    )
    classes = {pod["status"].get("qosClass") for pod in pods}
    yield expect(
        is_running and classes == {"Guaranteed"},
        expected="their QoS class is Guaranteed",
        found=sorted(classes) if is_running else actual,
        look="%kubectl -n team describe pods",
    )
    has_room = all(
        0 < 4 * sum(requests(pod, name)) <= parse_quantity(BUDGET[f"requests.{name}"])
        for pod in pods
        for name in ("cpu", "memory")
    )
    yield expect(
        is_running and has_room,
        expected="the quota has room for a fourth Pod",
        found="it has not" if is_running else actual,
        look="%kubectl -n team describe resourcequota",
    )


def satisfies(labels, expression):
    value, values = labels.get(expression["key"]), expression.get("values", ())
    if expression["operator"] in ("Gt", "Lt"):
        sign = 1 if expression["operator"] == "Gt" else -1
        return (value or "").isdecimal() and sign * (int(value) - int(values[0])) > 0
    return {
        "In": value in values,
        "NotIn": value not in values,
        "Exists": value is not None,
        "DoesNotExist": value is None,
    }.get(expression["operator"], False)


def selects(spec, node):
    """Return whether a Pod's node selector and required node affinity allow a node."""
    labels = node["metadata"].get("labels", {})
    affinity = spec.get("affinity", {}).get("nodeAffinity", {})
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution", {})
    fields = {"metadata.name": node["metadata"]["name"]}
    return spec.get("nodeSelector", {}).items() <= labels.items() and any(
        all(satisfies(labels, expression) for expression in term.get("matchExpressions", ()))
        and all(satisfies(fields, expression) for expression in term.get("matchFields", ()))
        for term in required.get("nodeSelectorTerms", [{}])
    )


def tolerates(toleration, taint):
    return (
        toleration.get("key", taint["key"]) == taint["key"]
        and toleration.get("effect", taint["effect"]) == taint["effect"]
        and (
            toleration.get("operator") == "Exists" or toleration.get("value") == taint.get("value")
        )
    )


def intolerance(tolerations, taints):
    """Return why a Pod cannot stay on a node with these taints, or "" if it can."""
    for taint in taints:
        # The first toleration that matches decides when a Pod is evicted.
        toleration = next((entry for entry in tolerations if tolerates(entry, taint)), None)
        if toleration is None:
            return "batch does not tolerate it"
        if taint["effect"] == "NoExecute" and "tolerationSeconds" in toleration:
            return f"batch tolerates it for only {toleration['tolerationSeconds']} seconds"
    return "" if taints else "it has no such taint"


@check(
    title="Level 2: kube-2 is dedicated to batch",
    points=4,
    out_of=2,
    cell="level-2",
    hint=[
        (
            "A taint keeps other Pods away. batch needs a toleration for it, and also a node "
            "selector or node affinity. kubectl get nodes --show-labels lists the labels."
        ),
        (
            "Example: %kubectl taint node kube-3 team=red:NoSchedule. In the Pod's spec: "
            "tolerations: [{key: team, value: red, effect: NoSchedule}] and nodeSelector: "
            "{kubernetes.io/hostname: kube-3}"
        ),
    ],
)
def placement(world):
    taints = [
        taint
        for taint in world.object("nodes", "kube-2", "")["spec"].get("taints", ())
        if taint["key"] == "dedicated" and taint["effect"] != "PreferNoSchedule"
    ]
    spec = world.object("deployments.apps", "batch")["spec"]["template"]["spec"]
    problem = intolerance(spec.get("tolerations", ()), taints)
    yield expect(
        not problem,
        expected="kube-2 has a taint that keeps other Pods away, and batch tolerates it",
        found=problem,
        look="%kubectl describe node kube-2",
    )
    allowed = [
        node["metadata"]["name"] for node in world.objects("nodes", "") if selects(spec, node)
    ]
    used = [pod["spec"]["nodeName"] for pod in world.ready_pods("batch")]
    yield expect(
        allowed == ["kube-2"] and len(used) >= 2 and set(used) == {"kube-2"},
        expected="batch selects only kube-2, and both Pods run there",
        found=f"it selects {allowed}, and runs on {used}",
        look="%kubectl get pods -l app=batch -o wide",
    )


@check(
    title="Level 3: an autoscaler controls cruncher",
    points=3,
    out_of=2,
    cell="level-3",
    hint=[
        "Utilization is a percentage of the request, so the container needs a CPU request.",
        (
            "Example: %kubectl set resources deployment shop --requests cpu=100m, and %kubectl "
            "autoscale deployment shop --cpu 80% --min 1 --max 5"
        ),
    ],
)
def autoscaling(world):
    specs = [
        scaler["spec"]
        for scaler in world.objects("horizontalpodautoscalers.autoscaling")
        if scaler["spec"]["scaleTargetRef"]["kind"] == "Deployment"
        and scaler["spec"]["scaleTargetRef"]["name"] == "cruncher"
    ]
    settings = [
        (spec.get("minReplicas"), spec["maxReplicas"], resource["target"].get("averageUtilization"))
        for spec in specs
        for metric in spec.get("metrics", ())
        if (resource := metric.get("resource", {})).get("name") == "cpu"
    ]
    yield expect(
        settings == [(2, 4, 60)],
        expected="one autoscaler with a minimum of 2, a maximum of 4 and a CPU target of 60%",
        found=settings or "none for the CPU of cruncher",
        look="%kubectl get hpa",
    )
    pods = [pod for pod in world.ready_pods("cruncher") if all(requests(pod, "cpu"))]
    yield expect(
        specs and len(pods) >= 2,
        expected="it runs at least two Pods, whose utilization it can compute",
        found=f"{len(pods)} ready Pods have a CPU request" if specs else "no autoscaler",
        look="%kubectl describe hpa",
    )
