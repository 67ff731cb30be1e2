"""What the shop must do on Kubernetes: the requirements, and the goals of the build-it tasks."""

from __future__ import annotations

import json
import re
import secrets
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Any

from labkit.base.polling import wait_until
from labkit.kubeapi.gateway_api import GATEWAYS
from labkit.kubeapi.quantity import exact
from labkit.notebook.drills.catalog.shop import RECOVERY_S, notices_outage, unless
from labkit.notebook.drills.model import App, Disturbance, Requirement, Shell
from labkit.notebook.grading.checks import Missing
from labkit.notebook.grading.state.world import Container, World

__all__ = [
    "AUTOSCALED",
    "CANARY",
    "CONFINED",
    "CRON_JOB",
    "CUSTOM_RESOURCE",
    "DAEMON_SET",
    "HARDENED",
    "HIDDEN_TOKEN",
    "HISTORY",
    "INGRESS",
    "ISOLATED",
    "JOB",
    "LISTS_PODS",
    "LIVENESS",
    "LIVENESS_ON_PATH",
    "NEW_NODE",
    "NEW_PODS",
    "NODE_PORT",
    "NO_DOWNTIME",
    "ON_CLAIM",
    "READINESS",
    "RELEASED",
    "RESOURCES",
    "ROLLED_OUT",
    "ROUTE",
    "SIDECAR",
    "WAITS_FOR_API",
    "shells",
]

HISTORY = "labkit.io/earlier-orders"
"""The annotation by which a drill's namespace records that its claim was given earlier orders."""
_Json = dict[str, Any]


def _get(app: App, resource: str, name: str) -> _Json:
    """Return an object by name or role. A new one has no status until its controller acts."""
    return {"status": {}, **app.world.object(resource, app.values.get(name, name), app["app"])}


def _deployment(app: App, role: str) -> _Json:
    return _get(app, "deployments.apps", role)


def _pod_spec(app: App, role: str) -> _Json:
    return dict(_deployment(app, role)["spec"]["template"]["spec"])


def _server(app: App, role: str) -> _Json:
    return _server_of(_pod_spec(app, role))


def _server_of(pod_spec: _Json) -> _Json:
    containers = pod_spec["containers"]
    return dict(next((c for c in containers if c["name"] == "server"), containers[0]))


def _pods(app: App, name: str) -> Iterator[_Json]:
    """Yield the running pods of a workload, or the pod of that name."""
    for pod in app.world.objects("pods", app["app"]):
        metadata = pod["metadata"]
        is_live = pod["status"].get("phase") == "Running" and not metadata.get("deletionTimestamp")
        if is_live and f"{metadata['name']}-".startswith(f"{name}-"):
            yield pod


def _instances(app: App, pod: _Json, container: str = "") -> list[tuple[World, Container]]:
    """Return the instances of a pod's container (by default the first), each with its node."""
    node = app.world.on(pod["spec"]["nodeName"])
    labels = [
        f"io.kubernetes.pod.uid={pod['metadata']['uid']}",
        f"io.kubernetes.container.name={container or pod['spec']['containers'][0]['name']}",
    ]
    return [(node, instance) for instance in node.containers(label=labels)]


def shells(app: App, role: str) -> list[Shell]:
    """Return a shell in the server, or else the first container, of each pod of a role."""
    return [
        partial(node.exec, instance.id)
        for pod in _pods(app, app[role])
        for node, instance in _instances(app, pod, _server_of(pod["spec"])["name"])
        if instance.running
    ]


def _visit(app: App, arguments: str) -> str:
    """Request the catalog from the client pod, and return what went wrong."""
    [page] = app.run("client", f"timeout 3 wget -qO- {arguments}")
    return unless(app["item"] in page.stdout, page.stderr.strip() or "no catalog in the response")


def _judge_rollout(app: App) -> str:
    for role, minimum in (("api", 1), ("web", int(app["replicas"]))):
        deployment = _deployment(app, role)
        status, desired = deployment["status"], max(deployment["spec"]["replicas"], minimum)
        counts = [status.get(key, 0) for key in ("updatedReplicas", "readyReplicas", "replicas")]
        is_observed = status.get("observedGeneration") == deployment["metadata"]["generation"]
        if counts != [desired] * 3 or not is_observed:
            return (
                f"<{role}> should have {desired} pods, and its status counts {counts[2]}: "
                f"{counts[0]} up to date, {counts[1]} ready"
            )
        if deployment["spec"].get("paused"):
            return f"<{role}> would not roll out its next change"
    return ""


