"""The release of a version in Kubernetes: first its Jobs, and then its other objects and images."""

from __future__ import annotations

import json
import secrets
import time
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import quote

from labkit.base.errors import InvalidParameter
from labkit.base.kubeapi.conditions import conditions_of
from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.base.kubeapi.metadata import annotations_of, is_owned_by
from labkit.base.kubeapi.pod_containers import containers_of
from labkit.base.kubeapi.three_way_merge import LAST_APPLIED, three_way_patch
from labkit.base.kubeapi.timestamps import micro_stamp
from labkit.base.polling import wait_until
from labkit.base.types import JsonDict
from labkit.client.kube import KubeClient
from labkit.client.kube_api import KubeError
from labkit.client.targets.disturbances.journal import DisturbanceJournal
from labkit.client.targets.disturbances.kube_objects import (
    MERGE,
    STRATEGIC,
    ObjectChanges,
    content_of,
)
from labkit.client.targets.disturbances.versions import Version
from labkit.client.targets.disturbances.workload import MIGRATION_S, Plan, Release, field_of

RESTARTED_AT = ("spec", "template", "metadata", "annotations", "kubectl.kubernetes.io/restartedAt")
_REVISIONS = {
    "Deployment": "replicasets",
    "StatefulSet": "controllerrevisions",
    "DaemonSet": "controllerrevisions",
}
_NEEDED_BY_JOBS = (
    *("ConfigMap", "Secret", "ServiceAccount", "Role", "RoleBinding", "PersistentVolumeClaim"),
)
_STRATEGIC_GROUPS = ("v1", "apps/v1", "batch/v1")
_FAILURES_MAX = 2
"""A Job retries for ten minutes by default, but its second failure already is the answer."""


class _Change(NamedTuple):
    kind: str
    name: str
    perform: Callable[[], None]
    rolls_out: bool = False


def _identity(obj: JsonDict) -> tuple[str, str]:
    return obj["kind"], obj["metadata"]["name"]


