"""Whether a running container is held at its CPU limit, which slows it and fails nothing."""

from __future__ import annotations

import time
from collections.abc import Iterator

from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import Finding, Section
from labkit.commands.explain.context import Context

_SAMPLE_S = 0.3
_DEFAULT_PERIOD_US = 100_000
_NOTABLE_PERIODS = 20
"""About two seconds at the limit. Many programs reach it for less than that while they start."""


def throttling(
    context: Context, container: Container, name: str, command: str, section: Section
) -> Iterator[Finding]:
    """Yield an open point if the kernel throttles a container now, or a note if it often has."""
    host = container.details["HostConfig"]
    quota_cpus = (host.get("CpuQuota") or 0) / (host.get("CpuPeriod") or _DEFAULT_PERIOD_US)
    limit = (host.get("NanoCpus") or 0) / 1e9 or quota_cpus
    if limit <= 0 or container.state != "running":
        return
    before = _counters(context, container)
    if before is None:
        section.unexamined.append(f"whether {name} is throttled at its CPU limit")
        return
    section.aspects.append("CPU throttling")
    throttled, periods = before
    if not throttled:
        return
    time.sleep(_SAMPLE_S)
    throttled_now, _ = _counters(context, container) or before
    history = (
        f"since its start, it has reached its CPU limit of {limit:g} in {throttled} of the "
        f"{periods} scheduler periods in which it ran"
    )
    if throttled_now > throttled + 1:
        text = f"{name} is being throttled: {history}. If it is slow, raise that"
        yield container.subject.doubt(DockerKind.THROTTLED, text, command)
    elif throttled >= _NOTABLE_PERIODS:
        text = f"{name} was throttled earlier: {history}"
        yield container.subject.note(DockerKind.THROTTLED, text, command)


def _counters(context: Context, container: Container) -> tuple[int, int] | None:
    query = {"stream": "0", "one-shot": "1"}
    stats = context.engine(container.node).get(f"/containers/{container.id}/stats", **query)
    data = stats.get("cpu_stats", {}).get("throttling_data")
    return (data["throttled_periods"], data["periods"]) if data else None
