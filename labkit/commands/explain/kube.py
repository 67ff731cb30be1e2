"""The examination of Kubernetes objects other than Pods."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import UTC, datetime

from labkit.base.kubeapi.gateway_api import GATEWAY_CLASSES, GATEWAYS
from labkit.base.kubeapi.pod_containers import (
    containers_of,
    serving_specs,
)
from labkit.base.kubeapi.pods import has_ended, is_ready, is_terminating, node_of
from labkit.base.kubeapi.workloads import WORKLOADS as OWNING_RESOURCES
from labkit.base.types import Json
from labkit.client.diagnosis.collect import APPLICATION_RESOURCES, Facts
from labkit.client.diagnosis.findings import (
    Finding,
    Section,
    quoted,
)
from labkit.client.diagnosis.health import is_recent
from labkit.client.diagnosis.helm_hooks import hook_order
from labkit.client.diagnosis.helm_releases import release_keys, release_of
from labkit.client.diagnosis.kube_connection import Walk
from labkit.client.diagnosis.kube_departed import (
    departed_pods,
    departed_warnings,
    describe_warning,
    unowned_endings,
)
from labkit.client.diagnosis.kube_facts import (
    WORKLOADS,
    Cluster,
    describe_command,
    is_system,
    key_of,
    kubectl,
    name_of,
    namespace_of,
    subject_of,
)
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.kube_health import last_transition_s, object_differences
from labkit.client.diagnosis.kube_kinds import resource_of
from labkit.client.diagnosis.kube_routes import ingress_requests
from labkit.client.diagnosis.kube_services import isolating_policies, port_findings
from labkit.client.diagnosis.kube_settings import certificate_expiry
from labkit.client.diagnosis.kube_slips import empty_selection, ingress_rewrites, route_rewrites
from labkit.client.diagnosis.kube_waits import (
    condition_message,
    last_warning,
    refusal_remedy,
    refused_drain,
    stuck_deletion,
    stuck_workload,
    unbound_claim,
)
from labkit.client.diagnosis.model import Diagnosis, alternatives, listed
from labkit.cluster.kube.ingress.routes import INGRESS_CLASS, is_managed_ingress
from labkit.cluster.kube.network_policy import KIND as POLICIES
from labkit.commands.explain import RuleGuard
from labkit.commands.explain.context import Context
from labkit.commands.explain.pods import examine_pod
from labkit.commands.explain.swarm import MACHINES

_PODS_MAX = 4
_PASSIVE = ("configmaps", "secrets", "namespaces", "nodes", POLICIES)
"""The resources that an examination of everything reaches only through those that use them."""


def top_level_keys(facts: Facts, namespace: str = "") -> Iterator[str]:
    """Yield the parts of applications, and any other object that is not as it is wanted.

    An object that a workload owns is reached through that workload.
    """
    resources = facts.stored_resources
    cluster = facts.cluster_with(*resources)
    assert cluster is not None
    for resource in resources:
        is_active = resource in APPLICATION_RESOURCES and resource not in _PASSIVE
        for obj in cluster.all(resource, namespace):
            owners = obj["metadata"].get("ownerReferences") or ()
            is_owned = any(resource_of(owner["kind"]) in OWNING_RESOURCES for owner in owners)
            if is_owned and not (is_terminating(obj) or is_system(obj)):
                continue
            is_listed = is_active and not is_system(obj)
            is_listed = is_listed or (resource == "nodes" and any(_node_conditions(obj)))
            if is_listed or _may_differ(cluster, resource, obj):
                yield key_of(resource, obj)
    for warning in unowned_endings(cluster, namespace):
        yield key_of("events", warning)


def _may_differ(cluster: Cluster, resource: str, obj: Json) -> bool:
    with RuleGuard():
        return any([*object_differences(cluster, obj), *empty_selection(cluster, resource, obj)])
    return True  # its examination reports that it could not be read


def _sample(cluster: Cluster, pods: Sequence[Json]) -> list[str]:
    """Return a few replicas: unready ones, then those that connected last, then the oldest."""

    def rank(pod: Json) -> tuple[bool, float, str]:
        rows = cluster.outbound(pod["metadata"]["uid"]) or ()
        latest_s = max((row["last_s"] for row in rows), default=0)
        return is_ready(pod), -latest_s, pod["metadata"]["creationTimestamp"]

    return [key_of("pods", pod) for pod in sorted(pods, key=rank)[:_PODS_MAX]]


def examine_object(context: Context, cluster: Cluster, key: str) -> Section:
    """Return the section of the object that has this key in the cluster's view."""
    resource, obj = key.partition("/")[0], cluster.view.value(key)
    kind, name, namespace = obj["kind"], name_of(obj), namespace_of(obj)
    section = Section(f"{kind} {name}", aspects=["state"])
    if "events" not in cluster.unreadable:
        section.aspects.append("events")
    if resource == "events" and obj in departed_warnings(cluster, namespace):
        section.title = f"removed Pod {obj['involvedObject']['name']}"
        section.findings.append(describe_warning(obj))
    elif kind == "Secret" and release_of(obj):
        section.title = f"Helm release {release_of(obj)}"
    elif resource not in APPLICATION_RESOURCES and not is_terminating(obj):
        section.needs = _sample(cluster, cluster.pods_behind(resource, obj))
    elif is_terminating(obj):
        section.findings += stuck_deletion(cluster, resource, obj, section.title)
        section.needs += [f"nodes/{node_of(obj)}"] if kind == "Pod" else []
    elif kind == "Pod":
        examine_pod(context, cluster, obj, section)
    elif kind == "Service":
        section.findings += _service(context, cluster, obj, section)
    elif kind in ("ConfigMap", "Secret", "NetworkPolicy"):
        section.needs = _sample(cluster, cluster.pods_behind(resource, obj))
    elif kind in _RULES:
        section.findings += _RULES[kind](cluster, obj, section)
    if kind in ("Ingress", "Gateway", "HTTPRoute") and not cluster.is_lab:
        section.unexamined.append("how this cluster’s own controller routes requests")
    if kind == "Namespace":
        section.needs = list(top_level_keys(context.facts, name))
    section.findings += empty_selection(cluster, resource, obj)
    section.needs += release_keys(cluster, obj)
    if namespace not in ("", "default"):
        section.title += f" in {namespace}"
    return section


