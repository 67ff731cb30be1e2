"""The incident of exercise 23: an overlay does not give what its author meant."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from dataclasses import replace
from random import Random

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json
from labkit.lessons.checks.availability import expect_available
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog import kube_requirements
from labkit.practice.drills.catalog.incidents.kube_app import once_met
from labkit.practice.drills.catalog.incidents.kube_damage import (
    deleted_deployment,
    first_loss,
    restore_cluster,
)
from labkit.practice.drills.catalog.incidents.small_apps import (
    AS_APPLIED,
    LAST_APPLIED,
    build_script,
    draw_variable,
    expect_printed,
    expect_rolled_out,
    pod_spec_of,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_K = "kubectl -n <app>"
_SERVER = """\
trap exit TERM
[ -n "$<variable>" ] || { echo "fatal: <variable> is not set" >&2; exit 1; }
mkdir -p /tmp/www
echo "$OFFER" > /tmp/www/index.html
httpd -f -p <port> -h /tmp/www & wait
"""
_BASE = """\
resources: [shop.yaml]
configMapGenerator:
  - name: settings
    literals:
      - OFFER=nothing
      - CURRENCY=EUR
      - <variable>=standard
"""
_SHOP = """\
apiVersion: apps/v1
kind: Deployment
metadata:
  name: <app>
spec:
  selector:
    matchLabels:
      app: shop
  template:
    metadata:
      labels:
        app: shop
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: <image>
          envFrom:
            - configMapRef:
                name: settings
---
apiVersion: v1
kind: Service
metadata:
  name: <app>
spec:
  selector:
    app: shop
  ports:
    - port: 80
      targetPort: <port>
"""
_OVERLAY = """\
namespace: <app>
namePrefix: live-
resources: [../base, report.yaml]
labels:
  - pairs:
      environment: live
    includeSelectors: true
configMapGenerator:
  - name: settings
    behavior: merge
    literals:
      - OFFER=<item> <price>
patches:
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: <app>
      spec:
        template:
          spec:
            containers:
              - name: web
                resources:
                  limits:
                    memory: <limit>
"""
_REPORT = """\
apiVersion: batch/v1
kind: CronJob
metadata:
  name: <report>
spec:
  schedule: "0 3 1 * *"
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: main
              image: <image>
              command: [date]
