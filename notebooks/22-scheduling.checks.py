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


def patient_class(world: Attempt) -> Any:
    return world.object("priorityclasses.scheduling.k8s.io", "patient", "")


# -- Part 22.1 ------------------------------------------------------------------------------------


# You double the memory of the running Pod `limits`. What happens to its container?
step = chapter.step(
    "resize memory",
    waits=[
        Wait("the Pod to run", "kubectl get pod limits", until="Running"),
        Wait(
            "the kubelet to resize the Pod",
            "kubectl get pod limits -o custom-columns=ACTUAL:.status..limits.memory",
            until="64Mi",
        ).before_line("%kubectl get pod limits"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return {"0": "it keeps running", "1": "it is restarted"}.get(
        world.search(r"64Mi +64Mi +(\d+)")[1]
    )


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


# None of the quota is used. You create a Pod without any requests. What happens?
step = chapter.step("pod without requests")


@step.outcome
def _(world: Attempt) -> str | None:
    return "it is rejected" if "failed quota" in world.output else None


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


# %kubectl events --for pod/training
chapter.step(
    "pending training",
    waits=[Wait("the scheduler", "kubectl events --for pod/training", until="FailedScheduling")],
)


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


step = chapter.step(
    "Task 22.2",
    hint="`%kubectl taint --help` has an example. The syntax is the same as for removing a label.",
    mistakes={
        "untaint|delete": (
            "The subcommand taint also removes taints: add a minus sign after the key."
        ),
        "uncordon": "uncordon only undoes cordon.",
        "label": "That changes a label. A taint is a separate field of the node.",
    },
    undo=["kubectl taint node kube-3 dedicated=gpu:NoSchedule --overwrite"],
    right=["%kubectl taint nodes kube-3 dedicated=gpu:NoSchedule-"],
    failing=["%kubectl untaint node kube-3 dedicated"],
)


@step.check(
    title="kube-3 no longer has the taint",
    wrong=["%kubectl uncordon kube-3", "%kubectl label node kube-3 dedicated-"],
)
def removes_taint(world: Attempt) -> Verdict:
    taints = dig(world.object("nodes", "kube-3", ""), "spec", "taints", default=[])
    return expect_equal(
        [taint for taint in taints if taint["key"] == "dedicated"],
        [],
        hint="`%kubectl taint --help` has an example. The syntax is the same as for removing "
        "a label.",
    )


# -- Part 22.3 ------------------------------------------------------------------------------------


CHECKOUT = """
%%kubectl apply -f -
apiVersion: apps/v1
kind: Deployment
metadata: {name: checkout}
spec:
  replicas: 0
  selector:
    matchLabels: {app: checkout}
  template:
    metadata:
      labels: {app: checkout}
    spec:
      nodeSelector: {kubernetes.io/hostname: kube-2}
      priorityClassName: urgent
      containers:
        - name: main
          image: shop:1
          ports: [{name: http, containerPort: 8080}]
"""

step = chapter.step(
    "Task 22.3a",
    hint="`priorityClassName` belongs to the Pod's spec, beside `containers`.",
    right=[CHECKOUT],
)


@step.check(
    title="the Deployment checkout has zero replicas of shop:1, labeled app: checkout",
    wrong=[CHECKOUT.replace("app: checkout", "app: shop")],
)
def has_no_replicas(world: Attempt) -> Iterator[Verdict]:
    spec = world.object("deployments.apps", "checkout")["spec"]
    yield expect_equal(spec["replicas"], 0, hint="Set `replicas`, which is 1 by default.")
    yield expect_equal(dig(spec, "template", "metadata", "labels", "app"), "checkout")
    yield expect_equal(dig(spec, "template", "spec", "containers", 0, "image"), "shop:1")


@step.check(
    title="its Pods have the class urgent, and select kube-2",
    wrong=[CHECKOUT.replace("urgent", '"1000"'), CHECKOUT.replace("kubernetes.io/", "")],
)
def is_urgent(world: Attempt) -> Iterator[Verdict]:
    pod = world.object("deployments.apps", "checkout")["spec"]["template"]["spec"]
    yield expect_equal(
        pod.get("priorityClassName"), "urgent", hint="`priorityClassName` names the class."
    )
    yield expect_in(
        "kubernetes.io/hostname: kube-2",
        [f"{key}: {value}" for key, value in pod.get("nodeSelector", {}).items()],
        look="%kubectl get node kube-2 --show-labels",
    )


# The report is already running. What happens when the checkout starts?
step = chapter.step(
    "preemption",
    waits=[
        Wait(
            "the new template",
            "kubectl rollout status deployment/checkout --timeout=5s",
            until="successfully",
        ).before_line("kubectl scale"),
        Wait("the scheduler", "kubectl get pods -l app=checkout", until="Running").before_line(
            "get pods"
        ),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if re.search(r"Preempted +pod/report", world.output):
        return "the report's Pod is deleted"
    return None


step = chapter.step(
    "Task 22.3",
    hint="`%kubectl create priorityclass --help` lists the flags.",
    mistakes={
        "never": "The value is case-sensitive: `Never`.",
        "--preemptionPolicy": (
            "That is the field in a manifest. Flags are lowercase, with hyphens."
        ),
    },
    right=[
        """
        %%kubectl apply -f -
        apiVersion: scheduling.k8s.io/v1
        kind: PriorityClass
        metadata: {name: patient}
        value: 500
        preemptionPolicy: Never
        """
    ],
    failing=[
        "%kubectl create priorityclass patient --value 500 --preemption-policy never",
        "%kubectl create priorityclass patient --value 500 --preemptionPolicy Never",
    ],
)


@step.check(
    title="the PriorityClass patient has the value 500",
    wrong=["%kubectl create priorityclass patient --preemption-policy Never"],
)
def has_value(world: Attempt) -> Verdict:
    return expect_equal(
        patient_class(world).get("value", 0),
        500,
        hint="`%kubectl create priorityclass --help` lists the flags.",
    )


@step.check(
    title="its Pods never preempt others",
    wrong=["%kubectl create priorityclass patient --value 500"],
)
def never_preempts(world: Attempt) -> Verdict:
    return expect_equal(
        patient_class(world).get("preemptionPolicy"),
        "Never",
        hint="By default, a class preempts Pods of lower priority. Set its preemption policy.",
    )


@step.check(
    title="Pods without a class keep the priority 0",
    wrong=["%kubectl create pc patient --value 500 --preemption-policy Never --global-default"],
)
def is_not_default(world: Attempt) -> Verdict:
    return expect(
        not patient_class(world).get("globalDefault"),
        expected="a class that Pods must name",
        found="the global default",
        hint="The global default applies to every new Pod that names no class.",
    )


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