def _replace_pods(app: App) -> None:
    def has_recovered() -> bool:
        with suppress(Missing):
            is_replaced = len(pods().keys() - before.keys()) >= sum(before.values())
            return is_replaced and (is_stuck or not _judge_rollout(app))
        return False

    def pods() -> dict[str, bool]:
        """Return the pods that the Deployments have made, and whether each still has an owner."""
        return {
            pod["name"]: bool(pod.get("ownerReferences"))
            for pod in (pod["metadata"] for role in ("web", "api") for pod in _pods(app, app[role]))
            if "pod-template-hash" in pod.get("labels", {})
        }

    before, is_stuck = pods(), bool(_judge_rollout(app))
    for name in before:
        app.world.disturber.delete_pod(name, app["app"])
    wait_until(has_recovered, RECOVERY_S, every_s=0.3)


def _new_node(app: App) -> str:
    # It sorts after the lab's nodes, of which the first serves the load balancers.
    return f"new-{app['app']}"


def _add_node(app: App) -> None:
    _remove_node(app)
    app.world.disturber.add_cluster_node(_new_node(app))


def _remove_node(app: App) -> None:
    app.world.disturber.remove_cluster_node(_new_node(app))


def _judge_release(app: App) -> str:
    releases = {result.stdout.strip() for result in app.run("web", "echo $RELEASE")}
    return unless(releases == {"2"}, "they run the previous release")


def _judge_probe(role: str, kind: str, app: App, *, needs_path: bool = False) -> str:
    server = _server(app, role)
    if not (probe := server.get(kind)):
        return "there is none"
    port = app["port" if role == "web" else "api_port"]
    if "exec" in probe:
        command = probe["exec"].get("command") or ["false"]
        if port not in str(command) and "PORT" not in str(command):
            return "its command does not connect to the server"
        shell = app.shells(role)[0]
        if notices_outage(shell, command):
            return ""
        # A test of the port alone must at least fail where no server runs.
        elsewhere = app.shells("client")[0](["timeout", "5", "env", f"PORT={port}", *command])
        tests_port = elsewhere.exit_code and not shell(["timeout", "5", *command]).exit_code
        return unless(tests_port and not needs_path, "its result does not follow the server's")
    handler = probe.get("httpGet") or probe.get("tcpSocket") or {}
    named = {entry.get("name"): entry["containerPort"] for entry in server.get("ports") or ()}
    if str(named.get(handler.get("port"), handler.get("port"))) != port:
        return "it does not connect to the server's port"
    paths = ("/healthz",) if needs_path else ("/healthz", "/")
    path = "/" + handler.get("path", "").partition("?")[0].lstrip("/")
    return unless(path in paths, f"it does not request {paths[0]}")


def _runs(pod_spec: _Json, command: str) -> bool:
    """Return whether a busybox container's command, given directly or to a shell, matches."""
    pattern = rf"(\S*sh -\w*c )?(exec )?(\S*/)?{command}\s*(;.*)?"
    return any(
        re.search(r"(^|/)busybox([:@]|$)", container["image"])
        and re.fullmatch(
            pattern, " ".join([*container.get("command", ()), *container.get("args", ())]).strip()
        )
        for container in pod_spec["containers"]
    )


def _judge_claim(app: App) -> str:
    volumes = _pod_spec(app, "api").get("volumes") or ()
    claims = {volume["name"] for volume in volumes if "persistentVolumeClaim" in volume}
    directory = app.run("api", 'echo "$DATA_DIR/"')[0].stdout
    is_on_claim = any(
        mount["name"] in claims and directory.startswith(mount["mountPath"].rstrip("/") + "/")
        for mount in _server(app, "api").get("volumeMounts", ())
    )
    if not is_on_claim:
        return "they would be lost with the pod"
    if HISTORY not in app.world.object("namespaces", app["app"], "")["metadata"].get(
        "annotations", {}
    ):
        return ""
    records = app.run("api", 'grep -q <first_order> "$DATA_DIR/orders"')
    return unless(not any(r.exit_code for r in records), "the earlier orders are missing")


def _judge_isolation(app: App) -> str:
    for pod in _pods(app, app["api"]):
        [direct] = app.run("client", f"timeout 1 nc {pod['status']['podIP']} <api_port> -e true")
        if not direct.exit_code:
            return "<client> can connect to it"
    return ""


def _judge_confinement(app: App) -> str:
    connection = app.run("web", "timeout 1 nc $KUBERNETES_SERVICE_HOST 443 -e true")[0]
    return unless(connection.exit_code, "they can connect to the API server")


