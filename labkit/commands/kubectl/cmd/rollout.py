"""The `kubectl rollout` commands for Deployments, StatefulSets and DaemonSets."""

from __future__ import annotations

import time
from datetime import datetime

from labkit.base.errors import CommandError
from labkit.base.kubeapi.conditions import condition
from labkit.base.kubeapi.label_selector import format_label_selector
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.listings import Listings
from labkit.commands.kubectl.manifests import target_objects
from labkit.commands.kubectl.options import DRY_RUN, FILES, SELECTOR

_TARGETS = FILES + SELECTOR

COMMANDS = (
    Command(
        "rollout status",
        "TYPE/NAME",
        "Show the progress of a rollout until it completes",
        "cmd.rollout:status",
        flags=_TARGETS
        + """\
-w, --watch            | Keep waiting until the rollout completes (default true)
    --timeout duration | The longest time to wait for the rollout, such as 2m
""",
    ),
    Command(
        "rollout history",
        "TYPE/NAME",
        "List the revisions of a workload",
        "cmd.rollout:history",
        flags=_TARGETS + "    --revision int | Show the pod template of this revision\n",
    ),
    Command(
        "rollout undo",
        "TYPE/NAME",
        "Roll a workload back to an earlier revision",
        "cmd.rollout:undo",
        flags=_TARGETS
        + DRY_RUN
        + "    --to-revision int | The revision to restore; 0 means the previous one\n",
    ),
    Command(
        "rollout restart",
        "TYPE/NAME",
        "Replace all pods of a workload with new ones",
        "cmd.rollout:restart",
        flags=_TARGETS,
    ),
    Command(
        "rollout pause",
        "TYPE/NAME",
        "Pause a Deployment so that changes do not roll out",
        "cmd.rollout:pause",
        flags=_TARGETS,
    ),
    Command(
        "rollout resume",
        "TYPE/NAME",
        "Resume the rollout of a paused Deployment",
        "cmd.rollout:resume",
        flags=_TARGETS,
    ),
)


_REVISION = "deployment.kubernetes.io/revision"
_CAUSE = "kubernetes.io/change-cause"
_OWN_ANNOTATIONS = (
    "kubectl.kubernetes.io/last-applied-configuration",
    _REVISION,
    "deployment.kubernetes.io/revision-history",
    "deployment.kubernetes.io/desired-replicas",
    "deployment.kubernetes.io/max-replicas",
)
"""The annotations that a Deployment keeps in a rollback. The others come from the revision."""
_STRATEGIC = "application/strategic-merge-patch+json"


def _path(kind: Kind, value: JsonDict) -> str:
    return kind.path(value["metadata"]["namespace"], value["metadata"]["name"])


def _workloads(call: Call) -> list[tuple[Kind, JsonDict]]:
    """Return the objects that the command names. Raises CommandError if one has no rollouts."""
    objects = target_objects(call)
    for kind, _ in objects:
        if kind.kind not in ("DaemonSet", "Deployment", "StatefulSet"):
            raise CommandError(
                f"error: {call.name} is not supported for {kind.full}",
                hint="name a Deployment, StatefulSet or DaemonSet",
            )
    return objects


# -- status --------------------------------------------------


def progress(value: JsonDict) -> tuple[str, bool]:
    """Return a rollout's status line and whether it is complete.

    Raises CommandError if the progress deadline was exceeded.
    """
    metadata, spec, observed = value["metadata"], value["spec"], value.get("status") or {}
    name, kind = metadata["name"], value["kind"]
    if metadata["generation"] > observed.get("observedGeneration", 0):
        return f"Waiting for {kind.lower()} spec update to be observed...", False
    if kind == "Deployment":
        return _deployment_progress(name, spec, observed)
    if kind == "DaemonSet":
        desired, updated = (
            observed.get("desiredNumberScheduled", 0),
            observed.get("updatedNumberScheduled", 0),
        )
        if updated < desired:
            detail = f"{updated} out of {desired} new pods have been updated..."
            return f'Waiting for daemon set "{name}" rollout to finish: {detail}', False
        if observed.get("numberAvailable", 0) < desired:
            detail = (
                f"{observed.get('numberAvailable', 0)} of {desired} updated pods are available..."
            )
            return f'Waiting for daemon set "{name}" rollout to finish: {detail}', False
        return f'daemon set "{name}" successfully rolled out', True
    replicas = spec.get("replicas", 1)
    if observed.get("readyReplicas", 0) < replicas:
        return (
            f"Waiting for {replicas - observed.get('readyReplicas', 0)} pods to be ready...",
            False,
        )
    if observed.get("updateRevision") != observed.get("currentRevision"):
        text = (
            "waiting for statefulset rolling update to complete "
            f"{observed.get('updatedReplicas', 0)}"
        )
        return f"{text} pods at revision {observed.get('updateRevision')}...", False
    done = (
        f"{observed.get('currentReplicas', 0)} pods at revision {observed.get('currentRevision')}"
    )
    return f"statefulset rolling update complete {done}...", True


