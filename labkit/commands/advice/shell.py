"""Advice after a failed `!` line that names a container, or a path of the lab host."""

from __future__ import annotations

import os
import re

from labkit.client.diagnosis.engine_evidence import EngineEvidence, networks_of
from labkit.client.diagnosis.mentions import in_command
from labkit.commands.advice.connections import explain_from_machine
from labkit.records.help_policy import Help

_CONNECTS = re.compile(r"\s*(?:sudo +)?(curl|wget|ping|nc|telnet|redis-cli|psql|mysql)\s")
_RUNS_ELSEWHERE = re.compile(r"\s*(?:sudo +)?(docker|kubectl|labkit|minikube|ssh)\b")
_DATA_PATH = re.compile(r"/var/lib/docker[\w./-]*")


def advise_on_shell(command: str, engine: EngineEvidence) -> str | None:
    """Return advice for a shell command that failed on the machine that runs the notebook."""
    if _RUNS_ELSEWHERE.match(command) or not engine.client.selection.help.allows(Help.GENERAL):
        return None
    subject = _lab_host_path(command) or _lab_host_address(command, engine)
    if not engine.client.lab_node:
        return None
    if subject is None:
        return _published_port(command, engine)
    magic = "%host"
    if engine.client.lab_node != "default":
        magic += f" --node {engine.client.lab_node}"
    return (
        f"{subject} exists only on the lab host, and a `!` line runs outside it: "
        f"`{magic} {command.strip().removeprefix('sudo ')}`"
    )


def _lab_host_path(command: str) -> str | None:
    path = _DATA_PATH.search(command)
    if path and not os.access(path[0], os.R_OK):
        return "the engine’s /var/lib/docker"
    if re.search(r"\$\(.*docker .*inspect .*\.(Mountpoint|LogPath|UpperDir|MergedDir)", command):
        return "the path that `inspect` prints"
    return None


def _lab_host_address(command: str, engine: EngineEvidence) -> str | None:
    if not _CONNECTS.match(command):
        return None
    if re.search(r"\$\(.*docker .*inspect .*\.IPAddress", command):
        return "a container’s address"
    for address in re.findall(r"\d+\.\d+\.\d+\.\d+", command):
        for name, container in engine.containers.items():
            if any(end.get("IPAddress") == address for end in networks_of(container).values()):
                return f"{address}, the address of {name},"
    return None


def _published_port(command: str, engine: EngineEvidence) -> str | None:
    if not _CONNECTS.match(command):
        return None
    return explain_from_machine(in_command(command, ()), engine)
