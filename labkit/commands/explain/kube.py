"""The examination of Kubernetes objects other than Pods."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from labkit.base.kubeapi.gateway_api import GATEWAY_CLASSES, GATEWAYS
from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.pods import has_ended, is_ready, is_terminating, node_of
from labkit.base.kubeapi.workloads import WORKLOADS as OWNING_RESOURCES
from labkit.base.types import Json
from labkit.client.diagnosis.collect import APPLICATION_RESOURCES, Facts
from labkit.client.diagnosis.findings import Finding, Section, doubt, note, quoted, unsettled
from labkit.client.diagnosis.health import is_recent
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
    is_system,
    key_of,
    kubectl,
    labels_of,
    name_of,
    namespace_of,
)
from labkit.client.diagnosis.kube_health import is_starting, last_transition_s, object_differences
from labkit.client.diagnosis.kube_kinds import resource_of
from labkit.client.diagnosis.kube_routes import ingress_requests
from labkit.client.diagnosis.kube_slips import empty_selection, ingress_rewrites, route_rewrites
from labkit.client.diagnosis.kube_waits import (
    condition_message,
    last_warning,
    refused_drain,
    stuck_deletion,
    stuck_workload,
    unbound_claim,
)
from labkit.client.diagnosis.model import Destination, Diagnosis, alternatives, listed
from labkit.cluster.kube.ingress.routes import INGRESS_CLASS, is_managed_ingress
from labkit.cluster.kube.network_policy import KIND as POLICIES
from labkit.commands.advice import RuleGuard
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
            is_listed = is_listed or (resource == "nodes" and any(_node(obj, "")))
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
    describe = f"{kubectl(obj)} describe {kind.lower()} {name}"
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
    elif resource in WORKLOADS or kind == "ReplicaSet":
        section.findings += _workload(cluster, obj, section)
    elif kind in ("Job", "CronJob"):
        section.findings += _job(cluster, obj, section, describe)
    elif kind == "Service":
        section.findings += _service(context, cluster, obj, section, describe)
    elif kind == "Ingress":
        section.findings += _ingress(cluster, obj, section, describe)
    elif kind == "PersistentVolumeClaim":
        section.findings += unbound_claim(cluster, obj)
    elif kind == "Node":
        section.needs = [MACHINES] if cluster.is_lab else []
        section.findings += [*_node(obj, describe), *refused_drain(cluster, obj)]
    elif kind in ("ConfigMap", "Secret", "NetworkPolicy"):
        section.needs = _sample(cluster, cluster.pods_behind(resource, obj))
    elif kind == "PodDisruptionBudget" and obj["status"].get("expectedPods"):
        if not obj["status"].get("disruptionsAllowed"):
            text = f"{section.title} allows no eviction now, so a drain would wait"
            section.findings.append(note(text, describe))
    elif kind == "Gateway":
        section.findings += _gateway(cluster, obj, section)
    elif kind == "HTTPRoute":
        section.findings += [*_route(cluster, obj, section), *route_rewrites(obj)]
    elif kind == "HorizontalPodAutoscaler":
        section.findings += _autoscaler(cluster, obj, section)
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
        yield note(text, f"{kubectl(workload)} describe pod {name_of(replaced[0])}")
    section.needs = _sample(cluster, pods)
    yield from stuck_workload(cluster, workload, workload["kind"])
    yield from departed_pods(cluster, workload)


def _gateway(cluster: Cluster, gateway: Json, section: Section) -> Iterator[Finding]:
    """Yield a missing class. No controller then writes a condition that would tell."""
    name, classes = gateway["spec"]["gatewayClassName"], cluster.all(GATEWAY_CLASSES)
    if cluster.is_lab and name not in map(name_of, classes):
        yield Finding(
            f"no controller serves {section.title}, because no GatewayClass {name} exists "
            f"(the classes: {listed(map(name_of, classes))})",
            "kubectl get gatewayclasses",
        )


def _route(cluster: Cluster, route: Json, section: Section) -> Iterator[Finding]:
    """Yield a route's missing Gateways, for which it gets no condition either."""
    parents, command = route["spec"].get("parentRefs") or (), "kubectl get gateways -A"
    if not parents:
        text = f"{section.title} has no `parentRefs`, so no Gateway serves it"
        yield Finding(text, f"{kubectl(route)} describe httproute {name_of(route)}")
    for parent in parents:
        if parent.get("kind", "Gateway") != "Gateway" or GATEWAYS in cluster.unreadable:
            continue
        name, namespace = parent["name"], parent.get("namespace", namespace_of(route))
        key = f"{GATEWAYS}/{namespace}/{name}"
        section.needs.append(key)
        if not cluster.view.get(key):
            names = map(name_of, cluster.all(GATEWAYS, namespace))
            text = f"{section.title} names Gateway {name}, which the namespace {namespace} lacks"
            yield Finding(text + alternatives(name, names), command)
    for rule in route["spec"].get("rules") or ():
        for backend in rule.get("backendRefs") or ():
            namespace = backend.get("namespace", namespace_of(route))
            section.needs.append(f"services/{namespace}/{backend['name']}")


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
        for container in pods[0]["spec"]["containers"]:
            if resource["name"] not in container.get("resources", {}).get("requests", {}):
                yield Finding(
                    f"{section.title} measures {resource['name']} as a share of the request, and "
                    f"the container {container['name']} of {name_of(pods[0])} requests none: "
                    "set `resources.requests`",
                    f"{kubectl(workload)} describe pod {name_of(pods[0])}",
                )


