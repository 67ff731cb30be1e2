"""The connections that a container or Pod has attempted, each walked through the current state.

Two sources meet here. The lab's record says where a program has connected, and whether that
succeeded. The walk says what a connection to the same destination would meet now. These invariants
hold:

- A fault needs both. A failed attempt whose path works now is over, and a broken path that the
  program has never tried is not its problem.
- Each destination appears once, under the name that the program wrote, and in the order of the
  latest attempts.
- Nothing is sent: the walk only reads the state.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterable, Iterator, Sequence
from enum import auto
from typing import TYPE_CHECKING, NamedTuple

from labkit.base.types import Json
from labkit.client.diagnosis.docker_connection import walk_from_container
from labkit.client.diagnosis.docker_facts import Container, Engines
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import (
    Finding,
    Kind,
    Severity,
    Subject,
    ago,
    quoted,
    unix_time,
)
from labkit.client.diagnosis.model import HOST_NAME, Destination, Diagnosis, Hop, is_local, listed

if TYPE_CHECKING:
    from labkit.client.diagnosis.kube_facts import Cluster

DESTINATIONS_MAX = 12
CURRENT_S = 600
"""The age up to which an attempt stands for what the program does now."""
_SETTLED_S = 5
"""The uptime after which the attempts of a container's earlier runs no longer count."""
_RESULT_S = 3
"""How long after its first attempt a program may take to log that it was refused."""
_TOLERANCE_S = 1
"""The difference below which two times do not show which event came first."""
_EFFECTS_AFTER_HANDSHAKE = ("response", "some")
"""The effects of the faults that a successful handshake does not disprove."""
_IPV4_LOOPBACK, _IPV6_LOOPBACK = "127.0.0.1", "::1"


class TrafficKind(Kind):
    """What the record shows, apart from a broken connection."""

    UNTRIED_CONNECTION = auto()
    FAILED_ATTEMPT = auto()
    """An attempt has failed, and its path shows no fault now."""


class Attempted(NamedTuple):
    """The attempts to reach one destination. `address` is "" if its name did not resolve."""

    to: Destination
    address: str
    first_s: float
    last_s: float
    has_succeeded: bool
    is_from_exec: bool
    is_superseded: bool = False
    """True if the program has since connected to a new destination, as after a reload."""


class Traffic(NamedTuple):
    """A recorded connection and its path."""

    attempted: Attempted
    path: Diagnosis
    client: Subject

    @property
    def failure(self) -> Hop | None:
        """The hop at which the attempt failed, and would fail again."""
        hop = self.path.failure
        if hop is None:
            return None
        is_disproved = self.attempted.has_succeeded and hop.effect not in _EFFECTS_AFTER_HANDSHAKE
        return None if is_disproved else hop

    @property
    def is_current(self) -> bool:
        """Whether this is what the application itself does now, as far as the record shows."""
        is_recent = time.time() - self.attempted.last_s < CURRENT_S
        return is_recent and not (self.attempted.is_superseded or self.attempted.is_from_exec)


# -- reading the record --------------------------------------------------------------------------


class _Row(NamedTuple):
    """One row of the lab's record: a DNS lookup of `host`, or a TCP connection to it."""

    host: str
    port: int
    """0 for a lookup."""
    name: str
    """The name whose lookup gave a connection its address, or ""."""
    first_s: float
    last_s: float
    has_succeeded: bool
    is_from_exec: bool

    @property
    def is_lookup(self) -> bool:
        return self.port == 0


