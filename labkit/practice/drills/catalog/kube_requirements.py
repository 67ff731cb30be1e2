"""What the shop must do on Kubernetes: the requirements, and the goals of the build-it tasks."""

from __future__ import annotations

import json
import re
import secrets
import shlex
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from itertools import product
from typing import Any

from labkit.base.kubeapi.gateway_api import GATEWAYS
from labkit.base.kubeapi.quantity import exact
from labkit.base.polling import wait_until
from labkit.lessons.checks.checks import Verdict, eventually, expect, expect_all
from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.checks.state.errors import CannotJudge, Missing
from labkit.lessons.checks.state.leaks import leaks_in_namespace
from labkit.lessons.checks.state.permissions import Permission, permissions_of
from labkit.lessons.checks.state.reachability import other_destinations, other_sources
from labkit.lessons.checks.state.world import World
from labkit.practice.drills.catalog.shop import (
    READ_ONLY,
    RECOVERY_S,
    expect_no_capabilities,
    expect_none,
    expect_order,
    notices_outage,
    shop_url,
    tokens_of,
)
from labkit.practice.drills.instances import Shell
from labkit.practice.drills.model import App, Disturbance, Goal, fill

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


def connects(app: App, role: str, address: str, port: str) -> bool:
    """Return whether the first pod of a role can open a TCP connection."""
    script = fill(f"timeout 1 nc {address} {port} -e true", app.values)
    return not app.shells(role)[0](["sh", "-c", script]).exit_code


def require_proxy_image(app: App) -> None:
    """Raise CannotJudge if nginx, which serves Ingresses and Gateways, lacks its image."""
    for pod in app.world.objects("pods", "ingress-nginx"):
        for status in pod["status"].get("containerStatuses", ()):
            reason = status["state"].get("waiting", {}).get("reason")
            if reason in ("ErrImagePull", "ImagePullBackOff"):
                raise CannotJudge(
                    f"the lab cannot pull {status['image']} for its ingress controller"
                )


def _visit(app: App, arguments: str) -> Verdict:
    """Request the catalog from the client pod: once, which fails quickly, and then many times."""
    page = app.run("client", f"timeout 3 wget -qO- {arguments}")[0]
    found = page.output.strip()[:200] or "no response"
    first = expect(app["item"] in page.stdout, expected="the catalog", found=found)
    return first and app.expect_available(arguments, "<item>")


def _judge_rollout(app: App) -> Iterator[Verdict]:
    for role, minimum in (("api", 1), ("web", int(app["replicas"]))):
        deployment = _deployment(app, role)
        status, desired = deployment["status"], max(deployment["spec"]["replicas"], minimum)
        counts = [status.get(key, 0) for key in ("updatedReplicas", "readyReplicas", "replicas")]
        is_observed = status.get("observedGeneration") == deployment["metadata"]["generation"]
        yield expect(
            counts == [desired] * 3 and is_observed,
            expected=f"{desired} of <{role}>, all up to date and ready",
            found=f"its status counts {counts[2]}: {counts[0]} up to date, {counts[1]} ready",
        )
        yield expect(
            not deployment["spec"].get("paused"),
            expected=f"<{role}> would roll out its next change",
            found="it is paused",
        )


def _replace_pods(app: App) -> None:
    def has_recovered() -> bool:
        with suppress(Missing):
            is_replaced = len(pods().keys() - before.keys()) >= sum(before.values())
            return is_replaced and (is_stuck or ROLLED_OUT.verdict(app).passed)
        return False

    def pods() -> dict[str, bool]:
        """Return the pods that the Deployments have made, and whether each still has an owner."""
        return {
            pod["name"]: bool(pod.get("ownerReferences"))
            for pod in (pod["metadata"] for role in ("web", "api") for pod in _pods(app, app[role]))
            if "pod-template-hash" in pod.get("labels", {})
        }

    before, is_stuck = pods(), not ROLLED_OUT.verdict(app).passed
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


