"""Removal of recorded Kubernetes objects, with what their controllers made."""

from __future__ import annotations

from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.client.kube_api import KubeError
from labkit.client.ownership import data
from labkit.client.ownership.kube_objects import LAB, Cluster, Object
from labkit.client.ownership.record import OwnershipEntry

_GONE_TIMEOUT_S = 60.0
_POLL_S = 0.05
_DEPENDENTS = (
    "/apis/apps/v1/replicasets",
    "/apis/batch/v1/jobs",
    "/api/v1/pods",
    "/api/v1/persistentvolumeclaims",
    "/api/v1/persistentvolumes",
)
_OWN_FINALIZERS = ("kubernetes.io/", "foregroundDeletion", "orphan", "batch.kubernetes.io/")


def remove_objects(
    cluster: Cluster, chosen: list[OwnershipEntry], paths: LabPaths
) -> tuple[list[OwnershipEntry], list[tuple[OwnershipEntry, str]]]:
    """Delete the objects and wait until they are gone.

    Returns those that were removed, and those that were kept with the reason.
    """
    removed, kept = [], []
    values = {}
    whole = {entry.id for entry in chosen if entry.detail.get("with_contents")}
    for entry in chosen:
        value = cluster.read(entry.detail["path"])
        if value.get("metadata", {}).get("uid") != entry.id:
            continue
        contents = [] if entry.id in whole else cluster.contents(value)
        if foreign := cluster.foreign(chosen, contents):
            kept.append((entry, f"it holds {', '.join(foreign[:3])}"))
        else:
            values[entry.detail["path"]] = value
            removed.append(entry)
    # A dependent is traced through its owners, so it must be found while they exist.
    dependents = [v for path in _DEPENDENTS for v in cluster.items(path) if cluster.owns(chosen, v)]
    claims, owner = {}, ""
    if chosen and chosen[0].place == LAB:
        claims, owner = data.claims_of(cluster, [*values.values(), *dependents]), chosen[0].owner
    with data.saving(owner, paths, claims=claims):
        # A webhook whose server is gone would reject the other deletions.
        for path in sorted(values, key=lambda path: "admissionregistration" not in path):
            _delete(cluster, path, values[path])
        for value in dependents:
            values[cluster.path_of(value)] = value
            _delete(cluster, cluster.path_of(value), value)

    def are_gone() -> bool:
        for path, value in list(values.items()):
            now = cluster.read(path).get("metadata", {})
            if now.get("uid") != value["metadata"]["uid"]:
                del values[path]
            elif now.get("deletionGracePeriodSeconds") and value["kind"] == "Pod":
                _delete(cluster, path, value)
        return not values

    wait_until(are_gone, _GONE_TIMEOUT_S, every_s=_POLL_S)
    stuck = [entry for entry in removed if entry.detail["path"] in values]
    kept += [(entry, "it is still terminating") for entry in stuck]
    return [entry for entry in removed if entry not in stuck], kept


def _delete(cluster: Cluster, path: str, value: Object) -> None:
    metadata = value["metadata"]
    options: dict[str, object] = {
        "preconditions": {"uid": metadata["uid"]},
        "propagationPolicy": "Background",
    }
    if value["kind"] == "Pod":
        options["gracePeriodSeconds"] = 0
    finalizers = metadata.get("finalizers") or []
    kept = [name for name in finalizers if name.startswith(_OWN_FINALIZERS)]
    try:
        if kept != finalizers:  # the course's controller that would clear them has stopped
            patch = {"metadata": {"uid": metadata["uid"], "finalizers": kept}}
            cluster.client.request(
                "PATCH", path, body=patch, content="application/merge-patch+json"
            )
        cluster.client.request("DELETE", path, body=options)
    except KubeError as error:
        if error.code not in (404, 409):  # it is gone, or another object has its name now
            raise