def _workload(cluster: Cluster, workload: Json, section: Section) -> Iterator[Finding]:
    """Yield what holds up a workload. Pods that ended long ago and were replaced are no fault."""
    pods = cluster.owned_pods(workload)
    replaced = [pod for pod in pods if has_ended(pod) and not is_recent(last_transition_s(pod))]
    if replaced and not object_differences(cluster, workload):
        pods = [pod for pod in pods if pod not in replaced]
        reasons = listed(pod["status"].get("reason", pod["status"]["phase"]) for pod in replaced)
        text = f"{section.title} has replaced {listed(map(name_of, replaced))} ({reasons})"
        yield subject_of(workload).note(KubeKind.PODS_REPLACED, text, describe_command(replaced[0]))
    section.needs = _sample(cluster, pods)
    yield from stuck_workload(cluster, workload)
    yield from departed_pods(cluster, workload)


def _gateway(cluster: Cluster, gateway: Json, section: Section) -> Iterator[Finding]:
    """Yield a missing class. No controller then writes a condition that would tell."""
    name, classes = gateway["spec"]["gatewayClassName"], cluster.all(GATEWAY_CLASSES)
    if cluster.is_lab and name not in map(name_of, classes):
        yield subject_of(gateway).fault(
            KubeKind.UNSERVED,
            f"no controller serves {section.title}, because no GatewayClass {name} exists "
            f"(the classes: {listed(map(name_of, classes))})",
            "kubectl get gatewayclasses",
        )


def _route(cluster: Cluster, route: Json, section: Section) -> Iterator[Finding]:
    """Yield a route's missing Gateways, for which it gets no condition either."""
    parents, command = route["spec"].get("parentRefs") or (), "kubectl get gateways -A"
    if not parents:
        text = f"{section.title} has no `parentRefs`, so no Gateway serves it"
        yield subject_of(route).fault(KubeKind.UNSERVED, text, describe_command(route))
    for parent in parents:
        if parent.get("kind", "Gateway") != "Gateway" or GATEWAYS in cluster.unreadable:
            continue
        name, namespace = parent["name"], parent.get("namespace", namespace_of(route))
        key = f"{GATEWAYS}/{namespace}/{name}"
        section.needs.append(key)
        if not cluster.view.get(key):
            names = map(name_of, cluster.all(GATEWAYS, namespace))
            text = f"{section.title} names Gateway {name}, which the namespace {namespace} lacks"
            text += alternatives(name, names)
            yield subject_of(route).fault(KubeKind.MISSING_REFERENCE, text, command)
    for rule in route["spec"].get("rules") or ():
        for backend in rule.get("backendRefs") or ():
            namespace = backend.get("namespace", namespace_of(route))
            section.needs.append(f"services/{namespace}/{backend['name']}")
    yield from route_rewrites(route)


