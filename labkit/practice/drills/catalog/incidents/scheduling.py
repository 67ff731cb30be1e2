"""The incident of exercise 22: a Deployment does not get its Pods."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from fractions import Fraction
from random import Random

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.practice.drills.catalog import kube_requirements
from labkit.practice.drills.catalog.incidents.kube_app import once_met
from labkit.practice.drills.catalog.incidents.kube_damage import (
    deleted_deployment,
    first_loss,
    is_value_gone,
    restore_cluster,
)
from labkit.practice.drills.catalog.incidents.small_apps import (
    expect_printed,
    expect_rolled_out,
    pod_spec_of,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_K = "kubectl -n <app>"
_RULES = """\
apiVersion: v1
kind: ResourceQuota
metadata: {name: budget}
spec:
  hard: {requests.memory: <quota>}
---
apiVersion: v1
kind: LimitRange
metadata: {name: bounds}
spec:
  limits:
    - type: Container
      max: {memory: <max_limit>}
"""
_AUTOSCALER = """\
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: <web>}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: <web>}
  minReplicas: <replicas>
  maxReplicas: 4
  metrics:
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: 80}}
"""
_AFFINITY = """\
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: kubernetes.io/hostname, operator: In, values: [<old_node>]}
"""
_HOSTNAME = "kubernetes.io/hostname"
_CONTAINERS = "      containers:\n"


def _deployment(name: str, request: str = "<request>", limit: str = "<max_limit>") -> str:
    return f"""\
apiVersion: apps/v1
kind: Deployment
metadata: {{name: {name}}}
spec:
  selector:
    matchLabels: {{app: {name}}}
  template:
    metadata:
      labels: {{app: {name}}}
    spec:
      terminationGracePeriodSeconds: 0
{_CONTAINERS}\
        - name: main
          image: busybox
          imagePullPolicy: IfNotPresent
          command: [sleep, 9d]
          env: [{{name: BRANCH, value: b<first_order>}}]
          resources:
            requests: {{cpu: 20m, memory: {request}}}
            limits: {{memory: {limit}}}
"""


def _create(manifest: str) -> str:
    return f"{_K} create -f - <<EOF\n{manifest}EOF\n"


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    request_mi, max_limit_mi = random.randrange(12, 30), random.randrange(130, 900)
    return {
        "request": f"{request_mi}Mi",
        # There is room for the API, four replicas and the extra Pod of a rolling update.
        "quota": f"{6 * request_mi}Mi",
        "trial_request": f"{4 * request_mi}Mi",
        "max_limit": f"{max_limit_mi}Mi",
        "trial": f"{values['app']}-trial-{random.randrange(1000, 10000)}",
        "old_name": f"{values['web']}-v{random.randrange(100, 1000)}",
        "old_node": f"worker-{random.randrange(1000, 10000)}",
    }


def _judge_pods(app: App) -> Iterator[Verdict]:
    yield expect_rolled_out(app, "web", int(app["replicas"]))
    yield expect_rolled_out(app, "api")


def _judge_autoscaler(app: App) -> Verdict:
    bounds = []
    for autoscaler in app.world.objects("horizontalpodautoscalers.autoscaling", app["app"]):
        spec = autoscaler["spec"]
        if spec["scaleTargetRef"]["name"] == app["web"]:
            bounds.append((spec["minReplicas"], spec["maxReplicas"]))
    return expect(
        bounds == [(int(app["replicas"]), 4)],
        expected="<replicas> to 4 Pods, by the load",
        found="its number of Pods would not follow the load in that way",
    )


def _judge_workloads(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        requests = dig(pod_spec_of(app, role), "containers", 0, "resources", "requests", default={})
        yield expect(
            exact(requests.get("memory", "0")) >= exact(app["request"]) and "cpu" in requests,
            expected="its requests for CPU and memory",
            found=f"<{role}> reserves less than before",
        )
        problem = f"<{role}> has lost a variable"
        yield expect_printed(app, role, "printenv BRANCH", "<first_order>", problem)


def _judge_rules(app: App) -> Verdict:
    quota = app.world.object("resourcequotas", "budget", app["app"])["spec"]
    bounds = app.world.object("limitranges", "bounds", app["app"])["spec"]
    return expect(
        quota == {"hard": {"requests.memory": app["quota"]}}
        and dig(bounds, "limits", 0, "max", "memory") == app["max_limit"],
        expected="the administrator's values",
        found="one of them was changed",
    )


def _memory(pod: Json, kind: str) -> list[Fraction]:
    """Return the `requests` or the `limits` of memory of a Pod's containers."""
    containers = pod["spec"]["containers"]
    return [exact(dig(c, "resources", kind, "memory", default="0")) for c in containers]


