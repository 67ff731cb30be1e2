"""The requirements, waits and outcomes of chapter 22, and the answers that test them."""

import re
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    expect,
    expect_equal,
    expect_in,
    expect_object,
)

chapter = Chapter()
chapter.retire("ce9bbfb1")
chapter.retire("8af73733 a5a34404")
chapter.retire("2524af75 59dafe52 66de829e 6e5c486d 759ffc2b 8a547653 9e1a8e59 e53f419f ff141bbe")
chapter.retire("1760dfef 7eafe4c6 94bd7546 ecbd7916")
chapter.retire("2de49ae5")


def live_pods(world: Attempt, app: str) -> list[Any]:
    """Return an application's Pods, without those that are being deleted."""
    pods = [pod for pod in world.objects("pods") if "deletionTimestamp" not in pod["metadata"]]
    return [pod for pod in pods if dig(pod, "metadata", "labels", "app") == app]


def template_of(world: Attempt, deployment: str) -> Any:
    return world.object("deployments.apps", deployment)["spec"]["template"]["spec"]


def patch_template(deployment: str, fields: str) -> str:
    patch = f"spec: {{template: {{spec: {{{fields}}}}}}}"
    return f'kubectl patch deployment {deployment} --type merge -p "{patch}"'


def expect_four_running(world: Attempt, app: str, *, hint: str) -> Verdict:
    phases = [dig(pod, "status", "phase") for pod in live_pods(world, app)]
    return expect(
        phases == ["Running"] * 4,
        expected="4 running",
        found=f"{phases.count('Running')} running, {phases.count('Pending')} pending",
        look="%kubectl events --types Warning",
        hint=hint,
    )


# -- Part 22.1 ------------------------------------------------------------------------------------


# %kubectl -n interns get resourcequota
chapter.step(
    "quota",
    waits=[
        Wait("the namespace", "kubectl -n interns get serviceaccounts", until="^default"),
        Wait(
            "the quota",
            "kubectl -n interns get quota budget -o jsonpath={.status.used.pods}",
            until=r"^\d",
        ),
    ],
)


# %kubectl -n interns create deployment demo --image shop:1 --replicas 3
chapter.step(
    "exceed quota",
    waits=[
        Wait(
            "the ReplicaSet controller", "kubectl -n interns events", until="exceeded quota"
        ).before_line("get resourcequota")
    ],
)


step = chapter.step(
    "Task 22.1",
    hint="`%kubectl create quota --help` has an example.",
    mistakes={
        "(service|secret)=": "Write the resource names in the plural.",
        "limitrange": (
            "A LimitRange applies to single containers. Totals belong in a ResourceQuota."
        ),
    },
    right=[
        """
        %%kubectl apply -f -
        apiVersion: v1
        kind: ResourceQuota
        metadata: {name: objects, namespace: interns}
        spec:
          hard: {count/services: 2, count/secrets: 5}
        """
    ],
    failing=[
        "%kubectl -n interns create quota objects --hard service=2,secret=5",
        "%kubectl -n interns create limitrange objects",
    ],
)


@step.check(
    title="interns has the ResourceQuota objects",
    wrong=["%kubectl create quota objects --hard services=2,secrets=5"],
)
def quota_exists(world: Attempt) -> Verdict:
    return expect_object(world, "resourcequotas", "objects", "interns")


@step.check(
    title="it allows 2 Services and 5 Secrets",
    wrong=["%kubectl -n interns create quota objects --hard services=5,secrets=2"],
)
def limits_objects(world: Attempt) -> Verdict:
    hard = dig(world.object("resourcequotas", "objects", "interns"), "spec", "hard", default={})
    limits = {f"{key.removeprefix('count/')}={value}" for key, value in hard.items()}
    return expect_in("services=2", limits) and expect_in("secrets=5", limits)


# -- Part 22.2 ------------------------------------------------------------------------------------


# The shop has four replicas. How many of them run on `kube-3`?
step = chapter.step("spread replicas")


@step.outcome
def _(world: Attempt) -> str | None:
    running = re.findall(r"Running .*(kube-\d)", world.output)
    if len(running) == 4:
        return {1: "one", 2: "two", 4: "four"}.get(running.count("kube-3"))
    return None