def _autoscaler(cluster: Cluster, autoscaler: Json, section: Section) -> Iterator[Finding]:
    """Yield missing requests, which the controller reports only once it has metrics."""
    target = autoscaler["spec"]["scaleTargetRef"]
    key = f"{resource_of(target['kind'])}/{namespace_of(autoscaler)}/{target['name']}"
    workload = cluster.view.value(key)
    if workload is None:
        return
    section.needs.append(key)
    # A LimitRange adds its defaults to the Pods, not to their template.
    pods = [pod for pod in cluster.owned_pods(workload) if not pod["spec"].get("resources")]
    pods = [pod for pod in pods if not (has_ended(pod) or is_terminating(pod))]
    for metric in autoscaler["spec"].get("metrics") or ():
        resource = metric.get("resource")
        if not (pods and resource and resource["target"]["type"] == "Utilization"):
            continue
        for container in serving_specs(pods[0]["spec"]):
            if resource["name"] not in container.get("resources", {}).get("requests", {}):
                yield subject_of(autoscaler).fault(
                    KubeKind.MISSING_REQUEST,
                    f"{section.title} measures {resource['name']} as a share of the request, and "
                    f"the container {container['name']} of {name_of(pods[0])} requests none: "
                    "set `resources.requests`",
                    describe_command(pods[0]),
                )


def _node(cluster: Cluster, node: Json, section: Section) -> list[Finding]:
    section.needs = [MACHINES] if cluster.is_lab else []
    return [*_node_conditions(node), *refused_drain(cluster, node)]


def _node_conditions(node: Json) -> Iterator[Finding]:
    subject, title, describe = subject_of(node), f"node {name_of(node)}", describe_command(node)
    for status in ("False", "Unknown"):
        if message := condition_message(node, "Ready", status):
            text = f"{title} is NotReady: {quoted(message)}"
            yield subject.fault(KubeKind.NODE_DOWN, text, describe)
    for kind in ("MemoryPressure", "DiskPressure"):
        if condition_message(node, kind, "True"):
            yield subject.fault(KubeKind.NODE_PRESSURE, f"{title} has {kind}", describe)
    if node.get("spec", {}).get("unschedulable"):
        text = f"{title} is cordoned, so it gets no new Pods"
        yield subject.note(KubeKind.CORDONED, text, describe)


def _budget(_: Cluster, budget: Json, section: Section) -> Iterator[Finding]:
    if budget["status"].get("expectedPods") and not budget["status"].get("disruptionsAllowed"):
        text = f"{section.title} allows no eviction now, so a drain would wait"
        yield subject_of(budget).note(KubeKind.EVICTION_REFUSED, text, describe_command(budget))


def _suspension(job: Json, section: Section) -> Iterator[Finding]:
    if job["spec"].get("suspend"):
        text = f"{section.title} is suspended, so it starts nothing"
        yield subject_of(job).doubt(KubeKind.PAUSED, text, describe_command(job))


def _cron_job(cluster: Cluster, cron_job: Json, section: Section) -> Iterator[Finding]:
    yield from _suspension(cron_job, section)
    jobs = cluster.owned("jobs.batch", cron_job)
    jobs.sort(key=lambda job: job["metadata"]["creationTimestamp"])
    section.needs = [key_of("jobs.batch", job) for job in jobs[-1:]]
    if not cron_job.get("status", {}).get("lastScheduleTime"):
        text = f"{section.title} has not run yet; its schedule is `{cron_job['spec']['schedule']}`"
        yield subject_of(cron_job).note(KubeKind.JOB_WAITS, text, describe_command(cron_job))


def _job(cluster: Cluster, job: Json, section: Section) -> Iterator[Finding]:
    yield from _suspension(job, section)
    if condition_message(job, "Complete", "True"):
        return
    subject, describe, pods = subject_of(job), describe_command(job), cluster.owned_pods(job)
    section.needs = _sample(cluster, pods)
    refusal = "" if pods else last_warning(cluster, job, "FailedCreate")
    if message := condition_message(job, "Failed", "True") or refusal:
        text = f"{section.title} does not complete: {quoted(message)}{refusal_remedy(job, message)}"
        account = re.search(r'serviceaccount "(\S+)" not found', message)
        if account and (order := hook_order(cluster, job, "ServiceAccount", account[1])):
            text += f". {order}"
        yield subject.fault(KubeKind.JOB_FAILED, text, describe)
    restarts = job["spec"]["template"]["spec"].get("restartPolicy") == "OnFailure"
    if "backoff limit" in message and restarts and not pods:
        text = (
            f"{section.title} has no Pod. With `restartPolicy: OnFailure`, a Job that gives up "
            "deletes it and its log; `Never` keeps them"
        )
        yield subject.note(KubeKind.JOB_FAILED, text, describe)
    yield from departed_pods(cluster, job)
    containers = containers_of(pods[0]) if pods else []
    if running := [
        item.name for item in containers if item.role == "container" and item.is_running
    ]:
        text = f"completes only when all its containers end, and {listed(running)} runs"
        yield subject.note(KubeKind.JOB_WAITS, f"{section.title} {text}", describe)


