"""The sentence and the remedy for each cause of a lost request."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import NamedTuple

from labkit.base.types import JsonDict
from labkit.load.causes import Cause, Kind, attribute
from labkit.load.record import LoadRecord, Loss

_SPAN_GAP_S = 1.5
UNAVOIDABLE = (Kind.CRASH, Kind.NODE)
"""The causes that no manifest prevents."""


class Wording(NamedTuple):
    """The texts of one cause. `{who}` is "Pod NAME" or "3 Pods", and `{noun}` "Pod" or "task"."""

    label: str
    sentence: str
    remedy: str
    swarm_remedy: str = ""
    """The remedy in a stack file's terms, if it differs."""


WORDINGS = {
    Kind.NOT_LISTENING: Wording(
        "ready too early",
        "{who} counted as ready before the server could answer.",
        "Use a `readinessProbe` that requests a page from the server.",
        "Use a `healthcheck` that requests a page from the server.",
    ),
    Kind.CLOSED: Wording(
        "stopped too early",
        "{who} stopped serving while new requests were still arriving.",
        "Nodes learn late that an endpoint is going. Let `lifecycle.preStop` sleep for 5 seconds.",
        "Let the server go on accepting connections for a moment after SIGTERM.",
    ),
    Kind.CUT_OFF: Wording(
        "exited during requests",
        "{who} exited on the stop signal without finishing the requests in flight.",
        "Let the server finish them, or let `lifecycle.preStop` sleep until they have ended.",
        "Let the server finish them, or set the `stop_signal` on which it does so.",
    ),
    Kind.KILLED: Wording(
        "killed after the grace period",
        "{who} still had requests in flight when the grace period of {detail} s ended in SIGKILL.",
        "`terminationGracePeriodSeconds` must cover the preStop hook and the longest request.",
        "`stop_grace_period` must cover the longest request.",
    ),
    Kind.HANDOVER: Wording(
        "started or stopped too early",
        "One {noun} was new and another was stopping. Which of them failed is unknown.",
        "The first needs a `readinessProbe`, and the second a sleep in `lifecycle.preStop`.",
        "The first needs a `healthcheck`, and the second must go on serving after SIGTERM.",
    ),
    Kind.ONE_REPLICA: Wording(
        "only one replica",
        "Only one {noun} was ready, so no other could take over.",
        "Set `replicas` to 2 or more.",
        "Set `deploy.replicas` to 2 or more.",
    ),
    Kind.BACK_OFF: Wording(
        "restart back-off",
        "In {who}, the container had crashed before, so the kubelet delayed its restart "
        "(CrashLoopBackOff). No other {noun} was ready.",
        "The delay doubles with each crash. Set `replicas` to 2 or more, and if the test did not "
        "cause every crash, read `kubectl logs --previous`.",
    ),
    Kind.CPU_LIMIT: Wording(
        "CPU limit",
        "{who} used up the CPU limit and got throttled while requests or probes ran out of time.",
        "Raise `resources.limits.cpu`, or add replicas.",
        "Raise `deploy.resources.limits.cpus`, or add replicas.",
    ),
    Kind.SWITCHED_OFF: Wording(
        "scaled to zero or removed", "The workload was scaled to 0 replicas or removed.", ""
    ),
    Kind.ONE_NODE: Wording(
        "all on one node",
        "All ready {noun}s were on the node {detail}, and were lost together.",
        "Remove any `nodeSelector` or `affinity` that keeps them together, or spread them with "
        "`topologySpreadConstraints`. A PodDisruptionBudget makes a drain evict them one by one.",
        "Spread them with `deploy.placement.max_replicas_per_node`, and check the `constraints`.",
    ),
    Kind.ALL_REPLACED: Wording(
        "all replaced at once",
        "The rollout stopped every old {noun} before a new one was ready.",
        "Use the `strategy` RollingUpdate with `maxUnavailable: 0`.",
        "Set `deploy.update_config.order` to `start-first`.",
    ),
    Kind.UNREADY: Wording(
        "all became unready",
        "Every {noun} became unready, although none was stopped.",
        "`kubectl events` shows why. A `readinessProbe` that tests a shared dependency, or has a "
        "short `timeoutSeconds`, fails everywhere at once.",
        "`docker service ps --no-trunc` shows why.",
    ),
    Kind.NO_REPLICA: Wording("no ready replica", "No {noun} was ready.", ""),
    Kind.EXIT: Wording(
        "container exited",
        "In {who}, a container exited while it was getting requests (exit code {detail}).",
        "If you did not kill it, check its logs, its `livenessProbe` and its memory limit.",
        "If you did not kill it, check its logs, its `healthcheck` and its memory limit.",
    ),
    Kind.ERROR: Wording(
        "error from the application",
        "The application itself {detail}.",
        "Its logs may say why. Check the services that it depends on.",
    ),
    Kind.CRASH: Wording(
        "crash not noticed yet",
        "{who} got requests until the crash was noticed.",
        "No manifest prevents this. Clients must retry.",
    ),
    Kind.NODE: Wording(
        "node failure not noticed yet",
        "{who} on {detail} got requests until the node's failure was noticed.",
        "No manifest prevents this. Clients must retry.",
    ),
    Kind.MACHINE: Wording(
        "overloaded machine",
        "Requests or probes got no answer in time while this machine was overloaded.",
        "That may not be the application's fault. Try again when the machine is less busy.",
    ),
    Kind.UNKNOWN: Wording("unknown", "The cause is unknown ({detail}).", ""),
}


def explain_losses(
    record: LoadRecord, losses: Sequence[Loss], victims: Collection[str] = ()
) -> list[JsonDict]:
    """Return the `causes` of a result: one entry for each, with the most losses first."""
    groups: dict[Kind, list[tuple[Loss, Cause]]] = {}
    for loss, cause in zip(losses, attribute(record, losses, victims), strict=True):
        groups.setdefault(cause.kind, []).append((loss, cause))
    entries = [_entry(record, kind, group) for kind, group in groups.items()]
    return sorted(entries, key=lambda entry: -entry["failed"])


def _entry(record: LoadRecord, kind: Kind, group: Sequence[tuple[Loss, Cause]]) -> JsonDict:
    wording, noun = WORDINGS[kind], record.noun
    names = sorted({cause.replica for _, cause in group} - {""})
    who = f"{noun} {names[0]}" if len(names) == 1 else f"{len(names)} {noun}s"
    [(detail, _)] = Counter(cause.detail for _, cause in group).most_common(1)
    sentence = wording.sentence.format(who=who, noun=noun, detail=detail)
    spans: list[list[float]] = []
    for at in sorted(loss.sent_at for loss, _ in group):
        if spans and at - spans[-1][1] < _SPAN_GAP_S:
            spans[-1][1] = at
        else:
            spans.append([at, at])
    return {
        "cause": kind.value,
        "label": wording.label,
        "failed": len(group),
        "late": sum(bool(loss.late_for) for loss, _ in group),
        "sentence": sentence[0].upper() + sentence[1:],
        "remedy": (record.is_swarm and wording.swarm_remedy) or wording.remedy,
        "unavoidable": kind in UNAVOIDABLE,
        "replicas": names,
        "spans": spans,
    }
