"""The next step after a `get`, `describe`, `logs` or `delete` that shows a problem.

A listing's own cells lead to the command that shows more, as from STATUS to the events. Whatever
is said about a cause is a finding of `explain` on the object that was shown.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import UTC, datetime
from shlex import quote
from typing import TYPE_CHECKING, Protocol

from labkit.base.kubeapi.pods import is_ready, phase, restarts
from labkit.base.types import Json
from labkit.client.kube import KubeClient
from labkit.commands.explain import RuleGuard
from labkit.commands.surface import Surface
from labkit.records.help_policy import Help

if TYPE_CHECKING:
    from labkit.client.diagnosis.findings import Finding


class Call(Protocol):
    """What the hints need of a kubectl command."""

    @property
    def client(self) -> KubeClient: ...

    @property
    def surface(self) -> Surface: ...


class Kind(Protocol):
    """The names of a kind of object."""

    @property
    def plural(self) -> str: ...

    @property
    def full(self) -> str: ...

    def path(self, namespace: str, name: str) -> str: ...


_RESTARTED_MAX = 3
_GRACE_S = 10.0
"""The time for which a new object may be unready, or a deleted one remain, without a hint."""

_EVENTS_HINT = "`kubectl describe {kind} {name}`: the events at the end give the reason"
_LOGS_HINT = "`kubectl logs {name}`: the program's output before it exited"
_CRASHED = r"(Init:)?(CrashLoopBackOff|Error|StartError|RunContainerError)|Init:ExitCode:\d+"
_STATUS_HINTS = {
    _CRASHED: _LOGS_HINT,
    r"(Init:)?OOMKilled": "`kubectl describe pod {name}`: see Last State and Limits",
    r"Evicted|ContainerStatusUnknown": _EVENTS_HINT,
    r"(Init:)?\S*(BackOff|Error|ErrImage\w+|InvalidImageName)": _EVENTS_HINT,
}
_SINGULAR = {"pods": "pod", "persistentvolumeclaims": "pvc", "nodes": "node"}


# -- from a listing's cells to the next command --------------------------------------------------


def hint_for_row(plural: str, cells: Json, metadata: Json, now: datetime) -> str | None:
    """Return the command that shows more about a listing's row, whose cells are by column."""
    if metadata.get("deletionTimestamp"):
        return None
    is_new = _age_s(metadata["creationTimestamp"], now) < _GRACE_S
    hint = _status_hint(cells) if plural == "pods" else None
    if not (hint or is_new):
        hint = _overdue_hint(plural, cells)
    name, kind = quote(metadata.get("name", "")), _SINGULAR.get(plural, plural)
    return hint and hint.format(name=name, kind=kind)


def _age_s(timestamp: str, now: datetime) -> float:
    return (now - datetime.fromisoformat(timestamp)).total_seconds()


def _status_hint(cells: Json) -> str | None:
    state = str(cells.get("Status", ""))
    return next((hint for key, hint in _STATUS_HINTS.items() if re.fullmatch(key, state)), None)


def _overdue_hint(plural: str, cells: Json) -> str | None:
    """Return the hint for what is normal in a new object."""
    row = plural, str(cells.get("Status", ""))
    if row in (("pods", "Pending"), ("persistentvolumeclaims", "Pending"), ("nodes", "NotReady")):
        return _EVENTS_HINT
    if row == ("pods", "Running") and _is_under_replicated(cells):
        return _EVENTS_HINT
    if plural == "endpoints" and cells.get("Endpoints") in ("<none>", ""):
        return "`kubectl describe service {name}`: the Service has no endpoints"
    if plural == "endpointslices" and cells.get("Endpoints") == "<unset>":
        return "no endpoints: compare the Service's selector with `kubectl get pods --show-labels`"
    if plural in ("deployments", "replicasets", "statefulsets") and _is_under_replicated(cells):
        return (
            "check `kubectl get pods`; if a pod is missing entirely, `kubectl describe replicasets`"
        )
    return None


def _is_under_replicated(cells: Json) -> bool:
    ready, _, desired = str(cells.get("Ready", "")).partition("/")
    if not desired:
        desired = str(cells.get("Desired", ""))
    return ready.isdigit() and desired.isdigit() and int(ready) < int(desired)


def hint_after_get(call: Call, kind: Kind, table: Json) -> bool:
    """Print a hint after a listing if a person reads it, and return whether one was printed."""
    if not (call.surface.is_read and call.client.selection.help.allows(Help.DIAGNOSIS)):
        return False
    titles = [column["name"] for column in table["columnDefinitions"]]
    now, suspects = datetime.now(UTC), []
    for row in table["rows"]:
        metadata = (row.get("object") or {}).get("metadata")
        if not metadata:
            continue
        cells = dict(zip(titles, row["cells"], strict=False))
        if hint := hint_for_row(kind.plural, cells, metadata, now):
            cause = _listed_cause(call, kind, metadata) if kind.full == "pods" else None
            return _print_hint(call, cause or _in_namespace(hint, call.client, metadata))
        if deleted_at := metadata.get("deletionTimestamp"):
            suspects += [metadata] if _age_s(deleted_at, now) > _GRACE_S else []
        elif kind.full == "pods" and "ago" in str(cells.get("Restarts")):
            suspects.append(metadata)
    causes = (_listed_cause(call, kind, metadata) for metadata in suspects[:_RESTARTED_MAX])
    return _print_hint(call, next(filter(None, causes), None) or _way_in(call, kind, table))


