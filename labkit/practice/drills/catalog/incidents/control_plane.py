"""The incident of exercise 24: the upstream control plane no longer starts new Pods."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from random import Random
from typing import Any

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.kubeapi.pods import is_ready
from labkit.base.types import Json
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.practice.drills.catalog.incidents.kube_app import once_met
from labkit.practice.drills.catalog.incidents.kube_damage import (
    deleted_deployment,
    first_loss,
    has_object,
    restore_cluster,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_COMPONENTS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_WORKLOAD = """\
apiVersion: apps/v1
kind: Deployment
metadata: {name: <web>}
spec:
  replicas: 2
  selector: {matchLabels: {app: <web>}}
  template:
    metadata: {labels: {app: <web>}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - {name: server, image: busybox, imagePullPolicy: IfNotPresent, command: [httpd, -f]}
"""
_RULE = """\
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: <app>-audit}
webhooks:
  - name: audit.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    timeoutSeconds: 1
    failurePolicy: Ignore
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: <app>}}
    rules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]
    clientConfig: {service: {namespace: <app>, name: <hook>}}
"""
_DEPLOY = "kubectl -n <app> create -f workload.yaml"
_SED = "labkit host --node kube-1 sed -i"
_SCHEDULER = "/etc/kubernetes/manifests/kube-scheduler.yaml"
_CONTROLLERS = "/etc/kubernetes/manifests/kube-controller-manager.yaml"
_WEBHOOKS = "validatingwebhookconfigurations.admissionregistration.k8s.io"
_ON_NODE = "labkit host --node kube-1 sh -c"
_SAVED = "/var/lib/docker/<app>-manifests"
# etcd's manifest is left alone, because a restore of its data may have changed it.
_SAVE_MANIFESTS = (
    f"{_ON_NODE} 'mkdir -p {_SAVED} && cp -n /etc/kubernetes/manifests/kube-* {_SAVED}'"
)
# If none were saved, the next start of the cluster writes new ones.
_RESTORE_MANIFESTS = (
    f"{_ON_NODE} 'cd /etc/kubernetes || exit; rm -f <kubeconfig_file>; mkdir -p manifests.old; "
    "mv --backup=numbered manifests/kube-* manifests.old; "
    f"mv {_SAVED}/* manifests; rmdir {_SAVED}'"
)
_OVERVIEW = "kubectl -n <app> get deployments,replicasets,pods\nkubectl -n kube-system get pods"


def _draw(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    return {
        "kubeconfig_file": f"scheduler-{random.randrange(1000, 10000)}.conf",
        "program": f"kube-controller-manager-b{random.randrange(1000, 10000)}",
        "lease_namespace": f"failover-{random.randrange(1000, 10000)}",
        "hook": f"auditor-{random.randrange(1000, 10000)}",
    }


def _judge_workload(app: App) -> Verdict:
    deployment = app.world.object("deployments.apps", app["web"], app["app"])
    available = dig(deployment, "status", "availableReplicas", default=0)
    return expect(available >= 2, expected="2 available Pods", found=available)


def _is_ready_mirror(pod: dict[str, Any]) -> bool:
    is_mirror = "kubernetes.io/config.mirror" in annotations_of(pod)
    return is_mirror and is_ready(pod)


def _judge_cluster(app: App) -> Iterator[Verdict]:
    pods = filter(_is_ready_mirror, app.world.objects("pods", "kube-system"))
    ready = {pod["metadata"].get("labels", {}).get("component") for pod in pods}
    yield expect(ready >= set(_COMPONENTS), expected="four ready static Pods", found="fewer")
    yield expect(_webhook(app).get("rules"), expected="the cluster's rules", found="one is gone")


def _webhook(app: App) -> Json:
    configuration = app.world.object(_WEBHOOKS, f"{app['app']}-audit", "")
    return dict(dig(configuration, "webhooks", 0, default={}))


def _applies_to_pods(app: App, webhook: Json) -> bool:
    """Return whether a webhook is called for each new Pod of the namespace."""
    request = {"apiGroups": "", "apiVersions": "v1", "resources": "pods", "operations": "CREATE"}
    labels = app.world.object("namespaces", app["app"], "")["metadata"].get("labels")
    is_narrowed = webhook.get("objectSelector") or webhook.get("matchConditions")
    if is_narrowed or not matches(webhook.get("namespaceSelector") or {}, labels):
        return False
    for rule in webhook.get("rules") or ():
        is_covered = all({value, "*"} & set(rule[field]) for field, value in request.items())
        if is_covered and rule.get("scope") != "Cluster":
            return True
    return False


def _commands(app: App) -> dict[str, str]:
    """Return the command line of each static Pod, by its component."""
    commands = {}
    for pod in filter(_is_ready_mirror, app.world.objects("pods", "kube-system")):
        container = pod["spec"]["containers"][0]
        words = [*container.get("command", ()), *container.get("args", ())]
        commands[pod["metadata"].get("labels", {}).get("component", "")] = " ".join(words)
    return commands


def _judge_origin(app: App) -> Iterator[Verdict]:
    spec = app.world.object("deployments.apps", app["web"], app["app"])["spec"]
    pods = [
        pod
        for pod in app.world.objects("pods", app["app"])
        if pod["metadata"].get("ownerReferences")
        and matches(spec["selector"], pod["metadata"].get("labels"))
        and pod["status"].get("phase") == "Running"
    ]
    yield expect(len(pods) >= 2, expected="2 running Pods of a controller", found=len(pods))
    yield expect(
        not spec["template"]["spec"].get("nodeName"),
        expected="the cluster chooses their node",
        found="it was chosen by hand",
    )
    commands = _commands(app)
    yield expect(
        all(name in commands.get(name, "") for name in _COMPONENTS),
        expected="every component runs its own program",
        found="one does not",
    )
    webhook = _webhook(app)
    service = dig(webhook, "clientConfig", "service")
    is_missing = service and not has_object(app, "services", service["name"], service["namespace"])
    is_refused = (
        is_missing and webhook["failurePolicy"] == "Fail" and _applies_to_pods(app, webhook)
    )
    yield expect(not is_refused, expected="a further Pod would start", found="it would be refused")


def _judge_protection(app: App) -> Verdict:
    is_disabled = re.search(
        r"--disable-admission-plugins[= ]\S*ValidatingAdmissionWebhook",
        _commands(app).get("kube-apiserver", ""),
    )
    return expect(
        _applies_to_pods(app, _webhook(app)) and not is_disabled,
        expected="the cluster's rules",
        found="one of them no longer applies to the Pods of <app>",
    )


def _lost_rule(app: App) -> str:
    if has_object(app, _WEBHOOKS, "<app>-audit", ""):
        return ""
    return "A rule of the cluster was deleted, and the lab has no copy of it."


def _restore(app: App) -> str:
    """Also delete the rule, which is not the drill's any more if the student created it again."""
    return f"{restore_cluster(app)}\nkubectl delete {_WEBHOOKS} <app>-audit --ignore-not-found"


