"""Settings that the API server accepts, and that silently cannot do what they are for."""

from __future__ import annotations

import re
from collections.abc import Iterator

from labkit.base.kubeapi.label_selector import matches
from labkit.base.types import Json
from labkit.client.diagnosis.findings import Finding
from labkit.client.diagnosis.kube_facts import (
    BUDGETS,
    WORKLOADS,
    Cluster,
    kubectl,
    labels_of,
    name_of,
    namespace_of,
    subject_of,
)
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.model import listed
from labkit.client.diagnosis.mounts import Filesystem
from labkit.cluster.kube.ingress.annotations import annotation_of
from labkit.cluster.kube.network_policy import KIND as POLICIES

_KEYED_VOLUMES = (("configMap", "configmaps", "name"), ("secret", "secrets", "secretName"))


def _show(obj: Json) -> str:
    return f"{kubectl(obj)} get {obj['kind'].lower()} {name_of(obj)} -o yaml"


def ingress_rewrites(ingress: Json) -> Iterator[Finding]:
    """Yield the paths whose rest ingress-nginx's `rewrite-target` drops."""
    target = annotation_of(ingress, "rewrite-target")
    if not target:
        return
    lead = f"the rewrite-target of Ingress {name_of(ingress)}, {target},"
    group = max(map(int, re.findall(r"\$(\d)", target)), default=0)
    for rule in ingress["spec"].get("rules") or ():
        for entry in rule.get("http", {}).get("paths") or ():
            path = entry.get("path") or "/"
            try:
                groups = re.compile(path).groups
            except re.error:
                continue
            is_single = entry.get("pathType") == "Exact" or path.endswith("$")
            if group > groups:
                text = f"uses group {group}, which the path {path} lacks, so ${group} is empty"
                yield subject_of(ingress).doubt(
                    KubeKind.ROUTE_PATH, f"{lead} {text} in every request there", _show(ingress)
                )
            elif "$" not in target and not is_single:
                text = f"replaces the whole path: every request below {path} arrives as {target}"
                remedy = "capture it in the path, as in `/api(/|$)(.*)`, and rewrite to `/$2`"
                if groups:
                    remedy = f"add the path’s group, `${groups}`, to the target"
                elif path == target:
                    remedy = "put this path in an Ingress without that annotation"
                yield subject_of(ingress).doubt(
                    KubeKind.ROUTE_PATH,
                    f"{lead} {text}. To keep the rest, {remedy}",
                    _show(ingress),
                )


def route_rewrites(route: Json) -> Iterator[Finding]:
    """Yield the prefixes whose rest an HTTPRoute's URLRewrite drops."""
    for rule in route["spec"].get("rules") or ():
        paths = [match.get("path", {}) for match in rule.get("matches") or ()]
        prefixes = [path["value"] for path in paths if path.get("type") == "PathPrefix"]
        for entry in rule.get("filters") or ():
            target = entry.get("urlRewrite", {}).get("path", {}).get("replaceFullPath")
            if prefixes and target:
                yield subject_of(route).doubt(
                    KubeKind.ROUTE_PATH,
                    f"HTTPRoute {name_of(route)} passes every request below {listed(prefixes)} on "
                    f"as {target} (ReplaceFullPath). ReplacePrefixMatch keeps the rest of the path",
                    _show(route),
                )


def empty_selection(cluster: Cluster, resource: str, obj: Json) -> Iterator[Finding]:
    """Yield a policy's or a budget's selector that fits no Pod, and no template of one."""
    if resource not in (POLICIES, BUDGETS):
        return
    namespace, selector = namespace_of(obj), obj["spec"].get("podSelector")
    if resource == BUDGETS:
        selector = obj["spec"].get("selector")
    candidates = cluster.all("pods", namespace)
    for kind in (*WORKLOADS, "jobs.batch", "cronjobs.batch"):
        for workload in cluster.all(kind, namespace):
            owner = workload["spec"].get("jobTemplate", workload)
            candidates.append(owner["spec"]["template"])
    if selector != {} and not any(matches(selector, labels_of(item)) for item in candidates):
        yield subject_of(obj).doubt(
            KubeKind.SELECTS_NO_POD,
            f"{obj['kind']} {name_of(obj)} selects no Pod in the namespace {namespace}, so it has "
            "no effect: compare its selector with the Pods’ labels",
            f"{_show(obj)}; {kubectl(obj)} get pods --show-labels",
        )


