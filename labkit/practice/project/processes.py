"""The processes of a trial as the kernel reports them, so that an image needs no shell or tools."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from labkit.lessons.checks.state.engine_view import Container
from labkit.practice.project.trial import Trial

_READ = """cd /proc/{pid} && cat status || exit
echo Files: $(ls -l fd)
echo Listening: $(cat net/tcp net/tcp6 | awk '$4 == "0A" {{ print $10 }}')
echo Root: $(awk '$2 == "/" {{ print $4 }}' mounts)"""


@dataclass(frozen=True)
class Process:
    """A process of the application."""

    service: str
    label: str
    is_root: bool
    is_listening: bool
    has_capabilities: bool
    can_gain_privileges: bool
    has_writable_root: bool


def server_processes(trial: Trial, services: Mapping[str, Iterable[Container]]) -> list[Process]:
    """Return the processes that hold a listening socket, or all of a container that has none.

    An init or an entrypoint that only starts the server as another user is thus left out.
    """
    servers = []
    for service, containers in services.items():
        for container in containers:
            processes = []
            for _, pid, *_, command in trial.node.top(container.id):
                result = trial.on_host(_READ.format(pid=int(pid)))
                if not result.exit_code:  # otherwise it has ended, as a health check does
                    processes.append(_parse(service, command, result.stdout))
            servers += [process for process in processes if process.is_listening] or processes
    return servers


def _parse(service: str, command: str, text: str) -> Process:
    fields = dict(re.findall(r"^(\w+):[ \t]*(.*)", text, re.MULTILINE))
    sockets = set(re.findall(r"socket:\[(\d+)\]", fields["Files"]))
    return Process(
        service,
        f"`{command}` in {service}",
        is_root="0" in fields["Uid"].split(),  # a real or saved ID of 0 can become root again
        is_listening=not sockets.isdisjoint(fields["Listening"].split()),
        has_capabilities=int(fields["CapBnd"], 16) != 0,
        can_gain_privileges=fields["NoNewPrivs"] != "1",
        has_writable_root=not fields["Root"].startswith("ro"),
    )