def _judge_release(app: App) -> Verdict:
    return expect_all(
        [result.stdout.strip() for result in app.run("web", "echo $RELEASE")],
        lambda release: release == "2",
        expected="RELEASE=2",
        describe=lambda release: f"RELEASE={release}" if release else "the previous release",
    )


def _judge_probe(role: str, kind: str, app: App, *, needs_path: bool = False) -> Iterator[Verdict]:
    server = _server(app, role)
    probe = server.get(kind) or {}
    yield expect(probe, expected=f"a {kind}", found="there is none")
    port = app["port" if role == "web" else "api_port"]
    if "exec" in probe:
        command = probe["exec"].get("command") or ["false"]
        yield expect(
            port in str(command) or "PORT" in str(command),
            expected=f"a connection to port {port}",
            found=f"`{shlex.join(command)}` does not connect to the server",
        )
        shell = app.shells(role)[0]
        can_fail = notices_outage(shell, command)
        if not can_fail and not needs_path:
            # A test of the port alone must at least fail where no server runs.
            elsewhere = app.shells("client")[0](["timeout", "5", "env", f"PORT={port}", *command])
            can_fail = bool(elsewhere.exit_code) and not shell(["timeout", "5", *command]).exit_code
        yield expect(
            can_fail,
            expected="a command that succeeds only while the server answers",
            found=f"the result of `{shlex.join(command)}` does not follow the server's",
        )
        return
    handler = probe.get("httpGet") or probe.get("tcpSocket") or {}
    named = {entry.get("name"): entry["containerPort"] for entry in server.get("ports") or ()}
    probed = str(named.get(handler.get("port"), handler.get("port")))
    variables = {entry["name"]: entry.get("value") for entry in server.get("env") or ()}
    yield expect(
        probed in (port, variables.get("PORT")),  # the server may have moved to the probe's port
        expected="the server's port",
        found=f"it does not connect to the server, but to port {probed}",
    )
    paths = ("/healthz",) if needs_path else ("/healthz", "/")
    path = "/" + handler.get("path", "").partition("?")[0].lstrip("/")
    found = f"a request for {path}" if "httpGet" in probe else "only a TCP connection"
    yield expect(path in paths, expected="a request for /healthz", found=found)


def _expect_command(pod_spec: _Json, pattern: str, expected: str) -> Verdict:
    """Return whether a busybox container's command, given directly or to a shell, matches."""
    pattern = rf"`(\S*sh -\w*c )?(exec )?(\S*/)?{pattern}\s*(;.*)?` in (\S*/)?busybox([:@]\S*)?"
    commands = []
    for container in pod_spec["containers"]:
        line = " ".join([*container.get("command", ()), *container.get("args", ())]).strip()
        commands.append(f"`{line}` in {container['image']}")
    is_run = any(re.fullmatch(pattern, command) for command in commands)
    return expect(is_run, expected=f"`{expected}` in busybox", found=", ".join(commands))


def _judge_waiting(app: App) -> Verdict:
    containers = _pod_spec(app, "web").get("initContainers")
    return expect(
        app["api"] in str(containers),
        expected="an init container that names <api>",
        found="nothing waits for it",
    )


def _judge_claim(app: App) -> Iterator[Verdict]:
    volumes = _pod_spec(app, "api").get("volumes") or ()
    claims = {volume["name"] for volume in volumes if "persistentVolumeClaim" in volume}
    directory = app.run("api", 'echo "$DATA_DIR/"')[0].stdout.strip()
    is_on_claim = any(
        mount["name"] in claims and directory.startswith(mount["mountPath"].rstrip("/") + "/")
        for mount in _server(app, "api").get("volumeMounts", ())
    )
    yield expect(
        is_on_claim,
        expected="the orders are on a claim",
        found=f"they are in {directory}, which would be lost with the pod",
    )
    namespace = app.world.object("namespaces", app["app"], "")
    if HISTORY in namespace["metadata"].get("annotations", {}):
        yield expect_order(app, "<first_order>", "the earlier orders are missing")