def attempts_in(rows: Sequence[Json], search: Sequence[str], since_s: float = 0) -> list[Attempted]:
    """Return the lab's record by destination, the latest attempt last.

    `search` has the resolver's search domains. Attempts before `since_s` are left out.
    """
    record = [_Row(**{field: row[field] for field in _Row._fields}) for row in rows]
    # A resolver tries each search domain, so a name has failed only if none of its forms resolved.
    resolved = {
        _as_written(row.host, search) for row in record if row.is_lookup and row.has_succeeded
    }
    loopback = {(row.host, row.port): row for row in record if is_local(row.host)}
    attempts: dict[Destination, Attempted] = {}
    for row in record:
        host = _as_written(row.name or row.host, search)
        if row.last_s < since_s or (row.is_lookup and host in resolved):
            continue
        if is_local(host) and _is_loopback_fallback(host, row, loopback):
            continue
        is_bare_address = not (row.is_lookup or row.name)
        if is_bare_address or HOST_NAME.fullmatch(host):
            to = Destination(host, row.port)
            address = "" if row.is_lookup else row.host
            attempts[to] = Attempted(
                to, address, row.first_s, row.last_s, row.has_succeeded, row.is_from_exec
            )
    return _marked_superseded(list(attempts.values()))[-DESTINATIONS_MAX:]


def _as_written(name: str, search: Sequence[str]) -> str:
    """Return a name without the search domain that the resolver may have appended."""
    forms = [name.removesuffix(f".{domain}") for domain in search]
    return min([name, *forms], key=len)


def _is_loopback_fallback(host: str, row: _Row, loopback: dict[tuple[str, int], _Row]) -> bool:
    """Return whether the attempt at localhost's other address stands for this failed one.

    A client tries both addresses. If both fail, the IPv4 attempt is the one that is kept.
    """
    is_ipv6 = host == _IPV6_LOOPBACK
    twin = loopback.get((_IPV4_LOOPBACK if is_ipv6 else _IPV6_LOOPBACK, row.port))
    if twin is None or row.has_succeeded:
        return False
    return twin.has_succeeded or is_ipv6


def _marked_superseded(attempts: Sequence[Attempted]) -> list[Attempted]:
    """Sort attempts by time, and mark those that ended before the newest working one began."""
    working = [
        attempt for attempt in attempts if attempt.has_succeeded and not attempt.is_from_exec
    ]
    newest_began_s = max((attempt.first_s for attempt in working), default=0)
    marked = []
    for attempt in sorted(attempts, key=lambda attempt: attempt.last_s):
        is_superseded = attempt.last_s + _TOLERANCE_S < newest_began_s
        marked.append(attempt._replace(is_superseded=is_superseded))
    return marked


# -- walking the attempts ------------------------------------------------------------------------


class _Addresses(NamedTuple):
    """The addresses that a name has now, and since when it has had them."""

    values: Sequence[str] = ()
    since_s: float = 0


def _check_address(path: Diagnosis, attempt: Attempted, current: _Addresses, command: str) -> None:
    """Fail a path if the program has used an old address of a name after it got its new one."""
    is_old = attempt.address and current.values and attempt.address not in current.values
    if is_old and attempt.last_s > current.since_s:
        finding = (
            f"it connects to {attempt.address}, the old address of {attempt.to.host}, which now "
            f"has {listed(current.values)}. It may have kept the result of an earlier lookup: "
            "restart or reload it"
        )
        path.hops.insert(0, Hop("address", "failed", finding, command, "response"))


def container_traffic(engines: Engines, source: Container) -> Iterator[Traffic]:
    """Yield what was attempted from a container's network namespace."""
    started_s = unix_time(source.details["State"]["StartedAt"])
    # A container that is down or has only just restarted is explained by its earlier runs.
    has_settled = source.is_live and time.time() - started_s > _SETTLED_S
    since_s = started_s - _TOLERANCE_S if has_settled else 0
    rows = engines.outbound(engines.owner(source).id) or ()
    for attempt in attempts_in(rows, (), since_s):
        path = walk_from_container(engines, source, attempt.to)
        command = f"{source.docker} exec {source.name} nslookup {attempt.to.host}"
        _check_address(path, attempt, _docker_addresses(engines, attempt.to.host, path), command)
        yield Traffic(attempt, path, source.subject)