def pod_slips(cluster: Cluster, pod: Json) -> Iterator[Finding]:
    """Yield the volumes and hooks of a Pod that cannot work as they are written."""
    spec, mounts = pod["spec"], []
    others = [*spec.get("initContainers", ()), *spec.get("ephemeralContainers", ())]
    for container in (*others, *spec["containers"]):
        mounts += [*container.get("volumeMounts", ()), *container.get("volumeDevices", ())]
        yield from _endless_hook(pod, container)
    for volume in spec.get("volumes") or ():
        uses = [mount for mount in mounts if mount["name"] == volume["name"]]
        if not uses and "emptyDir" not in volume:
            text = f"no container of Pod {name_of(pod)} has its volume {volume['name']}"
            text += " in `volumeMounts`, so nothing reads or writes it"
            yield subject_of(pod).doubt(KubeKind.UNUSED_VOLUME, text, _show(pod))
        files = _files_of(cluster, pod, volume)
        for mount in uses:
            path = mount.get("subPath", "").removeprefix("./").partition("/")[0]
            if path not in ("", ".") and files is not None and path not in files:
                yield subject_of(pod).fault(
                    KubeKind.WRONG_SUB_PATH,
                    f"in Pod {name_of(pod)}, the subPath {mount['subPath']} names no file of the "
                    f"volume {volume['name']}, which has {listed(files)}. A container then gets an "
                    f"empty directory at {mount['mountPath']}",
                    _show(pod),
                )


def _files_of(cluster: Cluster, pod: Json, volume: Json) -> list[str] | None:
    """Return the top-level names in a ConfigMap's or a Secret's volume, if they are known."""
    for field, resource, name_field in _KEYED_VOLUMES:
        source = volume.get(field) or {}
        if source.get("items"):
            return [item["path"].removeprefix("./").partition("/")[0] for item in source["items"]]
        if obj := cluster.view.value(f"{resource}/{namespace_of(pod)}/{source.get(name_field)}"):
            return [*(obj.get("data") or ()), *(obj.get("binaryData") or ())]
    return None


def unused_claim(pod: Json, filesystem: Filesystem) -> Iterator[Finding]:
    """Yield a claim that stays empty, while nothing is mounted where the image keeps its data."""
    files, declared = filesystem.files, filesystem.container.config.get("Volumes") or ()
    uncovered = [path for path in declared if not files.mount_at(path)]
    for mount in files.empty_mounts():
        if uncovered and mount.source.startswith("persistentVolumeClaim "):
            yield subject_of(pod).doubt(
                KubeKind.UNUSED_VOLUME,
                f"in {filesystem.name}, {mount} is empty. The image declares {listed(uncovered)} "
                "as a volume. If the program writes there, that is lost with the container: check "
                "the mountPath",
                filesystem.inspect,
            )


def _endless_hook(pod: Json, container: Json) -> Iterator[Finding]:
    hook = container.get("lifecycle", {}).get("preStop") or {}
    command = " ".join(hook.get("exec", {}).get("command") or ())
    sleep = re.fullmatch(r"(?:\S*sh -c )?\S*sleep (\d+)", command)
    sleep_s = int(sleep[1]) if sleep else hook.get("sleep", {}).get("seconds")
    grace_s = pod["spec"].get("terminationGracePeriodSeconds", 30)
    if sleep_s and sleep_s >= grace_s:
        yield subject_of(pod).doubt(
            KubeKind.PRE_STOP_HOOK,
            f"the preStop hook of {container['name']} in Pod {name_of(pod)} sleeps for {sleep_s} "
            f"s, which uses up its terminationGracePeriodSeconds, {grace_s}. The program then has "
            "at most 2 s to finish its requests",
            _show(pod),
        )