_RUNS = Goal("The Deployment <web> has two available Pods", "", _judge_workload)
_WORKS_BY_ITSELF = Goal(
    "The control plane itself has started those Pods, and would start further ones",
    "",
    _judge_origin,
    added_after="0.8.0",
)
_KEEPS_PROTECTION = Goal(
    "Every rule applies to the same objects as before",
    "",
    _judge_protection,
    added_after="0.8.0",
)
_QUESTION = "An error names something that does not exist. What is its name, without a directory?"


def _manifest_fault(
    name: str, *, cause: str, hint: str, edit: str, look: str, value: str, repair: str
) -> Variant:
    """Declare a fault in a static Pod. The arguments `edit` and `repair` are those of sed."""
    return Variant(
        name,
        breaks=_RUNS,
        cause=cause,
        hint=hint,
        diagnose=f"{_OVERVIEW}\n{look}",
        shows=value,
        # The component that is being replaced must not see the Deployment.
        after=f"{_SED} {edit}\nlabkit until {value} -- {look}\n{_DEPLOY}",
        repair=f"{_SED} {repair}",
        undo=_RESTORE_MANIFESTS,
        report=_REPORT,
        evidence=Evidence(_QUESTION, value, look),
    )


_REPORT = "Our Deployment was accepted after last night's maintenance, but nothing of it runs."
_EVENTS = "kubectl -n <app> describe replicasets"
_VARIANTS = (
    _manifest_fault(
        "control-plane-kubeconfig",
        cause="The scheduler's manifest named a kubeconfig that does not exist, so the scheduler "
        "exited, and no Pod got a node.",
        hint="The Pods exist. Which component should act next, and what does its log say? Compare "
        "that with the files in /etc/kubernetes.",
        edit=f"/kubeconfig=/s/scheduler.conf/<kubeconfig_file>/ {_SCHEDULER}",
        look="kubectl -n kube-system logs --tail 2 kube-scheduler-kube-1",
        value="<kubeconfig_file>",
        repair=f"s/<kubeconfig_file>/scheduler.conf/ {_SCHEDULER}",
    ),
    _manifest_fault(
        "control-plane-program",
        cause="The controller manager's manifest named a program that does not exist, so nothing "
        "created a ReplicaSet.",
        hint="There is no ReplicaSet. Which component creates one? A container that never started "
        "has no log, but `describe` says why.",
        edit=f"'s/- kube-controller-manager$/- <program>/' {_CONTROLLERS}",
        look="kubectl -n kube-system describe pod kube-controller-manager-kube-1 | grep Message",
        value="<program>",
        repair=f"s/<program>/kube-controller-manager/ {_CONTROLLERS}",
    ),
    _manifest_fault(
        "control-plane-lease",
        cause="The controller manager was healthy, but idle: it waited to be elected leader, with "
        "a lock in a namespace that does not exist. A single instance needs no election.",
        hint="There is no ReplicaSet. A component can be healthy and do nothing: read its log, "
        "and compare its options with the scheduler's.",
        edit=r"'s/\(.*--leader-elect\)=false/\1=true\n\1-resource-namespace=<lease_namespace>/' "
        + _CONTROLLERS,
        look="kubectl -n kube-system logs --tail 3 kube-controller-manager-kube-1",
        value="<lease_namespace>",
        repair=f"-e /<lease_namespace>/d -e s/leader-elect=true/leader-elect=false/ {_CONTROLLERS}",
    ),
    Variant(
        "control-plane-webhook",
        breaks=_RUNS,
        cause="An admission webhook's Service was gone, and its failure policy refused every new "
        "Pod.",
        hint="The ReplicaSet exists, and its events say why it has no Pods. It waits longer after "
        "each failure, so follow your repair with `kubectl rollout restart`.",
        diagnose=f"{_OVERVIEW}\n{_EVENTS}",
        shows="failed calling webhook",
        edit=("failurePolicy: Ignore", "failurePolicy: Fail"),
        after="labkit until webhook -- "
        f"kubectl -n <app> run trial --image busybox --dry-run=server\n{_DEPLOY}",
        repair="kubectl patch validatingwebhookconfiguration <app>-audit "
        "-p 'webhooks: [{name: audit.example.com, failurePolicy: Ignore}]'\n"
        "kubectl -n <app> rollout restart deployment/<web>",
        undo=_RESTORE_MANIFESTS,
        report=_REPORT,
        evidence=Evidence(_QUESTION, "<hook>", _EVENTS),
    ),
)