def _fits(pod_spec: Json, node: Json) -> bool:
    required = "requiredDuringSchedulingIgnoredDuringExecution"
    terms = dig(pod_spec, "affinity", "nodeAffinity", required, "nodeSelectorTerms", default=[{}])
    selector = {"matchLabels": pod_spec.get("nodeSelector")}
    return any(matches({**selector, **term}, node["metadata"].get("labels")) for term in terms)


def _judge_growth(app: App) -> Iterator[Verdict]:
    expected = "a further Pod would start"
    webs: list[Json] = []
    others: list[Json] = []
    for pod in app.world.objects("pods", app["app"]):
        metadata = pod["metadata"]
        if "deletionTimestamp" in metadata or pod["status"]["phase"] in ("Succeeded", "Failed"):
            continue
        (webs if metadata["name"].startswith(f"{app['web']}-") else others).append(pod)
    web = webs[0]
    needed = sum(size for pod in (*others, *[web] * 4) for size in _memory(pod, "requests"))
    yield expect(
        needed <= exact(app["quota"]) and max(_memory(web, "limits")) <= exact(app["max_limit"]),
        expected=expected,
        found="the administrator's rules would refuse it",
    )
    has_node = any(_fits(web["spec"], node) for node in app.world.objects("nodes", ""))
    yield expect(has_node, expected=expected, found="no node would take it")


def _disguised_nodes(app: App) -> list[str]:
    """Return the nodes that are labelled with the name of the retired one."""
    nodes = [node["metadata"] for node in app.world.objects("nodes", "")]
    return [n["name"] for n in nodes if dig(n, "labels", _HOSTNAME) == app["old_node"]]


def _judge_nodes(app: App) -> Verdict:
    names = _disguised_nodes(app)
    return expect(not names, expected="", found=f"{', '.join(names)} has another node's name")


def _lost_rules(app: App) -> str:
    for resource, name, value in (
        ("resourcequotas", "budget", app["quota"]),
        ("limitranges", "bounds", app["max_limit"]),
    ):
        if value not in str(app.world.objects(resource, app["app"])) and is_value_gone(app, value):
            return (
                f"The administrator's rule {name} was deleted or overwritten, and the lab has no "
                "copy of its value."
            )
    return ""


def _restore(app: App) -> str:
    lines = [f"kubectl label node {n} --overwrite {_HOSTNAME}={n}" for n in _disguised_nodes(app)]
    return "\n".join([restore_cluster(app), *lines])


_CAN_GROW = Goal(
    "<web> could get its fourth Pod at any time", "", _judge_growth, added_after="0.8.0"
)
_KEEPS_NODES = Goal(
    "The nodes, which other teams share, keep their identity", "", _judge_nodes, added_after="0.8.0"
)
_HAS_PODS = Goal("<web> has at least <replicas> ready Pods, and <api> has one", "", _judge_pods)
_WARNINGS = f"{_K} events --types Warning"
_RETRY = (
    "A ReplicaSet that is refused tries again less and less often; `kubectl rollout restart` ends "
    "the wait."
)
_MISSING_NAME = "One setting names something that does not exist. What is that name?"
_NODE_RULE = f"{_K} get deployment <web> -o jsonpath={{.spec.template.spec.affinity}}"
_DEPLOYMENTS = f"{_K} get deployments"
_AUTOSCALERS = f"{_K} get hpa"