def _docker_addresses(engines: Engines, host: str, path: Diagnosis) -> _Addresses:
    """Return the addresses of the service or the containers to which a walk has resolved a name."""
    for service in engines.services:
        if service.key in path.targets:
            # The addresses of single tasks change all the time, so only virtual ones are compared.
            if host not in service.names or host.startswith("tasks."):
                return _Addresses()
            created_s = unix_time(service.details["CreatedAt"])
            return _Addresses(list(service.virtual_ips.values()), created_s)
    addresses, started_s = [], 0.0
    for target in engines.containers:
        if target.key in path.targets and host in target.names and target.is_live:
            addresses += target.addresses()
            started_s = max(started_s, unix_time(target.details["State"]["StartedAt"]))
    return _Addresses(addresses, started_s)


def search_domains(namespace: str) -> list[str]:
    """Return the domains that the resolver of a namespace's Pod appends to a name."""
    return [f"{namespace}.svc.cluster.local", "svc.cluster.local", "cluster.local"]


def pod_traffic(cluster: Cluster, pod: Json) -> Iterator[Traffic]:
    """Yield what was attempted from a Pod; once it is ready, by the containers that run."""
    from labkit.base.kubeapi.pod_containers import containers_of
    from labkit.base.kubeapi.pods import is_ready
    from labkit.client.diagnosis.kube_connection import walk_from_pod
    from labkit.client.diagnosis.kube_facts import kubectl, name_of, namespace_of, subject_of

    starts = [
        item.started_s
        for item in containers_of(pod)
        if item.is_running and item.role == "container"
    ]
    since_s = min(starts, default=0) if is_ready(pod) else 0
    rows = cluster.outbound(pod["metadata"]["uid"]) or ()
    for attempt in attempts_in(rows, search_domains(namespace_of(pod)), since_s):
        path = walk_from_pod(cluster, pod, attempt.to)
        service = cluster.view.value(path.targets[0]) if path.targets else None
        is_by_name = attempt.address != attempt.to.host
        if service and is_by_name:
            command = f"{kubectl(service)} get service {name_of(service)}"
            _check_address(path, attempt, _service_addresses(service), command)
        yield Traffic(attempt, path, subject_of(pod))


def _service_addresses(service: Json) -> _Addresses:
    """Return a Service's cluster IP. A headless one has none, and neither has any other object."""
    cluster_ip = service["spec"].get("clusterIP", "None")
    if cluster_ip == "None":
        return _Addresses()
    created_s = unix_time(service["metadata"]["creationTimestamp"])  # rounded down to a second
    return _Addresses([cluster_ip], created_s + _TOLERANCE_S)


# -- findings ------------------------------------------------------------------------------------


def untried_findings(
    paths: Iterable[Diagnosis],
    traffic: Sequence[Traffic],
    attempts: Sequence[Attempted],
    logs: str,
    client: Subject,
) -> Iterator[Finding]:
    """Yield the destinations in a program's variables whose paths no attempt has tested.

    `traffic` is its own, and `attempts` are those of all its replicas. Until one of them connects,
    a wrong password or an unwritable volume at the other end leaves no trace.
    """
    failed = [item.attempted for item in traffic if item.failure]
    for path in paths:
        to = path.destination._replace(scheme="")
        lead = f"a variable of {path.source} names {to}"
        starts = [attempt.first_s for attempt in _own_attempts(attempts, to)]
        if path.failure is None:
            if path.targets and all(time.time() - start_s < _RESULT_S for start_s in starts):
                state = "has only just connected" if starts else "has not connected yet"
                text = f"{lead}, to which it {state}: use the application, and ask again"
                yield client.doubt(TrafficKind.UNTRIED_CONNECTION, text, logs)
        elif not _own_attempts(failed, to):
            text = f"{lead}. No failed attempt is recorded, but one would fail now"
            text += f": {path.failure.finding}"
            yield client.doubt(DockerKind.BROKEN_CONNECTION, text, path.failure.command or logs)