def _judge_hidden_token(app: App) -> str:
    readable = [
        _pod_spec(app, "web"),
        _pod_spec(app, "api"),
        *(config.get("data") for config in app.world.objects("configmaps", app["app"])),
    ]
    return unless(app["token"] not in json.dumps(readable), "it is in a Deployment or a ConfigMap")


def _judge_node_port(app: App) -> str:
    for service in app.world.objects("services", app["app"]):
        for port in service["spec"].get("ports", ()):
            if "nodePort" in port and not _visit(app, f"http://$NODE_IP:{port['nodePort']}"):
                return ""
    return "no node port leads to the shop"


def _granted_rules(app: App) -> Iterator[_Json]:
    """Yield the RBAC rules that the web tier's ServiceAccount has in its namespace.

    Checks cannot send a SubjectAccessReview, and the TLS of busybox is too old for the API server.
    """
    namespace, group = app["app"], "rbac.authorization.k8s.io"
    account = _pod_spec(app, "web").get("serviceAccountName") or "default"
    names = {
        f"system:serviceaccount:{namespace}:{account}",
        f"system:serviceaccounts:{namespace}",
        "system:serviceaccounts",
        "system:authenticated",
    }
    bindings = app.world.objects(f"rolebindings.{group}", namespace)
    for binding in bindings + app.world.objects(f"clusterrolebindings.{group}", ""):
        subjects = {
            f"system:serviceaccount:{subject.get('namespace') or namespace}:{subject['name']}"
            if subject["kind"] == "ServiceAccount"
            else subject["name"]
            for subject in binding.get("subjects") or ()
        }
        if subjects & names:
            kind, name = binding["roleRef"]["kind"], binding["roleRef"]["name"]
            for role in app.world.objects(f"{kind.lower()}s.{group}", namespace * (kind == "Role")):
                if role["metadata"]["name"] == name:
                    yield from role.get("rules") or ()


def _judge_permissions(app: App) -> str:
    listable = {
        resource
        for rule in _granted_rules(app)
        if {"list", "*"} & set(rule["verbs"]) and {"", "*"} & set(rule.get("apiGroups") or ())
        if not rule.get("resourceNames")
        for resource in rule.get("resources") or ()
    }
    if listable & {"secrets", "*"}:
        return "it may also list Secrets"
    return unless("pods" in listable, "it may not list pods")


def _judge_hardening(app: App) -> str:
    script = """grep -q 'CapBnd:.0*$' /proc/1/status || echo it keeps capabilities
        grep -q 'NoNewPrivs:.1' /proc/1/status || echo it can gain privileges
        grep -q '^[^ ]* / [^ ]* ro' /proc/mounts || echo its root file system is writable"""
    return "".join(result.stdout for result in app.run("web", script)).partition("\n")[0]


def _judge_resources(app: App) -> str:
    resources = _server(app, "web").get("resources") or {}
    actual = resources.get("requests", {}).get("cpu"), resources.get("limits", {}).get("memory")
    amounts = [exact(quantity or "0") for quantity in (*actual, "20m", "64Mi")]
    return unless(amounts[:2] == amounts[2:], f"CPU request {actual[0]}, memory limit {actual[1]}")


def _judge_autoscaler(app: App) -> str:
    if "cpu" not in (_server(app, "web").get("resources") or {}).get("requests", {}):
        return "its pods request no CPU, so their utilization is unknown"
    for autoscaler in app.world.objects("horizontalpodautoscalers.autoscaling", app["app"]):
        spec = autoscaler["spec"]
        actual = spec["scaleTargetRef"]["name"], spec.get("minReplicas"), spec["maxReplicas"]
        if actual == (app["web"], int(app["replicas"]), 6):
            sources = [
                m.get("resource") or m.get("containerResource") or {}
                for m in spec.get("metrics", ())
            ]
            targets = [(s.get("name"), s.get("target", {}).get("type")) for s in sources]
            by_cpu = not targets or ("cpu", "Utilization") in targets  # the default metric
            return unless(by_cpu, "it scales by another metric")
    return "there is no such autoscaler"


def _judge_strategy(app: App) -> str:
    spec = _deployment(app, "web")["spec"]
    rolling = spec["strategy"].get("rollingUpdate") or {}
    limit = str(rolling.get("maxUnavailable", "100%"))
    # A percentage is rounded down, but the controller takes one pod if it may not add any.
    unavailable = int(limit[:-1]) * spec["replicas"] // 100 if "%" in limit else int(limit)
    can_surge = rolling.get("maxSurge") not in (0, "0%")
    return unless(can_surge and not unavailable, "an update may remove ready pods")


