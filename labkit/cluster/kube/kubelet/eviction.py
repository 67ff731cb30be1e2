"""Node-pressure eviction, with the ranking and the messages of the kubelet's eviction manager."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from labkit.base.kubeapi.pods import is_active
from labkit.base.kubeapi.quantity import InvalidQuantity, amount, exact
from labkit.base.types import Json

ANNOTATION = "labkit.io/eviction-hard"
"""The node annotation with its thresholds, in the format of the kubelet's `--eviction-hard`."""
_DEFAULT = "memory.available<100Mi"
"""The default has no disk threshold, because laptops often have a nearly full disk."""
_RULE = re.compile(r"\s*(memory|nodefs)\.available\s*<\s*([^,\s]+)\s*\Z")
_RESOURCES = {"memory": "memory", "nodefs": "ephemeral-storage"}
_MIB = 1 << 20


class Shortage(NamedTuple):
    """An eviction threshold that has been crossed."""

    resource: str
    """The resource: `memory` or `ephemeral-storage`."""
    threshold: str
    available: int


def shortages(rules: str | None, room: Mapping[str, tuple[int, int]]) -> Iterator[Shortage]:
    """Yield the crossed thresholds. Rules that cannot be parsed are ignored.

    `room` holds the free and total bytes for each signal.
    """
    for rule in (_DEFAULT if rules is None else rules).split(","):
        match = _RULE.match(rule)
        if match is None:
            continue
        signal, threshold = match.groups()
        free, total = room[signal]
        try:
            threshold_value = exact(threshold.removesuffix("%"))
        except InvalidQuantity:
            continue
        minimum = total * threshold_value / 100 if threshold.endswith("%") else threshold_value
        if free < minimum:
            yield Shortage(_RESOURCES[signal], threshold, free)


def select_victim(
    shortage: Shortage, pods: Sequence[Json], used: Mapping[str, Mapping[str, Sequence[int]]]
) -> tuple[str, str] | None:
    """Return the UID of the pod to evict and the eviction message, or None.

    Pods are ranked by whether usage exceeds requests, then by priority, then by the excess.
    """
    ranked = []
    for pod in pods:
        uid = pod["metadata"]["uid"]
        if not is_active(pod) or _is_critical(pod):
            continue
        requested = sum(
            _request(container, shortage.resource) for container in pod["spec"]["containers"]
        )
        usage = sum(amounts[1] for amounts in used.get(uid, {}).values())
        priority = int(pod["spec"].get("priority") or 0)
        ranked.append((usage <= requested, priority, requested - usage, uid, pod))
    if not ranked:
        return None
    *_, uid, pod = min(ranked, key=lambda entry: entry[:4])
    free = f"{shortage.available // 1024}Ki"
    message = (
        f"The node was low on resource: {shortage.resource}. Threshold quantity: "
        f"{shortage.threshold}, available: {free}. "
    )
    if shortage.resource == "memory":
        for container in pod["spec"]["containers"]:
            usage = used.get(uid, {}).get(container["name"], (0, 0))[1]
            requested = _request(container, "memory")
            if usage > requested:
                message += (
                    f"Container {container['name']} was using {usage // 1024}Ki, request is "
                    f"{_format_bytes(requested)}, has larger consumption of memory. "
                )
    return uid, message


def _format_bytes(size: int) -> str:
    return f"{size // _MIB}Mi" if size and size % _MIB == 0 else str(size)


def _is_critical(pod: Json) -> bool:
    return int(pod["spec"].get("priority") or 0) >= 2_000_000_000


def _request(container: Json, resource: str) -> int:
    quantity = ((container.get("resources") or {}).get("requests") or {}).get(resource)
    return amount(str(quantity)) if quantity else 0


def storage_limits(pod: Json) -> dict[str, str]:
    """Return the `ephemeral-storage` limits of the containers that keep running, by name."""
    inits = pod["spec"].get("initContainers") or ()
    sidecars = [container for container in inits if container.get("restartPolicy") == "Always"]
    limits = {}
    for container in (*sidecars, *pod["spec"]["containers"]):
        resources = (container.get("resources") or {}).get("limits") or {}
        if limit := resources.get("ephemeral-storage"):
            limits[container["name"]] = str(limit)
    return limits


def storage_eviction_message(
    pod: Json, written: Mapping[str, int], sizes: Mapping[str, int]
) -> str:
    """Return the eviction message if a pod exceeds a limit on `ephemeral-storage`, or "".

    `written` has the bytes in each container's writable layer, and `sizes` those in each emptyDir.
    """
    limits = storage_limits(pod)
    total_limit, used = sum(map(amount, limits.values())), sum(written.values())
    for volume in pod["spec"].get("volumes") or ():
        if (volume.get("emptyDir") or {}).get("medium") != "Memory":
            used += sizes.get(volume["name"], 0)
    if 0 < total_limit < used:
        return (
            "Pod ephemeral local storage usage exceeds the total limit of containers "
            f"{_format_bytes(total_limit)}. "
        )
    for name, limit in limits.items():
        if 0 < amount(limit) < written.get(name, 0):
            return f'Container {name} exceeded its local ephemeral storage limit "{limit}". '
    return ""


def empty_dir_eviction_message(pod: Json, sizes: Mapping[str, int]) -> str:
    """Return the eviction message if an emptyDir exceeds its `sizeLimit`, or ""."""
    for volume in pod["spec"].get("volumes") or ():
        limit = (volume.get("emptyDir") or {}).get("sizeLimit")
        if limit and sizes.get(volume["name"], 0) > amount(str(limit)):
            name = volume["name"]
            return f'Usage of EmptyDir volume "{name}" exceeds the limit "{limit}". '
    return ""