def _node(node: Json, describe: str) -> Iterator[Finding]:
    for status in ("False", "Unknown"):
        if message := condition_message(node, "Ready", status):
            yield Finding(f"node {name_of(node)} is NotReady: {quoted(message)}", describe)
    for kind in ("MemoryPressure", "DiskPressure"):
        if condition_message(node, kind, "True"):
            yield Finding(f"node {name_of(node)} has {kind}", describe)
    if node.get("spec", {}).get("unschedulable"):
        yield note(f"node {name_of(node)} is cordoned, so it gets no new Pods", describe)


def _job(cluster: Cluster, job: Json, section: Section, describe: str) -> Iterator[Finding]:
    if job["spec"].get("suspend"):
        yield doubt(f"{section.title} is suspended, so it starts nothing", describe)
    if "schedule" in job["spec"]:
        jobs = cluster.owned("jobs.batch", job)
        jobs.sort(key=lambda item: item["metadata"]["creationTimestamp"])
        section.needs = [key_of("jobs.batch", item) for item in jobs[-1:]]
        if not job.get("status", {}).get("lastScheduleTime"):
            schedule = job["spec"]["schedule"]
            yield note(f"{section.title} has not run yet; its schedule is `{schedule}`", describe)
    elif not condition_message(job, "Complete", "True"):
        pods = cluster.owned_pods(job)
        section.needs = _sample(cluster, pods)
        refusal = "" if pods else last_warning(cluster, job, "FailedCreate")
        if message := condition_message(job, "Failed", "True") or refusal:
            yield Finding(f"{section.title} does not complete: {quoted(message)}", describe)
        restarts = job["spec"]["template"]["spec"].get("restartPolicy") == "OnFailure"
        if "backoff limit" in message and restarts and not pods:
            text = "With `restartPolicy: OnFailure`, a Job that gives up deletes it and its log"
            yield note(f"{section.title} has no Pod. {text}; `Never` keeps them", describe)
        yield from departed_pods(cluster, job)
        for pod in pods[:1]:
            statuses = pod["status"].get("containerStatuses") or ()
            running = [status["name"] for status in statuses if "running" in status["state"]]
            if running:
                text = f"completes only when all its containers end, and {listed(running)} runs"
                yield note(f"{section.title} {text}", describe)