def _judge_route(app: App) -> str:
    addresses = _get(app, GATEWAYS, "edge")["status"].get("addresses")
    if not addresses:
        return "the Gateway edge has no address"
    return _visit(app, f"--header 'Host: <app>.test' http://{addresses[0]['value']}")


def _judge_canary(app: App) -> str:
    if _get(app, "deployments.apps", f"{app['app']}-canary")["spec"]["replicas"] != 1:
        return "it does not have exactly one replica"
    behind = str(_get(app, "endpoints", "web").get("subsets"))
    if f"{app['app']}-canary-" not in behind or f"{app['web']}-" not in behind:
        return "the Service does not lead to both Deployments"
    return next(
        filter(None, (_visit(app, f"http://{pod['status']['podIP']}:<port>")
                      for pod in _pods(app, f"{app['app']}-canary"))), ""
    )  # fmt: skip


def _pod_logs(app: App, pod: _Json, container: str = "") -> str:
    return "".join(node.logs(instance.id) for node, instance in _instances(app, pod, container))


def _judge_job(app: App) -> str:
    job = _get(app, "jobs.batch", "report")
    if not job["status"].get("succeeded"):
        return "it has not succeeded"
    if app["price"] in json.dumps(job["spec"]["template"]["spec"]):
        return "it has its own copy of the price, and does not read the catalog"
    logs = "".join(
        _pod_logs(app, pod)
        for pod in app.world.objects("pods", app["app"])
        if pod["metadata"]["name"].startswith("report-") and pod["status"]["phase"] == "Succeeded"
    )
    return unless(app["price"] in logs, "its log does not show the catalog")


def _judge_cron_job(app: App) -> str:
    spec = _get(app, "cronjobs.batch", "cleanup")["spec"]
    if spec.get("suspend") or not re.fullmatch(r"30 +0?2( +\*){3}", spec["schedule"].strip()):
        return "it would not run then"
    if not _runs(spec["jobTemplate"]["spec"]["template"]["spec"], r"date( [-+].*)?"):
        return "it does not run `date` in busybox"
    return unless(spec["concurrencyPolicy"] == "Forbid", "a run may overlap or end another")


def _judge_daemon_set(app: App) -> str:
    agent = _get(app, "daemonsets.apps", "agent")
    status, spec = agent["status"], agent["spec"]["template"]["spec"]
    if not _runs(spec, "sleep (1d|24h|86400)"):
        return "it does not run `sleep 1d` in busybox"
    ready, nodes = status.get("numberReady", 0), len(app.world.objects("nodes", ""))
    return unless(ready == nodes, f"it has a ready pod on {ready} of {nodes} nodes")


def _judge_sidecar(app: App) -> str:
    def is_logged() -> bool:
        return any(order in _pod_logs(app, pod, "audit") for pod in _pods(app, app["api"]))

    if not any(_instances(app, pod, "audit") for pod in _pods(app, app["api"])):
        return "there is no such container"
    order = secrets.token_hex(4)
    app.run("client", f"timeout 3 wget -qO- {app.scenario.url}/?{order}")
    # tail -F looks for new lines once a second.
    return unless(wait_until(is_logged, 3, every_s=0.3), "its log does not show a new order")


def _judge_custom_resource(app: App) -> str:
    coupon = _get(app, f"coupons.{app['app']}.test", "welcome")
    return unless(coupon.get("spec", {}).get("percent") == 15, "it does not give 15 percent")