def _service(
    context: Context, cluster: Cluster, service: Json, section: Section
) -> Iterator[Finding]:
    if service["spec"]["type"] == "ExternalName":
        return
    section.aspects += ["selectors", "endpoints"]
    pods = [pod for pod in cluster.pods_of(service) if not has_ended(pod)]
    workloads = cluster.workloads_behind(service)
    section.needs = [*_sample(cluster, pods), *workloads]
    is_off = {workload["spec"].get("replicas") for workload in workloads.values()} == {0}
    yield from port_findings(cluster, service, pods, section, is_off=is_off)
    if len(workloads) > 1:
        names = listed(map(name_of, workloads.values()))
        text = f"{section.title} selects the Pods of several workloads: {names}"
        yield subject_of(service).note(KubeKind.SEVERAL_WORKLOADS, text, describe_command(service))
    yield from isolating_policies(cluster, service, pods, is_detailed=context.is_detailed)


def _ingress(cluster: Cluster, ingress: Json, section: Section) -> Iterator[Finding]:
    subject, namespace = subject_of(ingress), namespace_of(ingress)
    if cluster.is_lab and not is_managed_ingress(ingress):
        name = ingress["spec"].get("ingressClassName", "in its annotation")
        text = f"{section.title} has the class {name}, and the lab serves only {INGRESS_CLASS}"
        yield subject.fault(KubeKind.UNSERVED, text, "kubectl get ingressclasses")
        return
    if cluster.is_lab:
        section.aspects.append("routes")
    yield from ingress_rewrites(ingress)
    yield from _certificates(cluster, ingress, section)
    services = list(map(name_of, cluster.all("services", namespace)))
    missing = [name for name in _backend_names(ingress) if name not in services]
    for name in missing:
        text = f"{section.title} leads to Service {name}, which its namespace lacks"
        text += alternatives(name, services)
        yield subject.fault(KubeKind.MISSING_REFERENCE, text, f"{kubectl(ingress)} get services")
    is_rewritten = "rewrite-target" in str(ingress["metadata"].get("annotations"))
    for proxy, to, backend in ingress_requests(cluster, ingress):
        if backend in missing:
            continue
        section.needs.append(f"services/{namespace}/{backend}")
        path = Diagnosis("a client", to)
        Walk(cluster).to_service(path, proxy, to)
        if hop := path.failure:
            text = f"a request for {to.host}{to.path} fails: {hop.finding}"
            yield subject.fault(KubeKind.ROUTE_FAILS, text, hop.command)
        elif to.path != "/" and not is_rewritten:
            text = (
                f"{section.title} passes the path on unchanged, so {backend} must serve {to.path}"
            )
            yield subject.note(KubeKind.ROUTE_PATH, text, describe_command(ingress))


def _backend_names(ingress: Json) -> list[str]:
    backends = [ingress["spec"].get("defaultBackend") or {}]
    for rule in ingress["spec"].get("rules") or ():
        backends += [entry["backend"] for entry in rule.get("http", {}).get("paths") or ()]
    return sorted({backend["service"]["name"] for backend in backends if "service" in backend})


def _certificates(cluster: Cluster, ingress: Json, section: Section) -> Iterator[Finding]:
    subject, describe = subject_of(ingress), describe_command(ingress)
    for tls in ingress["spec"].get("tls") or ():
        name = tls.get("secretName")
        if not name or "secrets" in cluster.unreadable:
            continue
        secret = cluster.view.value(f"secrets/{namespace_of(ingress)}/{name}")
        if secret is None:
            text = f"the TLS Secret {name} of {section.title} does not exist"
            yield subject.fault(KubeKind.MISSING_REFERENCE, text, describe)
        elif (expiry := certificate_expiry(secret)) and expiry < datetime.now(UTC):
            text = (
                f"the certificate in the Secret {name} of {section.title} expired on "
                f"{expiry:%Y-%m-%d}: store a new one there"
            )
            yield subject.fault(KubeKind.CERTIFICATE_EXPIRED, text, describe)


_RULES: dict[str, Callable[[Cluster, Json, Section], Iterable[Finding]]] = {
    **dict.fromkeys((*WORKLOADS.values(), "ReplicaSet"), _workload),
    "Job": _job,
    "CronJob": _cron_job,
    "Ingress": _ingress,
    "Gateway": _gateway,
    "HTTPRoute": _route,
    "PersistentVolumeClaim": lambda cluster, claim, _: unbound_claim(cluster, claim),
    "Node": _node,
    "PodDisruptionBudget": _budget,
    "HorizontalPodAutoscaler": _autoscaler,
}
