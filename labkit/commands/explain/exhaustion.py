"""Whether a running container has run into a limit on memory or processes."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import Finding
from labkit.commands.explain.context import Context

_DEFAULT_LIMIT_SHARE = 0.5
"""Without a cgroup, the lab's other processes count towards the default limit too."""


def exhaustion(context: Context, container: Container, name: str) -> Iterator[Finding]:
    """Yield a fault for each limit that the container has hit, and name that limit."""
    if container.state != "running":
        return
    host = container.details["HostConfig"]
    if container.details["State"].get("OOMKilled"):
        cause = "at its memory limit"
        if not host.get("Memory"):
            cause = "when the lab or the machine ran out of memory; it has no limit of its own"
        command = f"{container.docker} inspect {container.name}"
        yield container.subject.fault(
            DockerKind.OUT_OF_MEMORY, f"a process of {name} was killed (OOMKilled) {cause}", command
        )
    query = {"stream": "0", "one-shot": "1"}
    stats = context.engine(container.node).get(f"/containers/{container.id}/stats", **query)
    pids = (stats or {}).get("pids_stats") or {}
    count, limit = pids.get("current", 0), pids.get("limit", 0)
    command = f"{container.docker} stats --no-stream {container.name}"
    text = f"{name} runs {count} processes and threads"
    if 0 < limit == host.get("PidsLimit"):
        if count >= limit:
            yield container.subject.fault(
                DockerKind.PROCESS_LIMIT,
                f"{text}, which is its `--pids-limit`: it can start no more",
                command,
            )
    elif 0 < limit * _DEFAULT_LIMIT_SHARE <= count:
        yield container.subject.fault(
            DockerKind.PROCESS_LIMIT,
            f"{text}, of the {limit} that the lab allows it. Look for a fork loop",
            command,
        )
