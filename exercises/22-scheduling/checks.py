"""The checks of exercise 22."""

from collections.abc import Iterator, Sequence
from fractions import Fraction
from typing import Any

from labkit.checks import (
    Missing,
    Verdict,
    World,
    check,
    dig,
    expect,
    expect_all,
    expect_equal,
    expect_pods_of,
    parse_quantity,
)
from labkit import incidents as incident


def total(spec: Any, kind: str, resource: str) -> Fraction:
    """Return the sum of the `requests` or the `limits` of a Pod's containers."""
    amounts = [dig(entry, "resources", kind, resource, default="0") for entry in spec["containers"]]
    return sum(map(parse_quantity, amounts), Fraction())


@check(
    title="Level 1: api fits into its quota",
    level=1,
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
    has_three = expect_pods_of(world.object("deployments.apps", "api", "team"), 3, "shop:1")
    yield has_three and expect_equal(classes, {"Guaranteed"}, look="%kubectl -n team describe pods")
    for resource in ("cpu", "memory"):
        allowed = parse_quantity(budget[f"requests.{resource}"])
        yield expect_all(
            [float(4 * total(pod["spec"], "requests", resource) / allowed) for pod in pods],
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


def new_node(world: World) -> Any:
    """Return a node as it would join the cluster: with only the labels that its kubelet sets."""
    labels = world.object("nodes", "kube-2", "")["metadata"]["labels"]
    own = {key: labels[key] for key in ("kubernetes.io/os", "kubernetes.io/arch") if key in labels}
    return {"metadata": {"name": "any new node", "labels": own | {"kubernetes.io/hostname": "new"}}}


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
    level=2,
    points=3,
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
    payroll = world.object("deployments.apps", "payroll")
    spec = payroll["spec"]["template"]["spec"]
    problem = intolerance(spec.get("tolerations", ()), taints)
    yield expect(
        not problem,
        expected="kube-2 has a taint that keeps other Pods away, and payroll tolerates it",
        found=problem,
        look="%kubectl describe node kube-2",
    )
    nodes = [*world.objects("nodes", ""), new_node(world)]
    allowed = [node["metadata"]["name"] for node in nodes if selects(spec, node)]
    used = [pod["spec"]["nodeName"] for pod in world.ready_pods("payroll")]
    is_scheduled = expect(
        not spec.get("nodeName"), expected="the scheduler places the Pods", found="nodeName does"
    )
    yield (
        is_scheduled
        and expect_pods_of(payroll, 2, "shop:1")
        and expect(
            allowed == ["kube-2"] and len(used) >= 2 and set(used) == {"kube-2"},
            expected="payroll selects only kube-2, and both Pods run there",
            found=f"it selects {allowed}, and runs on {used}",
            look="%kubectl get pods -l app=payroll -o wide",
        )
    )


def cpu_targets(autoscaler: Any, spec: Any) -> Iterator[Fraction]:
    """Yield the cores that a Pod must use before an autoscaler adds another."""
    for metric in autoscaler["spec"].get("metrics", ()):
        source = metric.get("resource") or metric.get("containerResource") or {}
        if source.get("name") == "cpu":
            percent = source["target"].get("averageUtilization", 0)
            share = total(spec, "requests", "cpu") * percent / 100
            yield share or parse_quantity(source["target"].get("averageValue", "0"))


def follows_load(app: Any) -> Verdict:
    """Test that a busy Pod exceeds its autoscaler's target. Its server uses at most one core."""
    namespace, name = app["app"], app["web"]
    spec = app.world.object("deployments.apps", name, namespace)["spec"]["template"]["spec"]
    available = min(total(spec, "limits", "cpu") or 1, 1)
    targets: list[Fraction] = []
    for autoscaler in app.world.objects("horizontalpodautoscalers.autoscaling", namespace):
        policy = dig(autoscaler, "spec", "behavior", "scaleUp", "selectPolicy")
        if autoscaler["spec"]["scaleTargetRef"]["name"] == name and policy != "Disabled":
            targets += cpu_targets(autoscaler, spec)
    return expect(
        any(target < available for target in targets),
        expected=f"{name} gets more Pods when they are busy",
        found="no use of the CPU that a Pod can reach would add one",
        look=f"%kubectl -n {namespace} get hpa",
    )


@check(
    title="Level 3: the shop has its Pods",
    level=3,
    points=3,
    cell="incident-repair",
    hint=incident.hints("scheduling"),
    wait_s=45,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "scheduling", also=follows_load)


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-evidence",
    hint=incident.hints("scheduling", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "scheduling")