class KubeRelease:
    """The planner of one release. The API server checks every change before the first is made."""

    def __init__(
        self, client: KubeClient, journal: DisturbanceJournal, namespace: str, version: Version
    ) -> None:
        self._client, self._journal, self._namespace = client, journal, namespace
        self._version, self._objects = version, ObjectChanges(client, journal)
        self._stamp = micro_stamp(time.time())
        self._apps = f"/apis/apps/v1/namespaces/{namespace}"

    def plan(self, workloads: Iterable[str]) -> Release:
        """Return the steps for an application with these workloads. Raises LabkitError."""
        version = self._version
        jobs = [obj for obj in version.objects if obj["kind"] == "Job"]
        jobs = [job for job in jobs if job not in version.other_objects]
        changes = [
            change
            for obj in version.objects
            if obj["kind"] != "Job" and (change := self._plan_object(obj))
        ]
        changes += self._plan_images(workloads)
        early = [change for change in changes if jobs and change.kind in _NEEDED_BY_JOBS]
        late = [change for change in changes if change not in early]
        # They are undone last, when their Pods are gone.
        revisions = {_REVISIONS[change.kind] for change in changes if change.rolls_out}

        def apply(selected: list[_Change]) -> None:
            while revisions:
                path, what = f"{self._apps}/{revisions.pop()}", "the revisions"
                self._journal.add("revision", what, path=path, stamp=self._stamp)
            while selected:
                selected.pop(0).perform()

        migrations = [self._plan_job(job, partial(apply, early)) for job in jobs]
        names = [f"{change.kind.lower()}/{change.name}" for change in changes]
        return Release(migrations, names, partial(apply, late))

    def _collection_of(self, obj: JsonDict) -> str:
        api, (kind, name) = obj.get("apiVersion", ""), _identity(obj)
        prefix = f"/apis/{quote(api)}" if "/" in api else f"/api/{quote(api)}"
        for resource in (self._find(prefix) or {}).get("resources") or ():
            if resource["kind"] == kind and "/" not in resource["name"]:
                if not resource["namespaced"]:
                    return f"{prefix}/{resource['name']}"
                if obj["metadata"].get("namespace") not in (None, "", self._namespace):
                    raise InvalidParameter(
                        f"cannot release {kind} {name}: it is in another namespace than the "
                        f"application, which is in {self._namespace}",
                        hint="remove its `namespace`, or choose the application's with -n",
                    )
                return f"{prefix}/namespaces/{self._namespace}/{resource['name']}"
        raise InvalidParameter(
            f"cannot release {kind} {name}: the cluster has no such kind in {api or 'apiVersion'}",
            hint="kubectl api-resources",
        )

    def _find(self, path: str) -> JsonDict | None:
        try:
            return dict(self._client.get(path))
        except KubeError as error:
            if error.code != HTTPStatus.NOT_FOUND:
                raise
            return None

    def _plan_creation(self, obj: JsonDict) -> Callable[[], None]:
        collection, what = self._collection_of(obj), " ".join(_identity(obj))
        self._client.request("POST", collection, {"dryRun": "All"}, obj)
        return partial(self._objects.create, what, collection, obj, self._stamp)

    def _plan_object(self, obj: JsonDict) -> _Change | None:
        """Plan what `kubectl apply` would do, or return None if that is nothing."""
        kind, name = _identity(obj)
        path = f"{self._collection_of(obj)}/{quote(name, safe=':')}"
        if (live := self._find(path)) is None:
            return _Change(kind, name, self._plan_creation(obj))
        originals = [
            item for item in self._version.other_objects if _identity(item) == (kind, name)
        ]
        original = (
            originals[0] if originals else json.loads(annotations_of(live).get(LAST_APPLIED, "{}"))
        )
        is_strategic = obj["apiVersion"] in _STRATEGIC_GROUPS
        # `kubectl apply` records a namespace and annotations, even if the manifest has none.
        metadata = {"annotations": {}, "labels": {}, **obj["metadata"]}
        metadata["namespace"] = live["metadata"].get("namespace")
        patch = three_way_patch(
            original, {**obj, "metadata": metadata}, live, strategic=is_strategic
        )
        return self._plan_patch(path, live, patch, STRATEGIC if is_strategic else MERGE)

    def _plan_images(self, workloads: Iterable[str]) -> Iterator[_Change]:
        for workload in workloads if self._version.images else ():
            kind, _, name = workload.partition("/")
            path = f"{self._apps}/{kind}s/{name}"
            if kind == "pod" or (live := self._find(path)) is None:
                continue
            pod: dict[str, list[JsonDict]] = {}
            for key in ("initContainers", "containers"):
                for container in live["spec"]["template"]["spec"].get(key) or ():
                    if image := self._version.image_for(container["image"]):
                        pod.setdefault(key, []).append({"name": container["name"], "image": image})
            patch = {"spec": {"template": {"spec": pod}}}
            if change := self._plan_patch(path, live, patch, STRATEGIC):
                yield change

    def _plan_patch(
        self, path: str, live: JsonDict, patch: JsonDict, content: str
    ) -> _Change | None:
        kind, name = _identity(live)
        after = self._objects.preview(path, patch, content)
        if content_of(after) == content_of(live):
            return None
        if kind == "Secret":
            raise InvalidParameter(
                f"cannot release Secret {name}: to undo its change, labkit would have to keep the "
                "old values in a file",
                hint="give the new Secret another name, or leave it out of the manifests",
            )
        template = RESTARTED_AT[:2]
        rolls_out = kind in _REVISIONS and field_of(after, template) != field_of(live, template)
        if rolls_out:  # the stamp marks the revision as the run's own
            stamp = {"metadata": {"annotations": {RESTARTED_AT[-1]: self._stamp}}}
            patch = _with_fields(patch, {"spec": {"template": stamp}})
        perform = partial(self._objects.change, f"{kind} {name}", path, patch, content)
        return _Change(kind, name, perform, rolls_out)

    def _plan_job(self, job: JsonDict, prepare: Callable[[], None]) -> Plan:
        """Plan to run a copy of a Job. The earlier version's Job may still have its name."""
        name = job["metadata"]["name"]
        copy = merge_patched(job, {"metadata": {"name": f"{name[:50]}-{secrets.token_hex(3)}"}})
        copy["spec"] = merge_patched(job.get("spec"), {"ttlSecondsAfterFinished": None})
        create = self._plan_creation(copy)
        path = f"{self._collection_of(copy)}/{copy['metadata']['name']}"

        def run() -> str | None:
            prepare()
            create()
            outcome = wait_until(partial(self._outcome_of, path), MIGRATION_S, every_s=0.3)
            if outcome == "Complete":
                return None
            return f"Job {name} {outcome or f'has not ended after {MIGRATION_S:g} s'}"

        return Plan(f"run Job {name}", run)

    def _outcome_of(self, path: str) -> str:
        """Return "Complete", or how a Job has failed, or "" while it runs."""
        job = self._client.get(path)
        status = job.get("status") or {}
        conditions = {item["type"] for item in conditions_of(status) if item["status"] == "True"}
        if "Complete" in conditions:
            return "Complete"
        pods = self._client.get(f"/api/v1/namespaces/{self._namespace}/pods")["items"]
        containers = [item for pod in pods if is_owned_by(pod, job) for item in containers_of(pod)]
        for container in containers:
            if container.cannot_start:
                return f"cannot start ({container.waiting_reason})"
        failures = status.get("failed", 0) + sum(container.restarts for container in containers)
        if "Failed" not in conditions and failures < _FAILURES_MAX:
            return ""
        codes = [item.last_termination.get("exitCode") for item in containers]
        code = next(filter(None, codes), None)
        return f"failed with exit code {code}" if code else "failed"


def _with_fields(patch: JsonDict, fields: JsonDict) -> JsonDict:
    """Return a patch that also sets `fields`. A merge would drop the nulls that remove others."""
    result = dict(patch)
    for key, value in fields.items():
        result[key] = (
            _with_fields(patch.get(key) or {}, value) if isinstance(value, dict) else value
        )
    return result