def _running_pods(app: App, role: str) -> list[_Json]:
    if pods := list(_pods(app, app[role])):
        return pods
    raise Missing(f"{app[role]} runs", found=f"{app[role]} is not running")


def _judge_isolation(app: App) -> Iterator[Verdict]:
    expected = "connections only from the pods of <web>"
    for pod in _running_pods(app, "api"):
        others = other_sources(app.world, pod, int(app["api_port"]), _intended_pods(app, "web"))
        yield expect_none(others, expected)
        is_open = connects(app, "client", pod["status"]["podIP"], "<api_port>")
        yield expect(not is_open, expected=expected, found="<client> can connect to it")


def _intended_pods(app: App, role: str) -> list[_Json]:
    """Return the pods of a tier, and its template, as another fault may keep them from running."""
    labels = _deployment(app, role)["spec"]["template"]["metadata"]["labels"]
    template = {"metadata": {"name": app[role], "namespace": app["app"], "labels": labels}}
    return [*_pods(app, app[role]), template]


def _judge_confinement(app: App) -> Iterator[Verdict]:
    expected = "connections only to <api> and to DNS"
    for pod in _running_pods(app, "web"):
        yield expect_none(other_destinations(app.world, pod, _intended_pods(app, "api")), expected)
    is_open = connects(app, "web", "$KUBERNETES_SERVICE_HOST", "443")
    yield expect(not is_open, expected=expected, found="they can connect to the API server")


