"""The upgrade of Kubernetes objects that an earlier release stored.

Each step changes nothing the second time, so an interrupted upgrade simply runs again. No step
changes the spec of a pod or of a template, because that would restart the pod. An object that
today's validation refuses stays in the store, and `problem_of` says what is wrong with it.
"""

from __future__ import annotations

import json
import re
import textwrap
from collections.abc import Callable, Iterator, Mapping

from labkit.base.kubeapi import errors
from labkit.base.kubeapi.endpoint_slices import SLICES
from labkit.base.kubeapi.metadata import annotations_of, controller_of, labels_of
from labkit.base.output.sanitize import for_terminal
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import View, merged
from labkit.cluster.kube.apiserver.admission.pod_security import check_security_labels
from labkit.cluster.kube.apiserver.bootstrap import DNS_SERVICE, NAMESPACES, PRIORITY_CLASSES
from labkit.cluster.kube.apiserver.rbac.bootstrap_policy import standard_roles
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.objects import with_defaults
from labkit.cluster.kube.apiserver.validation import names, validate
from labkit.cluster.kube.controllers.controller_revision import REVISION_HASH_LABEL
from labkit.cluster.kube.controllers.endpoint_slices import MANAGED_BY_LABEL, SLICE_CONTROLLER
from labkit.cluster.kube.controllers.statefulset import revision_label
from labkit.cluster.kube.system_pods import COREFILE_KEY, DNS_LABELS
from labkit.cluster.kube.volumes import VOLUME_ROOT, VOLUMES, provisioned_directory

FORMAT_VERSION = 1
"""The version of today's objects. A store without a version is of release 0.10.0 or earlier.

Raise it with each new step, and whenever validation refuses more.
"""
ORIGINAL_ANNOTATION = "labkit.io/before-upgrade"
"""The annotation that keeps, as a merge patch, the invalid values that the upgrade replaced."""
_REASON_LENGTH_MAX = 1000
"""The reason is sent in a header, whose size clients limit."""
_SUNDAY_AS_7 = re.compile(r"0*7|(?P<first>\w+)-0*7(?P<step>/\d+)?")


def upgrade_objects(view: View) -> Iterator[dict[str, JsonDict]]:
    """Yield the new and the changed objects by key, in groups that must be stored atomically."""
    yield from _aggregate_roles(view)
    dns_service = view.value(DNS_SERVICE)
    if dns_service is not None and view.get(COREFILE_KEY) is None:  # CoreDNS had no pods
        yield {DNS_SERVICE: merged(dns_service, {"spec": {"selector": DNS_LABELS}})}
    for resource, steps in _STEPS.items():
        for obj in view.every(resource):
            value = obj.value
            for step in steps:
                if patch := step(value):
                    value = merged(value, patch)
            if value != obj.value:
                yield {obj.key: value}


def problem_of(catalog: Catalog, key: str, value: Json | None) -> str:
    """Return what the user must repair in a stored object, or "" if there is nothing.

    A controller's objects are left out, because the repair is in their owner's template.
    """
    resource = catalog.get(key.partition("/")[0])
    if value is None or resource is None or resource.name == "events" or controller_of(value):
        return ""
    name = value["metadata"]["name"]
    target = f"{resource.name} {name}"
    if resource.namespaced:
        target += f" -n {value['metadata']['namespace']}"
    if ORIGINAL_ANNOTATION in annotations_of(value):
        return (
            f'{resource.kind} "{name}" had invalid values, which an earlier labkit accepted. They '
            f"were moved to its annotation {ORIGINAL_ANNOTATION}. Correct the object and remove "
            f"the annotation with: kubectl edit {target}"
        )
    try:
        decoded = with_defaults(resource, value)
        if causes := validate(resource, decoded, decoded):
            raise errors.invalid(resource.kind, resource.group, name, causes)
        if resource.name == "namespaces":
            check_security_labels(decoded, None)
    except errors.StatusError as error:
        reason = error.message
    except Exception as error:  # noqa: BLE001  one object must not keep the cluster from starting
        reason = for_terminal(f'{resource.kind} "{name}" is invalid: {error}')
    else:
        return ""
    reason = textwrap.shorten(reason, _REASON_LENGTH_MAX)
    return (
        f"{reason}. An earlier labkit accepted it. Delete it, or correct it with: "
        f"kubectl edit {target}"
    )