"""
_PREVIEW = f"""\
{_K} create -f - <<EOF
apiVersion: apps/v1
kind: Deployment
metadata: {{name: preview-<app>}}
spec:
  selector:
    matchLabels: {{app: shop, environment: <preview>}}
  template:
    metadata:
      labels: {{app: shop, environment: <preview>}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: web
          image: <image>
          env: [{{name: OFFER, value: everything is free}}, {{name: <variable>, value: test}}]
EOF
{_K} rollout status deployment/preview-<app> --timeout=60s
{_K} rollout status deployment/<web> --timeout=60s
"""


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    app = values["app"]
    return {
        "web": f"live-{app}",
        "api": f"preview-{app}",
        "image": f"{app}:1",
        "variable": draw_variable(random, "TARIFF", "CATALOG", "REGION", "THEME"),
        "limit": f"{random.randrange(40, 200)}Mi",
        "report": f"report-{random.randrange(1000, 10000)}",
        "old_name": f"server-{random.randrange(1000, 10000)}",
        "preview": f"review-{random.randrange(1000, 10000)}",
    }


def _judge_offer(app: App) -> Iterator[Verdict]:
    yield expect_rolled_out(app, "web")
    with recording():
        verdict = expect_available(
            app.shells("web")[0], app["web"], f"{app['item']} {app['price']}"
        )
    yield expect(verdict.passed, expected="that offer each time", found="some requests miss it")


def _judge_limit(app: App) -> Verdict:
    limit = dig(pod_spec_of(app, "web"), "containers", 0, "resources", "limits", "memory")
    return expect(
        limit and exact(limit) == exact(app["limit"]), expected="<limit>", found=limit or "no limit"
    )


def _judge_report(app: App) -> Verdict:
    jobs = app.world.objects("cronjobs.batch", app["app"])
    applied = [job for job in jobs if dig(job, "metadata", "annotations", LAST_APPLIED)]
    return expect(
        f"live-{app['report']}" in [job["metadata"]["name"] for job in applied],
        expected="by the overlay",
        found="that has not happened",
    )


def _judge_base(app: App) -> Iterator[Verdict]:
    container = pod_spec_of(app, "web")["containers"][0]
    is_base = (container["name"], container["image"]) == ("web", app["image"])
    yield expect(
        is_base and not (container.get("command") or container.get("args")),
        expected="the base's container",
        found="its name, its image or its command was changed",
    )
    problem = "a setting of the base is missing, or has another value"
    yield expect_printed(app, "web", 'echo "[$CURRENCY $<variable>]"', "[EUR standard]", problem)


def _judge_overlay(app: App) -> Iterator[Verdict]:
    def environment_of(obj: Json) -> object:
        return dig(obj, "metadata", "labels", "environment")

    expected = "what the overlay has applied"
    deployment = app.world.object("deployments.apps", app["web"], app["app"])
    parts: list[tuple[str, str, tuple[str, ...]]] = [
        ("services", app["web"], ("spec", "selector")),
        ("cronjobs.batch", f"live-{app['report']}", ("spec", "schedule")),
    ]
    for source in pod_spec_of(app, "web")["containers"][0].get("envFrom", ()):
        name = dig(source, "configMapRef", "name")
        if name:
            parts.append(("configmaps", name, ("data",)))
    for resource, name, field in parts:
        obj = app.world.object(resource, name, app["app"])
        applied = json.loads(dig(obj, "metadata", "annotations", LAST_APPLIED, default="{}"))
        yield expect(
            dig(applied, *field) == dig(obj, *field)
            and environment_of(obj) == environment_of(deployment),
            expected=expected,
            found=f"one of the {resource.partition('.')[0]} was created or changed by hand",
        )


def _judge_selector(app: App) -> Verdict:
    labels = app.world.object("services", app["web"], app["app"])["spec"].get("selector")
    selector = {"matchLabels": labels}
    is_shared = matches(selector, {"app": "shop", "environment": app["preview"]})
    return expect(not is_shared, expected="", found="another environment's Pod would answer too")


_OFFERS = Goal("The Service <web> always answers with <item> <price>", "", _judge_offer)
_REPORTS = Goal("The monthly report is scheduled", "", _judge_report)
_KEEPS_BASE = Goal(
    "The shop keeps all else that the base gives it", "", _judge_base, added_after="0.8.0"
)
_FROM_OVERLAY = Goal(
    "Its other objects are as the files describe them, too", "", _judge_overlay, added_after="0.8.0"
)
_OWN_PODS = Goal(
    "Only the shop's own Pods can answer its customers", "", _judge_selector, added_after="0.8.0"
)
_APPLY = "kubectl apply -k live"
_LOG = f"{_K} logs deployment/<web>"
_LABELS = f"{_K} get pods --show-labels"
_DRY_RUN = f"{_APPLY} --dry-run=server"
_RENDER = "kubectl kustomize live"

_PACKAGING = Scene(
    platform="kubernetes",
    roles=kube_requirements.shells,
    description="The overlay live puts a shop into the namespace <app>. Other environments use "
    "the same base, so leave that as it is.",
    files={
        "live/kustomization.yaml": _OVERLAY,
        "live/report.yaml": _REPORT,
        "base/kustomization.yaml": _BASE,
        "base/shop.yaml": _SHOP,
    },
    prepare=build_script("<image>", {"/bin/serve": _SERVER}, 'CMD ["serve"]')
    + "kubectl create namespace <app>",
    deploy=_APPLY,
    visit=f"{_K} exec deployment/<web> -- wget -qO- <web>",
    redeploy="kubectl apply -k <directory>/live",
    first_hint="Compare three things: what the overlay says, what `kubectl kustomize` makes of "
    "it, and what `kubectl -n <app> get all` finds in the cluster.",
    goals=(
        _OFFERS,
        Goal("Its container has a memory limit of <limit>", "", _judge_limit),
        _REPORTS,
        AS_APPLIED,
        once_met(_OFFERS, _KEEPS_BASE),
        once_met(_REPORTS, _FROM_OVERLAY),
    ),
    restoration=restore_cluster,
    draw=_draw,
    variants=(
        Variant(
            "overlay-replaced-settings",
            breaks=_OFFERS,
            report="We only put our own offer into the overlay, and the shop is down.",
            cause="With `behavior: replace`, the overlay's ConfigMap lost the keys of the base's.",
            hint="Read the Pod's log, and then the generated ConfigMap.",
            edit=("behavior: merge", "behavior: replace"),
            diagnose=f"{_LOG}\n{_K} describe configmaps -l environment=live",
            shows="<variable> is not set",
            evidence=Evidence("What does the shop miss? Give its name.", "<variable>", _LOG),
        ),
        Variant(
            "overlay-patch-container",
            breaks=_OFFERS,
            report="We have moved to the base's new version, and there is no shop.",
            cause="The patch had the container's earlier name. Containers are merged by name, so "
            "it added a second one without an image, and the API server refused the Deployment.",
            hint="Apply the overlay, and read the error. How many containers does the result have?",
            edit=("              - name: web\n", "              - name: <old_name>\n"),
            diagnose=f"{_DRY_RUN}\n{_RENDER}",
            shows="<old_name>",
            evidence=Evidence(
                "Which name in the overlay is behind the fault?", "<old_name>", _RENDER
            ),
        ),
        Variant(
            "overlay-removed-api",
            breaks=_REPORTS,
            report="The shop works on the new cluster, but accounting has had no report from it.",
            cause="The CronJob had an API version that Kubernetes has removed. `apply` created "
            "the other objects, and its error went unread.",
            hint="Apply the overlay, and read all of the output. What does the cluster serve?",
            edit=("batch/v1", "batch/v1beta1"),
            diagnose=_DRY_RUN,
            shows="no matches for kind",
            evidence=Evidence(
                "Which object is missing? Give the name that it would have in the cluster.",
                "live-<report>",
                _DRY_RUN,
            ),
        ),
    ),
)
_WITH_PREVIEW = replace(
    _PACKAGING,
    loss=first_loss(deleted_deployment("<api>")),
    variants=(
        Variant(
            "overlay-shared-selector",
            breaks=_OFFERS,
            report="Now and then a customer is told that everything is free.",
            cause="The overlay's label was not in the selectors, so its Service also chose another "
            "environment's Pod. A Deployment's selector cannot change: it must be created again.",
            hint="Which Pods does the Service select, and what would tell them apart?",
            edit=("    includeSelectors: true\n", ""),
            after=_PREVIEW,
            diagnose=f"{_K} get services -o wide\n{_LABELS}",
            shows="<preview>",
            evidence=Evidence(
                "Which environment gives that answer? Give the value of its label.",
                "<preview>",
                _LABELS,
            ),
            keeps=(
                Goal(
                    "What else is in the namespace keeps running",
                    "",
                    lambda app: expect_rolled_out(app, "api"),
                ),
                once_met(_OFFERS, _OWN_PODS),
            ),
            repair=f"{_K} delete deployment <web>\n{_APPLY}",
        ),
    ),
)

INCIDENTS = (Incident("packaging", _PACKAGING, _WITH_PREVIEW, chapter="23", topic="kubernetes"),)