def _judge_hidden_token(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        _deployment(app, role)  # without the Deployments, there is nothing to examine
    for token in tokens_of(app):
        leaks = leaks_in_namespace(app.world, token, app["app"])
        yield expect_none(leaks, "the token only in a Secret")


def _judge_node_port(app: App) -> Verdict:
    ports = []
    for service in app.world.objects("services", app["app"]):
        ports += [p["nodePort"] for p in service["spec"].get("ports", ()) if "nodePort" in p]
    return expect(
        any(_visit(app, f"http://$NODE_IP:{port}").passed for port in ports),
        expected="the catalog on a node port",
        found=f"no node port leads to the shop; the Services have {ports or 'none'}",
    )


def _judge_permissions(app: App) -> Iterator[Verdict]:
    account = _pod_spec(app, "web").get("serviceAccountName") or "default"
    granted = sorted(permissions_of(app.world, account, app["app"]))
    needed = Permission(app["app"], "", "pods", "list")
    yield expect(
        any(permission.covers(needed) for permission in granted),
        expected=f"the ServiceAccount {account} may {needed}",
        found=f"it may not list pods; it may {', '.join(map(str, granted)) or 'do nothing'}",
    )
    for permission, verb in product(granted, ("get", "list", "watch")):
        reading = Permission(app["app"], "", "secrets", verb, permission.name)
        yield expect(
            not permission.covers(reading),
            expected="no access to Secrets",
            found=f"it may {permission}",
        )


def _judge_hardening(app: App) -> Iterator[Verdict]:
    yield expect_no_capabilities(app)
    yield expect_all(
        app.run("web", "grep NoNewPrivs /proc/1/status"),
        lambda status: "1" in status.stdout,
        expected="no privilege escalation",
        describe=lambda _: "it can gain privileges",
    )
    yield READ_ONLY.verdict(app)


def _judge_resources(app: App) -> Verdict:
    resources = _server(app, "web").get("resources") or {}
    cpu = resources.get("requests", {}).get("cpu", "0")
    memory = resources.get("limits", {}).get("memory", "0")
    return expect(
        exact(cpu) == exact("20m") and exact(memory) == exact("64Mi"),
        expected="CPU request 20m, memory limit 64Mi",
        found=f"CPU request {cpu}, memory limit {memory}",
    )


def _judge_autoscaler(app: App) -> Iterator[Verdict]:
    requests = (_server(app, "web").get("resources") or {}).get("requests", {})
    yield expect(
        "cpu" in requests,
        expected="a CPU request",
        found="its pods request no CPU, so their utilization is unknown",
    )
    autoscalers = app.world.objects("horizontalpodautoscalers.autoscaling", app["app"])
    specs = [a["spec"] for a in autoscalers if a["spec"]["scaleTargetRef"]["name"] == app["web"]]
    yield expect(len(specs) == 1, expected="one autoscaler for <web>", found=len(specs))
    [spec] = specs
    bounds = f"{spec.get('minReplicas')} to {spec['maxReplicas']}"
    yield expect(bounds == f"{app['replicas']} to 6", expected="<replicas> to 6", found=bounds)
    targets = []
    for metric in spec.get("metrics", ()):
        source = metric.get("resource") or metric.get("containerResource") or {}
        targets.append(f"{source.get('name')} {source.get('target', {}).get('type')}")
    by_cpu = not targets or "cpu Utilization" in targets  # the default metric
    yield expect(by_cpu, expected="CPU utilization", found=f"another metric: {', '.join(targets)}")


def _judge_strategy(app: App) -> Verdict:
    spec = _deployment(app, "web")["spec"]
    rolling = spec["strategy"].get("rollingUpdate") or {}
    limit = str(rolling.get("maxUnavailable", "100%"))
    # A percentage is rounded down, but the controller takes one pod if it may not add any.
    unavailable = int(limit[:-1]) * spec["replicas"] // 100 if "%" in limit else int(limit)
    can_surge = rolling.get("maxSurge") not in (0, "0%")
    return expect(
        can_surge and not unavailable,
        expected="an update adds a pod before it removes one",
        found=f"it may remove ready pods: {json.dumps(spec['strategy'])}",
    )


def _judge_ingress(app: App) -> Verdict:
    require_proxy_image(app)
    return _visit(app, "--header 'Host: <app>.test' http://$NODE_IP")


def _judge_route(app: App) -> Iterator[Verdict]:
    require_proxy_image(app)
    addresses = _get(app, GATEWAYS, "edge")["status"].get("addresses")
    yield expect(addresses, expected="an address", found="the Gateway edge has no address")
    yield _visit(app, f"--header 'Host: <app>.test' http://{addresses[0]['value']}")


def _judge_canary(app: App) -> Iterator[Verdict]:
    canary = f"{app['app']}-canary"
    replicas = _get(app, "deployments.apps", canary)["spec"]["replicas"]
    yield expect(replicas == 1, expected="one replica", found=replicas)
    behind = {}
    for subset in _get(app, "endpoints", "web").get("subsets") or ():
        for address in subset.get("addresses", ()):
            behind[address.get("targetRef", {}).get("name", "")] = address["ip"]
    for deployment in (app["web"], canary):
        pods = [name for name in behind if name.startswith(f"{deployment}-")]
        yield expect(
            pods,
            expected=f"a ready pod of {deployment} behind the Service",
            found=f"it does not lead to both Deployments, but to {', '.join(behind) or 'no pod'}",
        )
        yield _visit(app, f"http://{behind[pods[0]]}:<port>")


def _pod_logs(app: App, pod: _Json, container: str = "") -> str:
    return "".join(node.logs(instance.id) for node, instance in _instances(app, pod, container))


def _judge_job(app: App) -> Iterator[Verdict]:
    job = _get(app, "jobs.batch", "report")
    status = job["status"]
    yield expect(
        status.get("succeeded"),
        expected="a pod that has succeeded",
        found=f"{status.get('active', 0)} active, {status.get('failed', 0)} failed",
    )
    yield expect(
        app["price"] not in json.dumps(job["spec"]["template"]["spec"]),
        expected="it reads the shop's catalog",
        found="it has its own copy of the price, and does not read the catalog",
    )
    logs = "".join(
        _pod_logs(app, pod)
        for pod in app.world.objects("pods", app["app"])
        if pod["metadata"]["name"].startswith("report-") and pod["status"]["phase"] == "Succeeded"
    )
    yield expect(
        app["price"] in logs,
        expected="the catalog in its log",
        found=logs.strip()[-200:] or "an empty log",
    )


def _judge_cron_job(app: App) -> Iterator[Verdict]:
    spec = _get(app, "cronjobs.batch", "cleanup")["spec"]
    yield expect(not spec.get("suspend"), expected="an active CronJob", found="it is suspended")
    is_on_time = re.fullmatch(r"30 +0?2( +\*){3}", spec["schedule"].strip())
    yield expect(is_on_time, expected="daily at 02:30", found=f"the schedule `{spec['schedule']}`")
    yield _expect_command(
        spec["jobTemplate"]["spec"]["template"]["spec"], r"date( [-+].*)?", "date"
    )
    policy = spec["concurrencyPolicy"]
    yield expect(
        policy == "Forbid",
        expected="no run overlaps or ends another",
        found=f"concurrencyPolicy is {policy}",
    )


def _judge_daemon_set(app: App) -> Iterator[Verdict]:
    agent = _get(app, "daemonsets.apps", "agent")
    yield _expect_command(agent["spec"]["template"]["spec"], "sleep (1d|24h|86400)", "sleep 1d")
    ready, nodes = agent["status"].get("numberReady", 0), len(app.world.objects("nodes", ""))
    yield expect(
        ready == nodes,
        expected="a ready pod on every node",
        found=f"it has a ready pod on {ready} of {nodes} nodes",
    )


def _judge_sidecar(app: App) -> Iterator[Verdict]:
    def is_logged() -> Verdict:
        log = "".join(_pod_logs(app, pod, "audit") for pod in _pods(app, app["api"]))
        return expect(
            order in log,
            expected=f"the new order {order} in its log",
            found=f"the log ends with {log[-60:]!r}",
        )

    exists = any(_instances(app, pod, "audit") for pod in _pods(app, app["api"]))
    yield expect(exists, expected="a container named audit", found="there is no such container")
    order = secrets.token_hex(4)
    yield _visit(app, f"{shop_url(app)}/?{order}")
    yield eventually(is_logged, 3)  # tail -F looks for new lines once a second


def _judge_custom_resource(app: App) -> Verdict:
    percent = _get(app, f"coupons.{app['app']}.test", "welcome").get("spec", {}).get("percent")
    return expect(percent == 15, expected="15 percent", found=f"spec.percent is {percent}")


ROLLED_OUT = Goal(
    "Both Deployments are rolled out and ready, <web> with at least <replicas> pods",
    "The shop works, but the release pipeline has been waiting for its rollout for an hour.",
    _judge_rollout,
)
READINESS = Goal(
    "A readiness probe tests the server of <web>",
    "During every update some visitors get errors.",
    partial(_judge_probe, "web", "readinessProbe"),
)
LIVENESS = Goal(
    "A liveness probe tests the server of <api>",
    "Have the container of <api> restarted when it stops answering on /healthz.",
    partial(_judge_probe, "api", "livenessProbe"),
)
LIVENESS_ON_PATH = Goal(
    "A liveness probe requests /healthz from the server of <api>",
    LIVENESS.symptom,
    partial(_judge_probe, "api", "livenessProbe", needs_path=True),
)
WAITS_FOR_API = Goal(
    "The pods of <web> still wait for the Service <api> before they start",
    "After a restart of the cluster, the first orders fail.",
    _judge_waiting,
)
RELEASED = Goal(
    "The pods of <web> run the release that the pipeline sent, with RELEASE=2",
    "The new release has not reached the shop.",
    _judge_release,
)
NEW_NODE = Disturbance("All of this holds after a node joins the cluster", _add_node, _remove_node)
NEW_PODS = Disturbance("All of this holds after the pods are replaced", _replace_pods)
ON_CLAIM = Goal(
    "The orders that were on a claim are kept, and new ones go to a claim too",
    "Whenever the API's pod is replaced, all orders are gone.",
    _judge_claim,
)
ISOLATED = Goal(
    "Only the pods of <web> can connect to <api>",
    "A penetration tester talked to the API from another pod, without going through the shop.",
    _judge_isolation,
)
CONFINED = Goal(
    "The pods of <web> can connect only to <api> and to DNS",
    "The web tier makes connections that it has no need for.",
    _judge_confinement,
)
HIDDEN_TOKEN = Goal(
    "No workload or ConfigMap holds the token",
    "Someone who may not read Secrets knows the API's token.",
    _judge_hidden_token,
)
INGRESS = Goal(
    "The ingress controller serves the shop for the host <app>.test",
    "The shop works inside the cluster, but not as http://<app>.test. From <client>, this should "
    "show it: sh -c 'wget -qO- --header \"Host: <app>.test\" $NODE_IP'",
    _judge_ingress,
)
ROUTE = Goal(
    "The Gateway edge serves the shop for the host <app>.test",
    "The shop works inside the cluster, but not through the Gateway edge. From <client>, this "
    "should show it: wget -qO- --header 'Host: <app>.test' edge-nginx",
    _judge_route,
)
NODE_PORT = Goal(
    "A node port leads to the shop",
    "Make the shop reachable on a port of every node.",
    _judge_node_port,
)
LISTS_PODS = Goal(
    "The pods of <web> may list the pods of their namespace, and not read its Secrets",
    "A plugin in <web> lists the namespace's pods through the Kubernetes API, and gets 403.",
    _judge_permissions,
)
HARDENED = Goal(
    "<web> has no capabilities, cannot gain privileges, and has a read-only root file system",
    "Harden <web>: no capabilities, no privilege escalation, and a read-only root file system.",
    _judge_hardening,
)
RESOURCES = Goal(
    "<web> requests 20m of CPU and is limited to 64Mi of memory",
    "Let each pod of <web> request 20m of CPU, and limit its memory to 64Mi.",
    _judge_resources,
)
AUTOSCALED = Goal(
    "<web> scales between <replicas> and 6 pods by CPU utilization",
    "Let <web> scale automatically between <replicas> and 6 pods, by CPU utilization.",
    _judge_autoscaler,
)
NO_DOWNTIME = Goal(
    "An update of <web> never reduces the number of ready pods",
    "Change how <web> is updated, so that it never has fewer ready pods than its replicas.",
    _judge_strategy,
)
CANARY = Goal(
    "The Service <web> also leads to the one working pod of the Deployment <app>-canary",
    "Add a Deployment <app>-canary with one pod of the web tier, which gets a share of the "
    "requests to the Service <web>.",
    _judge_canary,
)
JOB = Goal(
    "The Job report succeeds, and prints the catalog that the shop uses",
    "The Job report should print the catalog once, but nobody has received its result.",
    _judge_job,
)
CRON_JOB = Goal(
    "The CronJob cleanup runs `date` daily at 02:30, unless its previous run is still active",
    "Create a CronJob cleanup that runs `date` in busybox daily at 02:30, and skips a run while "
    "the previous one is still active.",
    _judge_cron_job,
)
DAEMON_SET = Goal(
    "One ready pod of the workload agent runs on every node",
    "Run `sleep 1d` in busybox once on every node, also on future ones. Name the workload agent.",
    _judge_daemon_set,
)
SIDECAR = Goal(
    "The log of the container audit in the pod of <api> shows each new order",
    "Add a container named audit to the pod of <api>. Its log must show each "
    "line that is added to <data>/orders.",
    _judge_sidecar,
)
CUSTOM_RESOURCE = Goal(
    "The coupon welcome gives 15 percent",
    "The cluster has a custom resource for coupons, in the API group <app>.test. Create a coupon "
    "named welcome that gives 15 percent.",
    _judge_custom_resource,
)