def _aggregate_roles(view: View) -> Iterator[dict[str, JsonDict]]:
    """Turn `view`, `edit` and `admin` into aggregated roles.

    Their rules, which a user may have edited, move to the roles that they aggregate.
    """
    roles = dict(standard_roles())
    for key, role in roles.items():
        stored, part_key = view.value(key), key.replace("/", "/system:aggregate-to-")
        if part_key not in roles or view.get(part_key) is not None:
            continue
        if stored is not None and not stored.get("aggregationRule"):
            yield {
                part_key: {**roles[part_key], "rules": stored.get("rules") or []},
                key: merged(stored, {name: role[name] for name in ("metadata", "aggregationRule")}),
            }


# -- steps: each returns a merge patch for one object, or None -------------------------------------


def _move_volume_path(volume: Json) -> Json | None:
    """Replace a path inside the lab's home, which may have moved, by the one that nodes see."""
    directory = provisioned_directory(volume)
    return {"spec": {"hostPath": {"path": f"{VOLUME_ROOT}/{directory}"}}} if directory else None


def _add_missing_capacity(volume: Json) -> Json | None:
    """Give a volume without a size the size 0, which satisfies no claim."""
    capacity = (volume.get("spec") or {}).get("capacity") or {}
    if "storage" in capacity:
        return None
    replacement = {**dict.fromkeys(capacity), "storage": "0"}
    return {"spec": {"capacity": replacement}, **_keep({"spec": {"capacity": capacity}})}


def _remove_invalid_addresses(endpoints: Json) -> Json | None:
    """Remove the addresses of an Endpoints object that are no IP addresses."""
    subsets, has_invalid = [], False
    for stored in endpoints.get("subsets") or ():
        subset = dict(stored)
        for field in ("addresses", "notReadyAddresses"):
            addresses = subset.pop(field, None) or []
            valid = [address for address in addresses if not names.ip(str(address.get("ip")))]
            has_invalid |= valid != addresses
            if valid:
                subset[field] = valid
        if "addresses" in subset or "notReadyAddresses" in subset:
            subsets.append(subset)
    if not has_invalid:
        return None
    return {"subsets": subsets or None, **_keep({"subsets": endpoints["subsets"]})}


def _keep(original: Json) -> Json:
    return {"metadata": {"annotations": {ORIGINAL_ANNOTATION: json.dumps(original)}}}


def _rename_slice_manager(endpoint_slice: Json) -> Json | None:
    if labels_of(endpoint_slice).get(MANAGED_BY_LABEL) != "endpointslice-controller":
        return None
    return {"metadata": {"labels": {MANAGED_BY_LABEL: SLICE_CONTROLLER}}}


def _name_pod_revision(pod: Json) -> Json | None:
    """Label a StatefulSet's pod with the name of its revision, instead of the hash alone."""
    owner, label = controller_of(pod), labels_of(pod).get(REVISION_HASH_LABEL)
    if owner is None or owner["kind"] != "StatefulSet" or not label or "-" in label:
        return None
    revision = f"{owner['name']}-{label}"
    return {"metadata": {"labels": {REVISION_HASH_LABEL: revision_label(revision)}}}


def _write_sunday_as_0(cron_job: Json) -> Json | None:
    """Write a schedule that has 7 for Sunday, which Kubernetes refuses, with 0."""
    fields = str((cron_job.get("spec") or {}).get("schedule")).split()
    if len(fields) != 5:
        return None
    weekdays = []
    for part in fields[4].split(","):
        match = _SUNDAY_AS_7.fullmatch(part)
        if match is None:
            weekdays.append(part)
            continue
        if match["first"] not in (None, "7"):
            weekdays.append(f"{match['first']}-6{match['step'] or ''}")
        weekdays.append("0")
    if weekdays == fields[4].split(","):
        return None
    return {"spec": {"schedule": " ".join([*fields[:4], ",".join(weekdays)])}}


def _cancel_system_deletion(obj: Json) -> Json | None:
    """End the deletion of a system namespace or PriorityClass, which may not be deleted today."""
    is_namespace = obj["kind"] == "Namespace"
    protected = NAMESPACES if is_namespace else PRIORITY_CLASSES
    if obj["metadata"]["name"] not in protected or "deletionTimestamp" not in obj["metadata"]:
        return None
    patch: JsonDict = {"metadata": {"deletionTimestamp": None, "deletionGracePeriodSeconds": None}}
    if is_namespace:
        patch["status"] = {"phase": "Active", "conditions": None}
    return patch


_STEPS: Mapping[str, tuple[Callable[[Json], Json | None], ...]] = {
    "cronjobs.batch": (_write_sunday_as_0,),
    "endpoints": (_remove_invalid_addresses,),
    SLICES: (_rename_slice_manager,),
    "namespaces": (_cancel_system_deletion,),
    VOLUMES: (_move_volume_path, _add_missing_capacity),
    "pods": (_name_pod_revision,),
    "priorityclasses.scheduling.k8s.io": (_cancel_system_deletion,),
}
