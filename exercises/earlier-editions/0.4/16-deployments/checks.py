"""The checks of exercise 16."""

import re

from labkit.checks import Missing, check, expect
from labkit.controller import judge

REQUESTS = "timeout 20 wget -qO- shop || echo failed"


def image(obj):
    """Return the first container's image, of a Pod or of a Deployment's template."""
    spec = obj["spec"]
    return spec.get("template", obj)["spec"]["containers"][0]["image"]


def is_ready(pod):
    conditions = pod["status"].get("conditions", ())
    ready = any(
        condition["type"] == "Ready" and condition["status"] == "True" for condition in conditions
    )
    return ready and "deletionTimestamp" not in pod["metadata"]


@check(
    title="Level 1: the working version is back",
    points=2,
    out_of=2,
    cell="level-1",
    hint=[
        (
            "A Deployment keeps its earlier revisions. kubectl rollout history deployment/news "
            "lists them."
        ),
        "Example: %kubectl rollout undo deployment/web --to-revision=3",
    ],
)
def back(world):
    deployment = world.object("deployments.apps", "news")
    status = deployment.get("status", {})
    yield expect(
        image(deployment) == "site:1",
        expected="the Deployment news has the image site:1",
        found=image(deployment),
        look="%kubectl get rs -o wide",
    )
    serving = status.get("availableReplicas", 0)
    yield expect(
        image(deployment) == "site:1" and serving == status.get("updatedReplicas") == 4,
        expected="four available Pods of site:1",
        found=f"{serving} available",
        look="%kubectl rollout status deployment/news",
    )


@check(
    title="Level 1: one in five requests reaches the canary",
    points=2,
    out_of=2,
    cell="canary",
    hint=[
        (
            "A Service balances requests over all ready Pods that match its selector, even if "
            "they belong to different Deployments."
        ),
        "Create a second, smaller Deployment. A second label keeps the selectors of the two apart.",
        (
            "Example: a Service selects app=web. Nine Pods with {app: web, track: stable} and "
            "one with {app: web, track: canary} give the canary 10 % of the requests."
        ),
    ],
)
def some(world):
    expected = (world.object("services", "news")["spec"].get("selector") or {}).items()
    behind = [
        image(pod)
        for pod in world.objects("pods")
        if expected and expected <= pod["metadata"].get("labels", {}).items() and is_ready(pod)
    ]
    new, old = behind.count("site:2"), behind.count("site:1")
    yield expect(
        new > 0,
        expected="a ready pod of site:2 behind the Service news",
        found="none",
        look="%kubectl get pods --show-labels",
    )
    yield expect(
        new > 0 and 3 * new <= old <= 5 * new,
        expected="about four Pods of site:1 for each of site:2",
        found=f"{old} and {new}",
        look="%kubectl get pods -l app=news -o wide",
    )


def note(world):
    """Return how often the given client got each response."""
    visitor = world.pod("visitor")
    if REQUESTS not in " ".join(visitor["spec"]["containers"][0].get("command", ())):
        raise Missing("the given Pod visitor", found="another program", look="run its cell again")
    state = (visitor["status"].get("containerStatuses") or [{}])[0].get("state", {})
    if "terminated" not in state:
        raise Missing(
            "the Pod visitor has completed", found="it still runs", look="%kubectl get pod visitor"
        )
    rows = re.findall(r"^ *(\d+) (.+)$", state["terminated"].get("message") or "", re.MULTILINE)
    return {response: int(count) for count, response in rows}


@check(
    title="Level 2: the shop was updated without failed requests",
    points=3,
    out_of=2,
    cell="level-2",
    hint=[
        "Without a readiness probe, a new Pod receives traffic before it listens.",
        (
            "A terminating Pod must keep serving until every node has removed it from the "
            "endpoints. A preStop hook delays SIGTERM."
        ),
        (
            "Example:\n"
            "          readinessProbe: {httpGet: {path: /health, port: 8080}, periodSeconds: 1}\n"
            "          lifecycle: {preStop: {sleep: {seconds: 5}}}"
        ),
    ],
)
def unnoticed(world):
    observed = note(world)
    shop = world.object("deployments.apps", "shop")
    is_updated = image(shop) == "site:2" and shop["spec"]["replicas"] >= 4
    both = bool(is_updated and observed.get("version 1") and observed.get("version 2"))
    yield expect(
        both,
        expected="four replicas of site:2, and the client saw both versions",
        found=f"{shop['spec']['replicas']} of {image(shop)}; responses: {observed}",
        look="update the shop to site:2 while the Pod visitor runs",
    )
    yield expect(
        both and not observed.get("failed"),
        expected="every request was answered",
        found=f"{observed.get('failed', 0)} failed",
        look="%kubectl describe deployment shop",
    )


DAYS = {
    "three Pods when nothing fails": (),
    "the right number after the PodSet is scaled down or deleted": ("fewer", "gone"),
    "the right number after a node or a Pod fails": ("fewer", "gone", "node", "pod"),
}


@check(
    title="Level 3: your controller survives the failure scenarios",
    points=3,
    out_of=3,
    cell="level-3",
    hint=[
        (
            "Count the Pods that belong to the PodSet. Create one if there are too few, and "
            "delete the surplus if there are too many."
        ),
        (
            "Do not count Pods that have a deletionTimestamp or the phase Failed. Predictable "
            "names keep a repeated write from creating a second Pod."
        ),
        (
            "Example, which only scales down:\n"
            'mine = [pod for pod in view.every("pods") if belongs(pod, wanted)]\n'
            'return [Write(pod.key, None) for pod in mine[wanted["spec"]["replicas"]:]]'
        ),
    ],
)
def holds(world):
    reconcile = world.controller("reconcile")
    for day, events in DAYS.items():
        verdict = judge(reconcile, happenings=events, decisions_max=250)
        yield expect(
            verdict.fault is None,
            expected=day,
            found=verdict.story() or "no fault",
            look="%lab judge reconcile",
        )
