"""The checks of exercise 22."""

from collections.abc import Iterator, Sequence
from typing import Any

from labkit.checks import (
    Missing,
    Verdict,
    World,
    check,
    dig,
    eventually,
    expect,
    expect_all,
    expect_equal,
    parse_quantity,
)


def request_of(pod: Any, resource: str) -> Any:
    return dig(pod, "spec", "containers", 0, "resources", "requests", resource, default="0")


@check(
    title="Level 1: api fits into its quota",
    points=3,
    out_of=3,
    cell="level-1-resources",
    hint=[
        "`%kubectl -n team describe replicasets` says what the quota demands.",
        "The class depends on how requests and limits compare. How many Pods share the quota?",
    ],
)
def quota(world: World) -> Iterator[Verdict]:
    budget = {"requests.cpu": "600m", "requests.memory": f"{200 + 20 * (world.seed % 10)}Mi"}
    if world.object("resourcequotas", "budget", "team")["spec"] != {"hard": budget}:
        raise Missing("the given quota", found="it was changed")
    pods = world.ready_pods("api", "team")
    if len(pods) < 3:
        look = "%kubectl -n team describe replicasets"
        raise Missing("three ready Pods of api", found=str(len(pods)), look=look)
    classes = {pod["status"].get("qosClass") for pod in pods}
    yield expect_equal(classes, {"Guaranteed"}, look="%kubectl -n team describe pods")
    for resource in ("cpu", "memory"):
        total = parse_quantity(budget[f"requests.{resource}"])
        yield expect_all(
            [float(4 * parse_quantity(request_of(pod, resource)) / total) for pod in pods],
            lambda share: 0.9 <= share <= 1,
            expected=f"four Pods request 90% to 100% of the quota for {resource}",
            describe=lambda share: f"{share:.0%}",
            look="%kubectl -n team describe resourcequota",
        )


def satisfies(labels: dict[str, str], expression: Any) -> bool:
    value, values = labels.get(expression["key"]), expression.get("values", ())
    if expression["operator"] in ("Gt", "Lt"):
        sign = 1 if expression["operator"] == "Gt" else -1
        return value is not None and value.isdecimal() and sign * (int(value) - int(values[0])) > 0
    return {
        "In": value in values,
        "NotIn": value not in values,
        "Exists": value is not None,
        "DoesNotExist": value is None,
    }.get(expression["operator"], False)


def selects(spec: Any, node: Any) -> bool:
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


def tolerates(toleration: Any, taint: Any) -> bool:
    return bool(
        toleration.get("key", taint["key"]) == taint["key"]
        and toleration.get("effect", taint["effect"]) == taint["effect"]
        and (
            toleration.get("operator") == "Exists" or toleration.get("value") == taint.get("value")
        )
    )


def intolerance(tolerations: Sequence[Any], taints: Sequence[Any]) -> str:
    """Return why a Pod cannot stay on a node with these taints, or "" if it can."""
    for taint in taints:
        # The first toleration that matches decides when a Pod is evicted.
        toleration = next((entry for entry in tolerations if tolerates(entry, taint)), None)
        if toleration is None:
            return "payroll does not tolerate it"
        if taint["effect"] == "NoExecute" and "tolerationSeconds" in toleration:
            return f"payroll tolerates it for only {toleration['tolerationSeconds']} seconds"
    return "" if taints else "it has no such taint"


@check(
    title="Level 2: kube-2 is dedicated to payroll",
    points=4,
    out_of=2,
    cell="level-2-payroll",
    hint=[
        "A taint keeps other Pods away, and a toleration lets yours in. What sends them there?",
        "Both fields go beside `containers`. `%kubectl get nodes --show-labels` lists the labels.",
    ],
)
def placement(world: World) -> Iterator[Verdict]:
    taints = [
        taint
        for taint in world.object("nodes", "kube-2", "")["spec"].get("taints", ())
        if taint["key"] == "dedicated" and taint["effect"] != "PreferNoSchedule"
    ]
    spec = world.object("deployments.apps", "payroll")["spec"]["template"]["spec"]
    problem = intolerance(spec.get("tolerations", ()), taints)
    yield expect(
        not problem,
        expected="kube-2 has a taint that keeps other Pods away, and payroll tolerates it",
        found=problem,
        look="%kubectl describe node kube-2",
    )
    allowed = [
        node["metadata"]["name"] for node in world.objects("nodes", "") if selects(spec, node)
    ]
    used = [pod["spec"]["nodeName"] for pod in world.ready_pods("payroll")]
    yield expect(
        allowed == ["kube-2"] and len(used) >= 2 and set(used) == {"kube-2"},
        expected="payroll selects only kube-2, and both Pods run there",
        found=f"it selects {allowed}, and runs on {used}",
        look="%kubectl get pods -l app=payroll -o wide",
    )


@check(
    title="Level 3: an autoscaler controls search",
    points=3,
    out_of=3,
    cell="level-3-autoscaler",
    hint=[
        "Utilization is the usage as a percentage of the request.",
        "`kubectl autoscale` has no flag for the behavior. Patch the object, or write a manifest.",
    ],
)
def autoscaling(world: World) -> Iterator[Verdict]:
    specs = [
        scaler["spec"]
        for scaler in world.objects("horizontalpodautoscalers.autoscaling")
        if scaler["spec"]["scaleTargetRef"]["kind"] == "Deployment"
        and scaler["spec"]["scaleTargetRef"]["name"] == "search"
    ]
    if len(specs) != 1:
        raise Missing("one autoscaler for search", found=str(len(specs)), look="%kubectl get hpa")
    spec = specs[0]
    request = request_of(world.object("deployments.apps", "search")["spec"]["template"], "cpu")
    if parse_quantity(request) != parse_quantity("50m"):
        raise Missing("50m of CPU reserved for each Pod", found=request)

    def has_scaled() -> Verdict:
        count = len(world.ready_pods("search"))
        return expect(count >= 2, expected="at least two ready Pods", found=count)

    bounds = f"{spec['minReplicas']} to {spec['maxReplicas']} replicas"
    yield expect_equal(bounds, "2 to 4 replicas") and eventually(has_scaled, 30)
    metric = dig(spec, "metrics", 0, "resource", default={})
    target = metric.get("target", {})
    is_30m = target.get("averageUtilization") == 60 or target.get("averageValue") == "30m"
    yield expect(
        metric.get("name") == "cpu" and is_30m,
        expected="a target that equals 30m of CPU for each Pod",
        found=metric or "no target for a resource",
        look="%kubectl describe hpa",
    )
    rules = dig(spec, "behavior", "scaleUp", default={})
    are_slow = [
        (policy["type"], policy["value"]) == ("Pods", 1) and policy["periodSeconds"] >= 60
        for policy in rules.get("policies", ())
    ]
    selection = rules.get("selectPolicy")
    yield expect(
        (selection == "Max" and all(are_slow)) or (selection == "Min" and any(are_slow)),
        expected="it adds one Pod per minute at most",
        found=rules or "the default behavior",
        look="%kubectl describe hpa",
    )