_SCENE = Scene(
    platform="kubernetes",
    needs=("upstream-kubernetes",),
    description="The Deployment <web> is in the namespace <app>. The cluster has the upstream "
    "control plane, on the node kube-1.",
    files={"workload.yaml": _WORKLOAD, "rule.yaml": _RULE},
    prepare=f"""
{_SAVE_MANIFESTS}
kubectl create namespace <app>
labkit until serviceaccount/default -- kubectl -n <app> get serviceaccounts -o name
""",
    deploy="kubectl create -f rule.yaml",
    first_hint="From a Deployment to a running container, each step is the work of one component. "
    "Find the first step that is missing in the namespace <app>, and then look in kube-system.",
    goals=(
        _RUNS,
        Goal(
            "The control plane is healthy, and no rule of the cluster is lost", "", _judge_cluster
        ),
        once_met(_RUNS, _WORKS_BY_ITSELF),
        once_met(_RUNS, _KEEPS_PROTECTION),
    ),
    loss=first_loss(deleted_deployment("<web>"), _lost_rule),
    restoration=_restore,
    variants=_VARIANTS,
    draw=_draw,
)

INCIDENTS = (
    Incident(
        "control-plane",
        _SCENE,
        subjects=("kube-scheduler", "kube-controller-manager"),
        chapter="24",
        topic="kubernetes",
    ),
)