ROLLED_OUT = Requirement(
    "Both Deployments are rolled out and ready, <web> with at least <replicas> pods",
    "The shop works, but the release pipeline has been waiting for its rollout for an hour.",
    _judge_rollout,
)
READINESS = Requirement(
    "A readiness probe tests the server of <web>",
    "During every update some visitors get errors.",
    partial(_judge_probe, "web", "readinessProbe"),
)
LIVENESS = Requirement(
    "A liveness probe tests the server of <api>",
    "Have the container of <api> restarted when it stops answering on /healthz.",
    partial(_judge_probe, "api", "livenessProbe"),
)
LIVENESS_ON_PATH = Requirement(
    "A liveness probe requests /healthz from the server of <api>",
    LIVENESS.symptom,
    partial(_judge_probe, "api", "livenessProbe", needs_path=True),
)
WAITS_FOR_API = Requirement(
    "The pods of <web> still wait for the Service <api> before they start",
    "After a restart of the cluster, the first orders fail.",
    lambda app: unless(
        app["api"] in str(_pod_spec(app, "web").get("initContainers")), "nothing waits for it"
    ),
)
RELEASED = Requirement(
    "The pods of <web> run the release that the pipeline sent, with RELEASE=2",
    "The new release has not reached the shop.",
    _judge_release,
)
NEW_NODE = Disturbance("All of this holds after a node joins the cluster", _add_node, _remove_node)
NEW_PODS = Disturbance("All of this holds after the pods are replaced", _replace_pods)
ON_CLAIM = Requirement(
    "The orders that were on a claim are kept, and new ones go to a claim too",
    "Whenever the API's pod is replaced, all orders are gone.",
    _judge_claim,
)
ISOLATED = Requirement(
    "Only the pods of <web> can connect to <api>",
    "A penetration tester talked to the API from another pod, without going through the shop.",
    _judge_isolation,
)
CONFINED = Requirement(
    "The pods of <web> can connect only to <api> and to DNS",
    "The web tier makes connections that it has no need for.",
    _judge_confinement,
)
HIDDEN_TOKEN = Requirement(
    "No Deployment or ConfigMap holds the token",
    "Someone who may not read Secrets knows the API's token.",
    _judge_hidden_token,
)
INGRESS = Requirement(
    "The ingress controller serves the shop for the host <app>.test",
    "The shop works inside the cluster, but not as http://<app>.test. From <client>, this should "
    "show it: sh -c 'wget -qO- --header \"Host: <app>.test\" $NODE_IP'",
    lambda app: _visit(app, "--header 'Host: <app>.test' http://$NODE_IP"),
)
ROUTE = Requirement(
    "The Gateway edge serves the shop for the host <app>.test",
    "The shop works inside the cluster, but not through the Gateway edge. From <client>, this "
    "should show it: wget -qO- --header 'Host: <app>.test' edge-nginx",
    _judge_route,
)
NODE_PORT = Requirement(
    "A node port leads to the shop",
    "Make the shop reachable on a port of every node.",
    _judge_node_port,
)
LISTS_PODS = Requirement(
    "The pods of <web> may list the pods of their namespace, and not its Secrets",
    "A plugin in <web> lists the namespace's pods through the Kubernetes API, and gets 403.",
    _judge_permissions,
)
HARDENED = Requirement(
    "<web> has no capabilities, cannot gain privileges, and has a read-only root file system",
    "Harden <web>: no capabilities, no privilege escalation, and a read-only root file system.",
    _judge_hardening,
)
RESOURCES = Requirement(
    "<web> requests 20m of CPU and is limited to 64Mi of memory",
    "Let each pod of <web> request 20m of CPU, and limit its memory to 64Mi.",
    _judge_resources,
)
AUTOSCALED = Requirement(
    "<web> scales between <replicas> and 6 pods by CPU utilization",
    "Let <web> scale automatically between <replicas> and 6 pods, by CPU utilization.",
    _judge_autoscaler,
)
NO_DOWNTIME = Requirement(
    "An update of <web> never reduces the number of ready pods",
    "Change how <web> is updated, so that it never has fewer ready pods than its replicas.",
    _judge_strategy,
)
CANARY = Requirement(
    "The Service <web> also leads to the one working pod of the Deployment <app>-canary",
    "Add a Deployment <app>-canary with one pod of the web tier, which gets a share of the "
    "requests to the Service <web>.",
    _judge_canary,
)
JOB = Requirement(
    "The Job report succeeds, and prints the catalog that the shop uses",
    "The Job report should print the catalog once, but nobody has received its result.",
    _judge_job,
)
CRON_JOB = Requirement(
    "The CronJob cleanup runs `date` daily at 02:30, unless its previous run is still active",
    "Create a CronJob cleanup that runs `date` in busybox daily at 02:30, and skips a run while "
    "the previous one is still active.",
    _judge_cron_job,
)
DAEMON_SET = Requirement(
    "One ready pod of the workload agent runs on every node",
    "Run `sleep 1d` in busybox once on every node, also on future ones. Name the workload agent.",
    _judge_daemon_set,
)
SIDECAR = Requirement(
    "The log of the container audit in the pod of <api> shows each new order",
    "Add a container named audit to the pod of <api>. Its log must show each "
    "line that is added to <data>/orders.",
    _judge_sidecar,
)
CUSTOM_RESOURCE = Requirement(
    "The coupon welcome gives 15 percent",
    "The cluster has a custom resource for coupons, in the API group <app>.test. Create a coupon "
    "named welcome that gives 15 percent.",
    _judge_custom_resource,
)
