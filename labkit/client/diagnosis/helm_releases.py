"""Helm's releases, from the labels of the Secret that Helm keeps for each revision."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.client.diagnosis.health import Difference, is_recent
from labkit.client.diagnosis.kube_facts import Cluster, key_of, labels_of, name_of, namespace_of


def release_of(obj: Json) -> str:
    """Return the name of the release of which an object records a revision, or ""."""
    labels = labels_of(obj)
    is_record = obj.get("type") == "helm.sh/release.v1" and labels.get("version", "").isdecimal()
    return labels.get("name", "") if is_record else ""


def _revisions(cluster: Cluster, namespace: str, release: str) -> list[Json]:
    records = [item for item in cluster.all("secrets", namespace) if release_of(item) == release]
    return sorted(records, key=lambda record: int(labels_of(record)["version"]))


def latest_revisions(cluster: Cluster, namespace: str) -> list[Json]:
    """Return the record of the latest revision of each release in a namespace."""
    releases = set(map(release_of, cluster.all("secrets", namespace))) - {""}
    return [_revisions(cluster, namespace, release)[-1] for release in sorted(releases)]


def release_keys(cluster: Cluster, obj: Json) -> list[str]:
    """Return the key of the latest revision of the release that has installed an object, if any."""
    annotations = obj["metadata"].get("annotations") or {}
    release = annotations.get("meta.helm.sh/release-name")
    namespace = annotations.get("meta.helm.sh/release-namespace")
    revisions = _revisions(cluster, namespace, release) if release and namespace else []
    return [key_of("secrets", record) for record in revisions[-1:]]


def release_differences(cluster: Cluster, record: Json) -> Iterator[Difference]:
    """Compare a release with this: its latest revision is deployed, or uninstalled."""
    name, namespace, labels = release_of(record), namespace_of(record), labels_of(record)
    revisions, status = _revisions(cluster, namespace, name), labels.get("status", "")
    if name_of(revisions[-1]) != name_of(record):
        return
    helm = "helm" if namespace == "default" else f"helm -n {namespace}"
    history = f"{helm} history {name}"
    remedy = f"`{helm} uninstall {name}`, which deletes its objects, and its claims’ data with them"
    for earlier in map(labels_of, revisions):
        if earlier.get("status") == "deployed" and status != "uninstalling":
            remedy = f"`{helm} rollback {name} {earlier['version']}`"
    lead = f"revision {labels['version']} of the Helm release {name} has the status {status}"
    if status == "failed":
        text = "so only a part of it may be applied. Remove the cause, which its history gives,"
        yield Difference(f"{lead}, {text} and upgrade again, or run {remedy}", history)
    elif status.startswith("pending-") or status == "uninstalling":
        text = "If no helm command is running, one was interrupted, and Helm refuses upgrades until"
        is_new = is_recent(seconds_of(record["metadata"].get("creationTimestamp")))
        yield Difference(f"{lead}. {text} you run {remedy}", history, is_new)