def _deployment_progress(name: str, spec: JsonDict, observed: JsonDict) -> tuple[str, bool]:
    progressing = condition(observed, "Progressing") or {}
    if progressing.get("reason") == "ProgressDeadlineExceeded":
        raise CommandError(f'error: deployment "{name}" exceeded its progress deadline')
    prefix = f'Waiting for deployment "{name}" rollout to finish: '
    desired, updated = spec.get("replicas", 1), observed.get("updatedReplicas", 0)
    if updated < desired:
        return f"{prefix}{updated} out of {desired} new replicas have been updated...", False
    if observed.get("replicas", 0) > updated:
        old = observed["replicas"] - updated
        return f"{prefix}{old} old replicas are pending termination...", False
    if observed.get("availableReplicas", 0) < updated:
        available = observed.get("availableReplicas", 0)
        return f"{prefix}{available} of {updated} updated replicas are available...", False
    return f'deployment "{name}" successfully rolled out', True


def status(call: Call) -> int:
    """Run `kubectl rollout status`."""
    timeout_ns = call.flags["timeout"]
    deadline = time.monotonic() + timeout_ns / 1e9 if timeout_ns else None
    for kind, value in _workloads(call):
        last_printed = ""
        while True:
            text, done = progress(value)
            if text != last_printed:
                call.out(text)
                last_printed = text
            if done or not call.flags["watch"]:
                break
            call.require_runnable_pods()
            if deadline is not None and time.monotonic() > deadline:
                raise CommandError("error: timed out waiting for the condition")
            time.sleep(0.2)
            value = {**value, **call.client.get(_path(kind, value))}
    return 0


# -- history --------------------------------------------------


def _revisions(ask: Listings, value: JsonDict) -> dict[int, tuple[JsonDict, JsonDict]]:
    """Return the pod template and its ReplicaSet or ControllerRevision, by revision number."""
    metadata, revisions = value["metadata"], {}
    api = f"/apis/apps/v1/namespaces/{metadata['namespace']}"
    selector = format_label_selector(value["spec"].get("selector"))
    if value["kind"] == "Deployment":
        for revision in ask(f"{api}/replicasets", labelSelector=selector)["items"]:
            if _is_owned_by(revision, metadata["uid"]):
                number = int((revision["metadata"].get("annotations") or {}).get(_REVISION, 0))
                revisions[number] = revision["spec"]["template"], revision
        return revisions
    for revision in ask(f"{api}/controllerrevisions", labelSelector=selector)["items"]:
        if _is_owned_by(revision, metadata["uid"]):
            revisions[revision["revision"]] = revision["data"]["spec"]["template"], revision
    return revisions


def _is_owned_by(value: JsonDict, uid: str) -> bool:
    return any(owner["uid"] == uid for owner in value["metadata"].get("ownerReferences") or ())


def history(call: Call) -> int:
    """Run `kubectl rollout history`."""
    ask = Listings(call.client.get)
    for kind, value in _workloads(call):
        name, revisions = kind.display_name(value["metadata"]["name"]), _revisions(ask, value)
        requested = call.flags["revision"]
        if requested:
            if requested not in revisions:
                raise CommandError("error: unable to find the specified revision")
            from labkit.commands.kubectl.describe import template_text

            call.out(f"{name} with revision #{requested}")
            call.out(template_text(revisions[requested][0]))
            continue
        rows = [("REVISION", "CHANGE-CAUSE")]
        for number in sorted(revisions):
            annotations = revisions[number][1]["metadata"].get("annotations") or {}
            rows.append((str(number), annotations.get(_CAUSE) or "<none>"))
        width = max(len(revision) for revision, _ in rows) + 2
        lines = "".join(f"{revision:<{width}}{cause}\n" for revision, cause in rows)
        call.out(f"{name} \n{lines}")
    return 0