def _way_in(call: Call, kind: Kind, table: Json) -> str | None:
    """Return how to reach a listed Ingress, whose ADDRESS is one of the lab's inner network."""
    if kind.plural != "ingresses":
        return None
    from labkit.client.targets.selection import is_lab_server

    titles = [column["name"] for column in table["columnDefinitions"]]
    rows = (dict(zip(titles, row["cells"], strict=False)) for row in table["rows"])
    address = next(filter(None, (cells.get("Address") for cells in rows)), None)
    if not (address and is_lab_server(call.client.selection.paths, call.client.context.server)):
        return None
    return (
        f"{address} answers only pods and containers. For the URL on this machine, "
        "run `%lab kube service ingress-nginx/ingress-nginx-controller`"
    )


# -- findings on the object that was shown -------------------------------------------------------


def _listed_cause(call: Call, kind: Kind, metadata: Json) -> str | None:
    """Return why a listed Pod's container has ended, or why a deleted object is still there."""
    from labkit.client.diagnosis.kube_finding_kinds import ENDINGS, KubeKind

    def is_selected(finding: Finding) -> bool:
        return finding.kind in (*ENDINGS, KubeKind.DELETION_WAITS) and _is_telling(finding)

    with RuleGuard():
        obj = call.client.get(kind.path(metadata.get("namespace", ""), metadata["name"]))
        return _advice(call.client, kind.full, obj, is_selected)
    return None


def hint_after_describe(call: Call, kind: Kind, obj: Json, text: str) -> bool:
    """Print what is wrong with a described object, and return whether something was printed."""
    if obj["kind"] == "Pod":
        is_suspect = _is_suspect(obj)
    else:
        has_warning = re.search(r"(?m)^\s*Warning ", text) is not None
        is_suspect = obj["kind"] in ("Service", "Ingress") or has_warning
    if not (is_suspect and call.surface.is_read):
        return False
    typed = f"describe {obj['kind'].lower()} {obj['metadata']['name']}"
    return _print_hint(call, _advice(call.client, kind.full, obj, _is_telling, typed))


def hint_on_deletion(call: Call, resource: str, obj: Json) -> bool:
    """Print what the deletion of an object waits for, and return whether something was printed."""
    return _print_hint(call, _advice(call.client, resource, obj, _is_telling))


def advice_on_pod(client: KubeClient, pod: Json, *, has_read_log: bool) -> str | None:
    """Return why a Pod does not run, unless the log that the user has just read tells it."""
    from labkit.client.diagnosis.kube_finding_kinds import KubeKind

    def is_selected(finding: Finding) -> bool:
        return _is_telling(finding) and not (has_read_log and finding.kind is KubeKind.EXITED)

    typed = f"logs {pod['metadata']['name']}" if has_read_log else ""
    return _advice(client, "pods", pod, is_selected, typed) if _is_suspect(pod) else None


def _is_suspect(pod: Json) -> bool:
    """Return whether a Pod is worth the time that an examination takes."""
    return phase(pod) != "Succeeded" and (not is_ready(pod) or restarts(pod) > 0)


def _is_telling(finding: Finding) -> bool:
    from labkit.client.diagnosis.kube_finding_kinds import SHOWN_UNASKED

    return finding.is_fault or finding.kind in SHOWN_UNASKED


def _advice(
    client: KubeClient,
    resource: str,
    obj: Json,
    is_selected: Callable[[Finding], bool],
    typed: str = "",
) -> str | None:
    """Return an object's first selected finding, after its command unless that was just `typed`."""
    from labkit.commands.explain.kube_named import object_findings

    findings = object_findings(client, resource, obj, is_selected)
    if not findings:
        return None
    text, command = findings[0].text, findings[0].evidence.command.rpartition("; ")[2]
    if not (typed and command.endswith(typed)):
        text = f"`{command}`: {text}"
    return _in_namespace(text, client, obj["metadata"])


def _in_namespace(text: str, client: KubeClient, metadata: Json) -> str:
    """Add `-n` to a hint's commands if its object is outside the current namespace."""
    namespace = metadata.get("namespace")
    if not namespace or namespace == client.context.namespace:
        return text
    return re.sub(r"`kubectl (?!-n )", f"`kubectl -n {namespace} ", text)


def _print_hint(call: Call, text: str | None) -> bool:
    if text is None:
        return False
    is_magic = call.surface.program.startswith("%")
    call.surface.hint(text.replace("`kubectl ", "`%kubectl ") if is_magic else text)
    return True