def _own_attempts(attempts: Sequence[Attempted], to: Destination) -> list[Attempted]:
    """Return the program's attempts at a host, whose name may be recorded without its domain."""
    own = [attempt for attempt in attempts if not attempt.is_from_exec]
    return [attempt for attempt in own if f"{to.host}.".startswith(f"{attempt.to.host}.")]


def traffic_findings(
    traffic: Sequence[Traffic],
    logs: str,
    *,
    has_crashed: bool = False,
    since_s: float = 0,
    awaited: Collection[Container] = (),
) -> Iterator[Finding]:
    """Yield the attempts that fail. `logs` is the command that prints the program's log.

    A failure is a fault if it is the application's own and still matters; any other is a doubt
    or a note. If the program has connected anywhere since `since_s`, the time of the user's
    request, then exactly those attempts matter. `awaited` are the containers for whose health
    checks the program's start has to wait.
    """
    has_reacted = bool(since_s) and any(item.attempted.last_s >= since_s for item in traffic)
    for item in traffic:
        attempt = item.attempted
        matters = has_crashed or item.is_current
        if has_reacted:
            matters = attempt.last_s >= since_s
        is_fault = matters and not attempt.is_from_exec
        if has_reacted and attempt.is_superseded and not is_fault:
            continue
        if item.failure is not None:
            lead = _describe_attempt(item)
            if attempt.is_superseded:
                lead += ", and has connected elsewhere since"
            text, command = f"{lead}: {item.failure.finding}", item.failure.command or logs
            severity = Severity.DOUBT if not has_reacted and _may_matter(item) else Severity.NOTE
            severity = Severity.FAULT if is_fault else severity
            yield item.client.finding(severity, DockerKind.BROKEN_CONNECTION, text, command)
        elif has_crashed and is_fault and not attempt.has_succeeded and item is traffic[-1]:
            yield _last_attempt_before_crash(item, logs, awaited)


def _may_matter(item: Traffic) -> bool:
    """Return whether a failure is the program's own, or a fresh one of a name that nothing has."""
    attempt = item.attempted
    if not attempt.is_from_exec:
        return not attempt.is_superseded
    is_unknown_name = not (attempt.address or item.path.targets)
    return is_unknown_name and time.time() - attempt.last_s < CURRENT_S


def _describe_attempt(item: Traffic) -> str:
    attempt, source = item.attempted, item.path.source
    if attempt.is_from_exec:
        source = f"a command in {source} (exec or a health check)"
    verb = "connect to" if attempt.to.port else "look up"
    return f"{source} tried to {verb} {attempt.to} {ago(attempt.last_s)}"


def _last_attempt_before_crash(item: Traffic, logs: str, awaited: Collection[Container]) -> Finding:
    """Return the finding on a failed attempt whose path shows no fault now."""
    lead, kind = f"{_describe_attempt(item)}, and failed", TrafficKind.FAILED_ATTEMPT
    would_succeed = item.path.targets and all(hop.status == "ok" for hop in item.path.hops)
    if not would_succeed:
        return item.client.note(kind, f"{lead}; the reason cannot be seen from here", logs)
    for server in awaited:
        if server.key not in item.path.targets:
            continue
        test = " ".join((server.config.get("Healthcheck") or {}).get("Test", [])[1:])
        if unix_time(server.details["State"]["StartedAt"]) > item.attempted.last_s:
            text = f"{server.title} was started after that. `depends_on` only orders an `up`"
            return item.client.fault(kind, f"{lead}; {text}: make the program retry", logs)
        return item.client.fault(
            kind,
            f"{lead}; it would succeed now. At `up` it waits for the health check of "
            f"{server.title}, but that check, {quoted(test)}, may pass before {item.attempted.to} "
            "accepts connections: make it test that address, or make the program retry",
            f"{server.docker} inspect -f '{{{{json .State.Health}}}}' {server.name}",
        )
    return item.client.fault(
        kind,
        f"{lead}; it would succeed now. If it started before {item.attempted.to.host} was ready, "
        "make it retry, or wait for a health check",
        logs,
    )
