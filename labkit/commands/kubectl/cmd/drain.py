"""The `kubectl drain`, `cordon` and `uncordon` commands."""

from __future__ import annotations

import time

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import DRY_RUN, SELECTOR
from labkit.commands.kubectl.updates import STRATEGIC, dry_run_suffix, fetch_nodes, path_of

_RETRY_DELAY_S = 5
_POLL_S = 0.3

COMMANDS = (
    Command(
        "cordon",
        "NODE",
        "Stop scheduling new pods on a node",
        "cmd.drain:cordon",
        flags=DRY_RUN + SELECTOR,
    ),
    Command(
        "uncordon",
        "NODE",
        "Allow scheduling new pods on a node again",
        "cmd.drain:uncordon",
        flags=DRY_RUN + SELECTOR,
    ),
    Command(
        "drain",
        "NODE",
        "Cordon a node and evict its pods",
        "cmd.drain:drain",
        flags=SELECTOR
        + """\
    --disable-eviction     | Delete the pods, which bypasses disruption budgets
    --ignore-daemonsets    | Skip DaemonSet pods instead of failing
    --delete-emptydir-data | Also evict pods with emptyDir volumes; their data is lost
    --force                | Also evict pods without a controller; they are not recreated
    --pod-selector string  | Evict only pods that match this label selector
    --dry-run string       | Change nothing: client lists the pods, server tries each eviction
    --grace-period int     | Seconds a pod gets to stop; -1 uses its own setting (default -1)
    --timeout duration     | The longest time to wait for the drain, such as 2m
""",
    ),
)


def _set_unschedulable(call: Call, unschedulable: bool) -> int:
    verb = "cordoned" if unschedulable else "uncordoned"
    for kind, value in fetch_nodes(call, call.args):
        name = kind.display_name(value["metadata"]["name"])
        if bool(value.get("spec", {}).get("unschedulable")) is unschedulable:
            call.out(f"{name} already {verb}")
            continue
        body = {"spec": {"unschedulable": True if unschedulable else None}}
        call.write("PATCH", path_of(kind, value), body, content=STRATEGIC)
        call.out(f"{name} {verb}{dry_run_suffix(call)}")
    return 0


def cordon(call: Call) -> int:
    """Run `kubectl cordon`."""
    return _set_unschedulable(call, True)


def uncordon(call: Call) -> int:
    """Run `kubectl uncordon`."""
    return _set_unschedulable(call, False)


def drain(call: Call) -> int:
    """Run `kubectl drain`."""
    _set_unschedulable(call, True)
    deadline = time.monotonic() + call.flags["timeout"] / 1e9 if call.flags["timeout"] else None
    for _, value in fetch_nodes(call, call.args):
        node = value["metadata"]["name"]
        query = {
            "fieldSelector": f"spec.nodeName={node}",
            "labelSelector": call.flags["pod-selector"],
        }
        pods = call.client.get("/api/v1/pods", **query)["items"]
        to_evict, blockers = _evictable(call, pods)
        if blockers:
            raise CommandError(
                f'error: unable to drain node "{node}" due to error: cannot delete '
                + ", cannot delete ".join(blockers)
            )
        _evict_all(call, to_evict, deadline)
        call.out(f"node/{node} drained{dry_run_suffix(call)}")
    return 0


def _evictable(call: Call, pods: list[JsonDict]) -> tuple[list[JsonDict], list[str]]:
    to_evict, blockers = [], []
    for pod in pods:
        metadata = pod["metadata"]
        controller_kinds = [
            owner["kind"]
            for owner in metadata.get("ownerReferences") or ()
            if owner.get("controller")
        ]
        name = f"{metadata['namespace']}/{metadata['name']}"
        if "kubernetes.io/config.mirror" in (metadata.get("annotations") or {}):
            continue
        if "DaemonSet" in controller_kinds:
            if not call.flags["ignore-daemonsets"]:
                blockers.append(
                    f"DaemonSet-managed Pods (use --ignore-daemonsets to ignore): {name}"
                )
            continue
        if not controller_kinds and not call.flags["force"]:
            blockers.append(f"Pods that declare no controller (use --force to override): {name}")
        elif (
            any("emptyDir" in volume for volume in pod["spec"].get("volumes") or ())
            and not call.flags["delete-emptydir-data"]
        ):
            reason = "Pods with local storage (use --delete-emptydir-data to override)"
            blockers.append(f"{reason}: {name}")
        to_evict.append(pod)
    return to_evict, blockers


def _evict_all(call: Call, pods: list[JsonDict], deadline: float | None) -> None:
    """Evict the pods together, as kubectl does: only a disruption budget makes one wait."""
    remaining = {metadata["uid"]: metadata for metadata in (pod["metadata"] for pod in pods)}
    request_at = dict.fromkeys(remaining, 0.0)
    while remaining:
        for uid, due in list(request_at.items()):
            if time.monotonic() >= due:
                if _request_eviction(call, remaining[uid]):
                    del request_at[uid]
                else:
                    request_at[uid] = time.monotonic() + _RETRY_DELAY_S
        if call.dry_run and not request_at:
            return
        for uid, metadata in list(remaining.items()):
            if not call.dry_run and uid not in request_at and _is_gone(call, metadata):
                del remaining[uid]
                verb = "deleted" if call.flags["disable-eviction"] else "evicted"
                call.out(f"pod/{metadata['name']} {verb}")
        if remaining:
            if deadline is not None and time.monotonic() > deadline:
                metadata = remaining[next(iter(request_at or remaining))]
                raise CommandError(
                    f"error: drain did not complete: pod {metadata['namespace']}/"
                    f"{metadata['name']} still exists"
                )
            time.sleep(_POLL_S)


def _request_eviction(call: Call, metadata: JsonDict) -> bool:
    """Ask the API server to remove a pod. Return False if a disruption budget forbids it now."""
    namespace, name = metadata["namespace"], metadata["name"]
    options: JsonDict = {}
    if call.flags["grace-period"] >= 0:
        options["gracePeriodSeconds"] = call.flags["grace-period"]
    if call.dry_run:
        options["dryRun"] = ["All"]
    try:
        if call.flags["disable-eviction"]:
            call.write("DELETE", _pod_path(metadata), options)
        else:
            call.out(f"evicting pod {namespace}/{name}{dry_run_suffix(call)}")
            body = {
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": name, "namespace": namespace},
                "deleteOptions": options,
            }
            call.write("POST", f"{_pod_path(metadata)}/eviction", body)
    except KubeError as error:
        if error.code == 429:
            call.warn(
                f'error when evicting pods/"{name}" -n "{namespace}" '
                f"(will retry after {_RETRY_DELAY_S}s): {error.said}"
            )
            return False
        if error.code != 404:
            raise
    return True


def _is_gone(call: Call, metadata: JsonDict) -> bool:
    try:
        return bool(call.client.get(_pod_path(metadata))["metadata"]["uid"] != metadata["uid"])
    except KubeError as error:
        if error.code != 404:
            raise
        return True


def _pod_path(metadata: JsonDict) -> str:
    return f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