def undo(call: Call) -> int:
    """Run `kubectl rollout undo`."""
    ask = Listings(call.client.get)
    for kind, value in _workloads(call):
        name = kind.display_name(value["metadata"]["name"])
        if value["spec"].get("paused"):
            raise CommandError(
                "error: you cannot rollback a paused deployment; resume it first with 'kubectl "
                "rollout resume' and try again"
            )
        revisions = _revisions(ask, value)
        target = call.flags["to-revision"]
        if not target:
            if len(revisions) < 2:
                raise CommandError(
                    f'error: no rollout history found for {value["kind"].lower()} "'
                    f'{value["metadata"]["name"]}"'
                )
            target = sorted(revisions)[-2]
        if target not in revisions:
            raise CommandError(f"error: unable to find specified revision {target} in history")
        template, revision = revisions[target]
        template = _plain_template(template)
        if template == _plain_template(value["spec"]["template"]):
            reason = f"(current template already matches revision {target})"
            call.out(f"{name} skipped rollback {reason}")
            continue
        steps = [{"op": "replace", "path": "/spec/template", "value": template}]
        if value["kind"] == "Deployment":
            annotations = _restored_annotations(value, revision)
            steps.append({"op": "add", "path": "/metadata/annotations", "value": annotations})
        content = "application/json-patch+json"
        call.write("PATCH", _path(kind, value), steps, content=content, manager="kubectl-rollout")
        call.out(f"{name} rolled back{call.dry_run.suffix}")
    return 0


def _plain_template(template: JsonDict) -> JsonDict:
    """Return a pod template without what a ReplicaSet or a ControllerRevision adds to it."""
    metadata = {name: value for name, value in template["metadata"].items() if value}
    metadata["labels"] = dict(metadata.get("labels", {}))
    metadata["labels"].pop("pod-template-hash", None)
    return {"metadata": metadata, "spec": template["spec"]}


def _restored_annotations(deployment: JsonDict, replica_set: JsonDict) -> JsonDict:
    current = deployment["metadata"].get("annotations") or {}
    annotations = dict(replica_set["metadata"].get("annotations") or {})
    for name in _OWN_ANNOTATIONS:
        annotations.pop(name, None)
        if name in current:
            annotations[name] = current[name]
    return annotations


def restart(call: Call) -> int:
    """Run `kubectl rollout restart`."""
    for kind, value in _workloads(call):
        if value["spec"].get("paused"):
            raise CommandError(
                'error: deployments.apps "'
                + value["metadata"]["name"]
                + "\" can't restart paused deployment (run rollout resume first)"
            )
        now = datetime.now().astimezone().isoformat(timespec="seconds")
        annotations = {"kubectl.kubernetes.io/restartedAt": now}
        body = {"spec": {"template": {"metadata": {"annotations": annotations}}}}
        call.write("PATCH", _path(kind, value), body, content=_STRATEGIC, manager="kubectl-rollout")
        call.out(f"{kind.display_name(value['metadata']['name'])} restarted")
    return 0


def _set_paused(call: Call, paused: bool) -> int:
    for kind, value in _workloads(call):
        if bool(value["spec"].get("paused")) is paused:
            state = "already paused" if paused else "not paused"
            subject = f'{kind.full} "{value["metadata"]["name"]}"'
            raise CommandError(f"error: {subject} is {state}")
        body = {"spec": {"paused": True if paused else None}}
        call.write("PATCH", _path(kind, value), body, content=_STRATEGIC, manager="kubectl-rollout")
        call.out(
            f"{kind.display_name(value['metadata']['name'])} {'paused' if paused else 'resumed'}"
        )
    return 0


def pause(call: Call) -> int:
    """Run `kubectl rollout pause`."""
    return _set_paused(call, True)


def resume(call: Call) -> int:
    """Run `kubectl rollout resume`."""
    return _set_paused(call, False)