# You taint `kube-3` with the effect `NoSchedule`. What happens to the shop's Pods on it?
step = chapter.step("taint")


@step.outcome
def _(world: Attempt) -> str | None:
    if len(re.findall(r"Running .*kube-3", world.output)) == 2:
        return "they keep running"
    return None


chapter.step(
    "waiting training",
    waits=[Wait("the scheduler", "kubectl events --for pod/training", until="FailedScheduling")],
)


# `training` requires a node with a GPU, and stays `Pending`. What is your guess?
step = chapter.step(
    "ask the scheduler",
    hint="The scheduler records its reasons in an event of the Pod (chapter 19).",
    right=["describe pod training", "events --types Warning"],
)


@step.check(title="you see why each node was refused", wrong=["get pod training -o wide"])
def shows_reasons(world: Attempt) -> Verdict:
    return expect(
        "nodes are available" in world.output,
        expected="the scheduler's message",
        found="output without it",
        hint="A Pod without a node has no log, but it has events.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the taint applies to it as well" if "untolerated taint" in world.output else None


# Gap: "value": {____}}]'
step = chapter.step(
    "toleration",
    hint='The patch is JSON, so write `"field": "value"`, with commas between the fields.',
    mistakes={
        "=": "The key and the value are separate fields.",
        '"key": *"gpu"': "`gpu` is the value of the taint, and the key of a label.",
    },
    right=['"key": "dedicated", "operator": "Exists", "effect": "NoSchedule"'],
    failing=['"key": "dedicated=gpu"'],
)


@step.check(
    title="the Pod tolerates the taint, and is scheduled to kube-3",
    wait_s=10,
    wrong=['"key": "gpu", "value": "large"'],
)
def tolerates_taint(world: Attempt) -> Verdict:
    spec = world.object("pods", "training")["spec"]
    keys = {toleration.get("key", "") for toleration in spec.get("tolerations", [])}
    return expect_equal(
        spec.get("nodeName", "no node"),
        "kube-3",
        look="%kubectl events --for pod/training",
        final=not keys & {"dedicated", ""},
        hint="`%kubectl describe node kube-3` shows the taint as `KEY=VALUE:EFFECT`. A "
        "toleration needs the same key and value, and the same effect or none.",
    )


# %kubectl get pod training -o wide
chapter.step(
    "training scheduled",
    waits=[Wait("the scheduler", "kubectl get pod training -o wide", until="kube-3")],
)


TAINT = "kubectl taint node kube-3 dedicated=gpu:NoSchedule --overwrite"
REMOVE_SPREAD = (
    "%kubectl patch deployment shop -p "
    "'spec: {template: {spec: {topologySpreadConstraints: null}}}'"
)
DELETE_FROM_GPU = "%kubectl delete pods -l app=shop --field-selector spec.nodeName=kube-3 --now"


def spread(options: str) -> str:
    counted = "topologyKey: zone, labelSelector: {matchLabels: {app: shop}}"
    return patch_template("shop", f"topologySpreadConstraints: [{{{counted}, {options}}}]")


step = chapter.step(
    "Task 22.2",
    hint="Only new Pods obey the taint. Where may the scheduler put a new Pod of the shop, if it "
    "follows every rule in shop.yaml?",
    right=["%" + spread("maxSkew: 1, whenUnsatisfiable: DoNotSchedule, nodeTaintsPolicy: Honor")],
)


@step.undo
def _(world: Attempt) -> None:
    world.run("kubectl uncordon kube-3")
    world.run("kubectl scale deployment shop --replicas 0")
    world.run(spread("maxSkew: 1, whenUnsatisfiable: DoNotSchedule"))
    world.run("kubectl rollout status deployment/shop --timeout=60s")
    world.run("kubectl taint node kube-3 dedicated-")
    world.run("kubectl scale deployment shop --replicas 4")
    world.run("kubectl rollout status deployment/shop --timeout=60s")
    world.run(TAINT)


@step.check(title="kube-3 still has its taint", wrong=["%kubectl taint node kube-3 dedicated-"])
def keeps_taint(world: Attempt) -> Verdict:
    taints = dig(world.object("nodes", "kube-3", ""), "spec", "taints", default=[])
    return expect_in("dedicated", [taint["key"] for taint in taints])


@step.check(title="the shop is still spread over the zones", wrong=[REMOVE_SPREAD])
def keeps_spread(world: Attempt) -> Verdict:
    pod = world.object("deployments.apps", "shop")["spec"]["template"]["spec"]
    return expect(
        pod.get("topologySpreadConstraints"),
        expected="a spread constraint",
        found="none",
        hint="Without one, all replicas may end up in one zone. Relax it instead.",
    )


@step.check(
    title="four Pods of the shop run, and none on kube-3",
    wait_s=30,
    hint=(
        "Two rules now contradict each other: the taint, and the balance between the zones.",
        "Let the spread constraint give way. A change to the template also replaces the Pods.",
    ),
    wrong=[DELETE_FROM_GPU],
)
def leaves_gpu_node(world: Attempt) -> Iterator[Verdict]:
    deployment = world.object("deployments.apps", "shop")
    yield expect_equal(deployment["spec"]["replicas"], 4, final=True)
    nodes = [pod["spec"].get("nodeName") for pod in live_pods(world, "shop")]
    yield expect_four_running(
        world, "shop", hint="What would the difference between the zones be with one more Pod?"
    )
    yield expect(
        "kube-3" not in nodes,
        expected="no Pod on kube-3",
        found=nodes.count("kube-3"),
        look="%kubectl get pods -l app=shop -o wide",
        hint="`NoSchedule` does not move a Pod that already runs.",
    )


# -- Part 22.3 ------------------------------------------------------------------------------------


# %kubectl set resources deployment checkout --requests cpu={cores}
chapter.step(
    "full node",
    waits=[
        # A server that is deleted before it handles SIGTERM uses up its grace period.
        Wait("the server to start", "kubectl logs -l app=checkout", until="listens"),
        Wait(
            "the new template",
            "kubectl rollout status deployment/checkout --timeout=5s",
            until="successfully",
        ).before_line("kubectl scale"),
        Wait(
            "the servers to start", "kubectl logs -l app=checkout", until="listens", count=4
        ).after_cell(),
    ],
)


# The report needs the room of one Pod. How many of the checkout's Pods are preempted?
step = chapter.step(
    "preemption",
    waits=[
        Wait(
            "the scheduler",
            "kubectl get pods -l app=checkout -o jsonpath={..spec.priority}",
            until="^100 100 100 100$",
        ).before_line("get events"),
        Wait(
            "the Pods to start", "kubectl get pods -l app=checkout", until="Running", count=3
        ).before_line("get events"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    preempted = set(re.findall(r"Preempted +pod/(checkout\S+)", world.output))
    return {1: "one", 4: "four"}.get(len(preempted))


def with_class(options: str) -> str:
    use_class = patch_template("checkout", "priorityClassName: vital")
    return f"%kubectl create priorityclass vital {options}\n%{use_class}"


def default_class(world: Attempt) -> Any:
    return world.object("priorityclasses.scheduling.k8s.io", "medium", "")


step = chapter.step(
    "Task 22.3",
    hint="Compare the priorities of the waiting Pod and the report. What must be true of them "
    "for one to preempt the other?",
    undo=[
        patch_template("checkout", "priorityClassName: null"),
        "kubectl set resources deployment checkout --requests cpu={cores}",
        "kubectl scale deployment report --replicas 1",
    ],
    right=[with_class("--value 101")],
)


@step.check(
    title="the default class and the report are still there",
    wrong=["%kubectl scale deployment report --replicas 0"],
)
def keeps_report(world: Attempt) -> Iterator[Verdict]:
    is_default = default_class(world).get("globalDefault")
    yield expect(is_default, expected="medium is the default", found="it is not")
    yield expect_equal(
        world.object("deployments.apps", "report")["spec"]["replicas"],
        1,
        hint="That makes room today, but the next Pod would take it again.",
    )


@step.check(
    title="the checkout requests as much as before",
    wrong=["%kubectl set resources deployment checkout --requests cpu=10m"],
)
def keeps_requests(world: Attempt) -> Verdict:
    # The report was given the same request.
    path = ("containers", 0, "resources", "requests", "cpu")
    return expect_equal(
        dig(template_of(world, "checkout"), *path, default="none"),
        dig(template_of(world, "report"), *path, default="none"),
        hint="A smaller request makes room only on paper.",
    )


@step.check(
    title="new Pods of the checkout outrank those without a class",
    hint=(
        "The checkout needs a PriorityClass of its own.",
        "`priorityClassName` belongs to the Pod's spec, beside `containers`.",
    ),
    wrong=["%kubectl create priorityclass vital --value 1000", with_class("--value 100")],
)
def outranks_default(world: Attempt) -> Iterator[Verdict]:
    name = template_of(world, "checkout").get("priorityClassName")
    yield expect(name, expected="a class in the template", found="none")
    value = world.object("priorityclasses.scheduling.k8s.io", name, "").get("value", 0)
    yield expect(
        value > default_class(world)["value"],
        expected="a higher priority than the default",
        found=value,
        hint="A Pod preempts only Pods whose priority is lower than its own.",
    )


@step.check(
    title="all four run with that priority",
    wait_s=90,
    wrong=[with_class("--value 1000 --preemption-policy Never")],
)
def runs_four(world: Attempt) -> Iterator[Verdict]:
    name = template_of(world, "checkout")["priorityClassName"]
    policy = world.object("priorityclasses.scheduling.k8s.io", name, "").get("preemptionPolicy")
    yield expect(
        policy != "Never",
        expected="a class that may preempt",
        found="one that never does",
        final=True,
        hint="The report would keep the room that the fourth Pod needs.",
    )
    yield expect_four_running(world, "checkout", hint="The rollout must replace every Pod.")
    classes = {pod["spec"].get("priorityClassName") for pod in live_pods(world, "checkout")}
    yield expect_equal(classes, {name}, look="%kubectl rollout status deployment/checkout")


# -- Part 22.4 ------------------------------------------------------------------------------------


# %kubectl top pods -l app=worker
chapter.step(
    "pod metrics",
    waits=[
        Wait(
            "the first measurement, about ten seconds",
            "kubectl top pods -l app=worker",
            until=r"^worker\S+ +[1-9]",
        )
    ],
)


# The target is 50%, with one to three replicas. How many replicas does the worker get?
step = chapter.step(
    "autoscale",
    waits=[
        Wait(
            "the autoscaler's decision, up to half a minute",
            "kubectl describe hpa worker",
            until="ScalingLimited.*True",
            timeout_s=90,
        ).before_line("describe hpa")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return {"1": "one", "2": "two", "3": "three"}.get(world.search(r"(\d) desired")[1])


step = chapter.step(
    "Task 22.4",
    hint='Use %kubectl patch hpa worker -p "spec: {…}". `%kubectl explain '
    "hpa.spec.behavior.scaleDown` names the field.",
    mistakes={
        "scaleUp": "`scaleUp` delays new Pods. The window that you want is under `scaleDown`.",
        "behaviour": "The field has the American spelling, behavior.",
        "60s": "The value is a number of seconds, without a unit.",
    },
    undo=['kubectl patch hpa worker --type merge -p "spec: {behavior: null}"'],
    right=[
        (
            '%kubectl patch hpa/worker --type merge -p \'{"spec": {"behavior": {"scaleDown": '
            '{"stabilizationWindowSeconds": 60}}}}\''
        )
    ],
    failing=[
        (
            '%kubectl patch hpa worker -p "spec: {behavior: {scaleDown: '
            '{stabilizationWindowSeconds: 60s}}}"'
        )
    ],
)


@step.check(
    title="the window for scaling down is 60 seconds",
    wrong=[
        (
            '%kubectl patch hpa worker -p "spec: {behavior: {scaleUp: '
            '{stabilizationWindowSeconds: 60}}}"'
        ),
        (
            '%kubectl patch hpa worker -p "spec: {behaviour: {scaleDown: '
            '{stabilizationWindowSeconds: 60}}}"'
        ),
    ],
)
def shortens_window(world: Attempt) -> Verdict:
    spec = world.object("horizontalpodautoscalers.autoscaling", "worker")["spec"]
    return expect_equal(
        dig(spec, "behavior", "scaleDown", "stabilizationWindowSeconds"),
        60,
        hint="`%kubectl explain hpa.spec.behavior.scaleDown` names the field.",
    )