def _service(
    context: Context, cluster: Cluster, service: Json, section: Section, describe: str
) -> Iterator[Finding]:
    spec, namespace = service["spec"], namespace_of(service)
    if spec["type"] == "ExternalName":
        return
    section.aspects += ["selectors", "endpoints"]
    pods = [pod for pod in cluster.pods_of(service) if not has_ended(pod)]
    workloads = {}
    for resource in WORKLOADS:
        for workload in cluster.all(resource, namespace):
            labels = labels_of(workload["spec"]["template"])
            if spec.get("selector") and spec["selector"].items() <= labels.items():
                workloads[key_of(resource, workload)] = workload
    section.needs = [*_sample(cluster, pods), *workloads]
    failures = []
    for port in spec.get("ports") or ():
        to = Destination(name_of(service), port["port"], port["protocol"].lower())
        path = Diagnosis("a client", to)
        Walk(cluster, follows_routes=False).to_service(path, service, to)
        failures.append(path.failure)
        listener = next((hop for hop in path.hops if hop.name == "listener"), None)
        if listener and listener.status == "unknown":
            section.unexamined.append(
                "whether anything listens at a Service’s targetPort, because the sockets "
                "cannot be seen from here"
            )
            yield from _undeclared_target(service, port, pods, listener.command)
        elif listener:
            section.aspects.append("listening sockets")
    is_off = workloads and all(item["spec"].get("replicas") == 0 for item in workloads.values())
    is_early = bool(pods) and all(not is_ready(pod) and is_starting(cluster, pod) for pod in pods)
    for hop in filter(None, failures):
        if is_early and hop.name == "endpoints":
            yield unsettled(hop.finding, hop.command)
        # A headless Service only gives names, so its ports need not be in use.
        elif spec.get("clusterIP") != "None" or hop.name == "endpoints":
            yield Finding(hop.finding, hop.command, all(failures) and not is_off)
    if len(workloads) > 1:
        names = listed(map(name_of, workloads.values()))
        yield note(f"{section.title} selects the Pods of several workloads: {names}", describe)
    for policy in cluster.all(POLICIES, namespace):
        rules = policy["spec"]
        is_isolating = "Ingress" in rules["policyTypes"] and {} not in rules.get("ingress", ())
        is_shown = is_isolating and (context.is_detailed or not rules.get("ingress"))
        if is_shown and pods and matches(rules["podSelector"], labels_of(pods[0])):
            yield note(
                f"NetworkPolicy {name_of(policy)} isolates the Pods of {section.title}: they "
                "accept only what the ingress rule of some policy allows",
                f"{kubectl(service)} describe networkpolicies",
            )


def _undeclared_target(
    service: Json, port: Json, pods: Sequence[Json], command: str
) -> Iterator[Finding]:
    """Yield a targetPort that the Pods do not declare. They may listen there all the same."""
    declared = set()
    for pod in pods:
        for container in pod["spec"]["containers"]:
            declared |= {entry["containerPort"] for entry in container.get("ports") or ()}
    target = port.get("targetPort")
    if declared and isinstance(target, int) and target not in declared:
        yield note(
            f"Service {name_of(service)} sends to port {target} (targetPort), and its Pods "
            f"declare only {listed(map(str, sorted(declared)))}",
            command,
        )


def _ingress(cluster: Cluster, ingress: Json, section: Section, describe: str) -> Iterator[Finding]:
    spec, namespace = ingress["spec"], namespace_of(ingress)
    if cluster.is_lab and not is_managed_ingress(ingress):
        name = spec.get("ingressClassName", "in its annotation")
        text = f"{section.title} has the class {name}, and the lab serves only {INGRESS_CLASS}"
        yield Finding(text, "kubectl get ingressclasses")
        return
    if cluster.is_lab:
        section.aspects.append("routes")
    yield from ingress_rewrites(ingress)
    for tls in spec.get("tls") or ():
        name = tls.get("secretName")
        is_known = name and "secrets" not in cluster.unreadable
        if is_known and not cluster.view.get(f"secrets/{namespace}/{name}"):
            yield Finding(f"the TLS Secret {name} of {section.title} does not exist", describe)
    services = list(map(name_of, cluster.all("services", namespace)))
    for proxy, to, backend in ingress_requests(cluster, ingress):
        section.needs.append(f"services/{namespace}/{backend}")
        path = Diagnosis("a client", to)
        Walk(cluster).to_service(path, proxy, to)
        if backend and backend not in services:
            text = f"{section.title} leads to Service {backend}, which its namespace lacks"
            yield Finding(text + alternatives(backend, services), describe)
        elif hop := path.failure:
            yield Finding(f"a request for {to.host}{to.path} fails: {hop.finding}", hop.command)
        elif to.path != "/" and "rewrite-target" not in str(ingress["metadata"].get("annotations")):
            text = (
                f"{section.title} passes the path on unchanged, so {backend} must serve {to.path}"
            )
            yield note(text, describe)
