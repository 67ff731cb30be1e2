"""The sentence and the remedy for each cause of a lost request."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Sequence
from typing import NamedTuple

from labkit.load.causes import Cause, Kind, attribute
from labkit.load.record import LoadRecord, Loss
from labkit.load.results import RequestLoss

_SPAN_GAP_S = 1.5
UNAVOIDABLE = (Kind.CRASH, Kind.NODE, Kind.STORE_DOWN, Kind.RESTART, Kind.TAKEN_AWAY, Kind.REPLACED)
"""The causes that no manifest prevents."""


class Wording(NamedTuple):
    """The texts of one cause. `{who}` is "Pod NAME" or "3 Pods", and `{noun}` "Pod" or "task"."""

    label: str
    sentence: str
    remedy: str
    swarm_remedy: str = ""
    """The remedy in the terms of a stack file or a Compose file, if it differs."""

    def remedy_for(self, record: LoadRecord) -> str:
        """Return the remedy in the terms of a record's orchestrator."""
        return (record.orchestrator != "kubernetes" and self.swarm_remedy) or self.remedy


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
    Kind.DEPENDENCY_DOWN: Wording(
        "dependency down",
        "Requests failed while {dependency} had no ready {noun}.",
        "Give it two replicas or more, or let the application answer without it. If it keeps "
        "data, it needs a volume instead.",
    ),
    Kind.NO_RECONNECT: Wording(
        "never reconnected",
        "Requests began to fail when {dependency} stopped, and still failed {detail} s after it "
        "was ready again.",
        "Its client must open a new connection after an error, as a connection pool does, and "
        "look the name up again. If the client's log says so, restart it: it is still broken.",
    ),
    Kind.NO_TIMEOUT: Wording(
        "no timeout",
        "While {dependency} did not answer, requests waited {detail} s without any response.",
        "Give every call to it a timeout, for connecting and for the answer, and then respond with "
        "an error. If yours is longer on purpose, give `load` a --timeout above it.",
    ),
    Kind.RESTARTED: Wording(
        "restarted with its dependency",
        "{who} failed the health check and got killed while {dependency} was away.",
        "A `livenessProbe` must test only its own server: a restart does not bring the database "
        "back, and delays the recovery. The same holds for a `readinessProbe`.",
        "A `healthcheck` must test only its own server: a new task does not bring the database "
        "back, and delays the recovery.",
    ),
    Kind.TAKEN_AWAY: Wording(
        "dependency was away",
        "Requests failed while the test kept {dependency} away, until they reached it again.",
        "No manifest prevents this. Clients must retry.",
    ),
    Kind.OLD_VERSION: Wording(
        "first version broke",
        "After the release had begun, the first version {detail}.",
        "It has to work with what the second version's migration and writes leave in the store. "
        "Add columns and fields in one release, and remove or rename them only in a later one.",
    ),
    Kind.NEW_VERSION: Wording(
        "second version failed",
        "The second version {detail}.",
        "Its logs may say why. If it needs a migration, that must end before the version starts.",
    ),
    Kind.REPLACED: Wording(
        "servers were replaced",
        "Requests failed while the test replaced the servers, so that no cache could answer.",
        "They do not count against the application.",
    ),
    Kind.RATE_LIMIT: Wording(
        "rate limit",
        "The application refused requests with status 429, because it limits their rate.",
        "Lower --rate, or `rate` in labkit.toml.",
    ),
    Kind.EMPTY_STORE: Wording(
        "store came back empty",
        "Requests have kept failing since {dependency} came back without its data, which was in "
        "{detail}.",
        "Mount a PersistentVolumeClaim there. The application may need its tables again, too.",
        "Mount a named volume there. The application may need its tables again, too.",
    ),
    Kind.STORE_DOWN: Wording(
        "store was down",
        "Requests failed while {dependency} had no ready {noun}, until they reached it again.",
        "Only a store that replicates its data prevents this. Clients must retry.",
    ),
    Kind.RESTART: Wording(
        "container was restarting",
        "Requests failed while a container of {dependency} was down or starting.",
        "Compose moves no requests to another container meanwhile. Clients must retry.",
    ),
    Kind.EXIT: Wording(
        "container exited",
        "In {who}, a container exited while it was getting requests (exit code {detail}).",
        "If you did not kill it, check its logs, its `livenessProbe` and its memory limit.",
        "If you did not kill it, check its logs, its `healthcheck` and its memory limit.",
    ),
    Kind.ERROR: Wording(
        "error from the application",
        "The application itself {detail}.",
        "Its logs may say why. For a status from 400 to 499, check the request, and otherwise the "
        "services that it depends on.",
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
_UNREADY_WITH_DEPENDENCY = Wording(
    "unready with its dependency",
    "Every {noun} of {detail} became unready when {dependency} was down.",
    "A `readinessProbe` must test only its own server. If it tests the database, every Pod leaves "
    "the Service at once, and even pages that need no database fail.",
    "A `healthcheck` must test only its own server, and not the database.",
)
_EXIT_WITH_DEPENDENCY = Wording(
    "exited with its dependency",
    "In {who}, a container exited while {dependency} was away.",
    "Catch the error, respond with 503, and connect again later. Each exit lengthens the delay "
    "before the next start, so the application recovers later than its dependency.",
    "Catch the error, respond with 503, and connect again later. If Swarm has stopped it, its "
    "`healthcheck` must test only its own server.",
)
_STILL_WAITING = Wording(
    "no timeout",
    "Requests began to wait when {dependency} stopped, and still waited long after it was ready "
    "again.",
    "Its client seems to wait on connections to the old one. Give it timeouts for connecting and "
    "for each answer, and let it drop a connection whose time is up.",
)


def explain_losses(
    record: LoadRecord, losses: Sequence[Loss], victims: Collection[str] = (), since: float = 0.0
) -> list[RequestLoss]:
    """Return the `causes` of a result: one entry for each, with the most losses first.

    A replica that a probe has killed in a step after `since` counts even if no request was lost.
    """
    groups: defaultdict[tuple[Kind, str], _Group] = defaultdict(lambda: _Group([], []))
    for loss, cause in zip(losses, attribute(record, losses, victims), strict=True):
        groups[cause.kind, cause.dependency].losses.append(loss)
        groups[cause.kind, cause.dependency].causes.append(cause)
    for step in record.steps:
        for name in step.unhealthy if step.started_at >= since else ():
            cause = Cause(Kind.RESTARTED, name, dependency=step.workload)
            groups[cause.kind, cause.dependency].causes.append(cause)
    entries = [_entry(record, kind, group) for (kind, _), group in groups.items()]
    return sorted(entries, key=lambda entry: -entry["failed"])


class _Group(NamedTuple):
    losses: list[Loss]
    causes: list[Cause]


def _wording_of(kind: Kind, detail: str, dependency: str) -> Wording:
    if kind is Kind.UNREADY and dependency:
        return _UNREADY_WITH_DEPENDENCY
    if kind is Kind.EXIT and dependency:
        return _EXIT_WITH_DEPENDENCY
    return _STILL_WAITING if kind is Kind.NO_TIMEOUT and not detail else WORDINGS[kind]


def _entry(record: LoadRecord, kind: Kind, group: _Group) -> RequestLoss:
    noun = record.noun
    names = sorted({cause.replica for cause in group.causes} - {""})
    who = f"{noun} {names[0]}" if len(names) == 1 else f"{len(names)} {noun}s"
    details = Counter((cause.detail, cause.dependency) for cause in group.causes)
    [((detail, dependency), _)] = details.most_common(1)
    wording = _wording_of(kind, detail, dependency)
    sentence = wording.sentence.format(who=who, noun=noun, detail=detail, dependency=dependency)
    return RequestLoss(
        cause=kind.value,
        label=wording.label,
        failed=len(group.losses),
        late=sum(bool(loss.late_for) for loss in group.losses),
        sentence=sentence[0].upper() + sentence[1:],
        remedy=wording.remedy_for(record),
        unavoidable=kind in UNAVOIDABLE,
        replicas=names,
        dependency=dependency,
        spans=spans_of(loss.sent_at for loss in group.losses),
    )


def spans_of(times: Iterable[float]) -> list[list[float]]:
    """Return the first and the last time of each run of times that are close together."""
    spans: list[list[float]] = []
    for at in sorted(times):
        if spans and at - spans[-1][1] < _SPAN_GAP_S:
            spans[-1][1] = at
        else:
            spans.append([at, at])
    return spans