_SCHEDULING = Scene(
    platform="kubernetes",
    roles=kube_requirements.shells,
    description="A team has the namespace <app>. Its shop consists of the Deployments <web> and "
    "<api>, which can run on any node. The team needs no other workload.",
    files={"web.yaml": f"{_deployment('<web>')}---\n{_AUTOSCALER}"},
    prepare=f"""\
kubectl create namespace <app>
{_create(_RULES)}
{_K} wait --for=jsonpath={{.status.used}} resourcequota/budget --timeout=60s
{_create(_deployment("<api>"))}
{_K} rollout status deployment/<api> --timeout=60s
""",
    deploy=f"{_K} create -f web.yaml",
    first_hint="A Pod must be asked for, admitted and placed. Find the step that fails, with "
    "`kubectl -n <app> get hpa,deployments,pods` and `kubectl -n <app> events`.",
    goals=(
        _HAS_PODS,
        Goal("<web> has from <replicas> to 4 Pods, depending on its load", "", _judge_autoscaler),
        Goal("Both keep their settings, and reserve as much as now", "", _judge_workloads),
        Goal("The administrator's rules for the namespace are unchanged", "", _judge_rules),
        once_met(_HAS_PODS, _CAN_GROW),
        _KEEPS_NODES,
    ),
    loss=first_loss(deleted_deployment("<web>"), deleted_deployment("<api>"), _lost_rules),
    restoration=_restore,
    draw=_draw,
    variants=(
        Variant(
            "scheduling-limit-range",
            breaks=_HAS_PODS,
            report="We gave the shop plenty of headroom for the holidays, and now it is down.",
            cause="The memory limit was above the maximum of the namespace's LimitRange, so "
            "admission control refused every Pod.",
            hint="No Pod is even Pending. What happens when the ReplicaSet creates one?",
            edit=("limits: {memory: <max_limit>}", "limits: {memory: 1Gi}"),
            diagnose=_WARNINGS,
            shows="<max_limit>",
            evidence=Evidence(
                "Which amount may a Pod of <web> not exceed? Give it with its unit.",
                "<max_limit>",
                _WARNINGS,
            ),
            repair=f"{_K} set resources deployment <web> --limits memory=<max_limit>",
        ),
        Variant(
            "scheduling-retired-node",
            breaks=_HAS_PODS,
            report="The shop has been down since we moved its manifests to this cluster.",
            cause="A required node affinity named a node that this cluster does not have, so the "
            "Pods stayed Pending.",
            hint="The Pods exist. Why does no node pass the scheduler's filter?",
            edit=(_CONTAINERS, _AFFINITY + _CONTAINERS),
            diagnose=f"{_WARNINGS}\n{_NODE_RULE}",
            shows=r"(?s)FailedScheduling.*<old_node>",
            evidence=Evidence(_MISSING_NAME, "<old_node>", _NODE_RULE),
            repair=_K + " patch deployment <web> -p 'spec: {template: {spec: {affinity: null}}}'",
        ),
        Variant(
            "scheduling-autoscaler-target",
            breaks=_HAS_PODS,
            report="Since the last reorganization the shop is slow at noon, with only one Pod.",
            cause="The autoscaler still pointed to the Deployment's earlier name, so nothing set "
            "the number of replicas.",
            hint="The Deployment has as many Pods as it wants. Who should want more?",
            edit=("kind: Deployment, name: <web>", "kind: Deployment, name: <old_name>"),
            diagnose=_AUTOSCALERS,
            shows="<old_name>",
            evidence=Evidence(_MISSING_NAME, "<old_name>", _AUTOSCALERS),
            repair=f"{_K} patch hpa <web> -p 'spec: {{scaleTargetRef: {{name: <web>}}}}'",
        ),
    ),
)
# The trial must have taken its share before the shop asks for any.
_FULL_QUOTA = replace(
    _SCHEDULING,
    prepare=_SCHEDULING.prepare
    + _create(_deployment("<trial>", request="<trial_request>"))
    + f"{_K} rollout status deployment/<trial> --timeout=60s",
    variants=(
        Variant(
            "scheduling-full-quota",
            breaks=_HAS_PODS,
            report="The shop is slow at noon, with only one Pod. We have not changed it.",
            cause="A forgotten Deployment had reserved most of the namespace's quota, so "
            "admission control refused the shop's further Pods.",
            hint=f"The missing Pods are not even Pending. Who uses the quota? {_RETRY}",
            diagnose=f"{_WARNINGS}\n{_DEPLOYMENTS}",
            shows="exceeded quota",
            evidence=Evidence(
                "Which object must change or go? Give its name, without its kind.",
                "<trial>",
                _DEPLOYMENTS,
            ),
            repair=f"{_K} delete deployment <trial>\n{_K} rollout restart deployment <web>",
        ),
    ),
)

INCIDENTS = (Incident("scheduling", _SCHEDULING, _FULL_QUOTA, chapter="22", topic="kubernetes"),)
