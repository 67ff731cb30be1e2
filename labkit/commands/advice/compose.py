"""Advice after a Compose line. The parser explains mistakes in the file, with their position."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from pathlib import Path

from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.patterns import first_match
from labkit.commands.advice.builds import Build, explain_build
from labkit.commands.advice.state import (
    explain_exit,
    explain_health,
    explain_log,
    explain_outdated,
    explain_output,
    explain_slow_stop,
    watch_start,
)
from labkit.commands.advice.typed_line import TypedLine, read_line
from labkit.commands.compose import COMMANDS
from labkit.commands.compose.labels import ONE_OFF, PROJECT, SERVICE, WORKING_DIR

_CONTAINERS_MAX = 10
_MESSAGES = (
    (
        r"lstat (.*)/(\S+): no such file or directory\s+failed to build",
        "`build:` names the directory {0}, which has no {1}",
    ),
    (
        r'container name "/?(\S+?)" is already in use',
        "another container is named {0}: remove `container_name:`, or that container",
    ),
    (
        r"Bind for \S+?:(\d+) failed: port is already allocated",
        (
            "only one container can publish port {0}, even of replicas: change the left number in "
            "`ports:`, or stop the one that `%docker ps --filter publish={0}` shows"
        ),
    ),
)


def advise_on_compose_line(argv: Sequence[str], error: str) -> str | None:
    """Return advice for a `docker compose ARGV` that failed before it read a project."""
    line = read_line(COMMANDS, "", argv)
    flag = re.search(r"unknown .*flag: (?:'.' in )?(-f|--file|--profile|--env-file)\n", error)
    if flag and line.command and line.args[-1] != flag[1]:
        return f"{flag[1]} comes before the command: `%compose {flag[1]} … {line.path}`"
    if "no configuration file provided" in error:
        for file in sorted(Path().glob("*compose*.*")):
            return f"Compose looks for compose.yaml: rename {file}, or name it with `-f`"
    return None


def advise_on_compose(argv: Sequence[str], error: str, engine: EngineEvidence) -> str | None:
    """Return advice for a failed `docker compose ARGV`."""
    line = read_line(COMMANDS, "", argv)
    if advice := advise_on_compose_line(argv, error) or first_match(_MESSAGES, error):
        return advice
    if "failed to solve" in error:
        return explain_build(Build(error, engine))
    for name in _containers(line, engine):
        container = engine.inspect(name)
        if line.verb in ("exec", "run") and "is not running" not in error:
            config = {**container["Config"], "Entrypoint": None, "Cmd": list(line.operands[1:])}
            return explain_output({**container, "Config": config}, error, engine)
        is_concerned = re.search(r"is not running|OCI runtime|exited", error)
        if is_concerned and (advice := explain_exit(container, engine)):
            return advice
        if f"{name} is unhealthy" in error and (advice := explain_health(container, engine)):
            return advice
    return None


def remark_on_compose(argv: Sequence[str], engine: EngineEvidence) -> str | None:
    """Return why a container of the project has exited, is outdated, or was slow to stop."""
    line = read_line(COMMANDS, "", argv)
    if line.flags.get("quiet"):
        return None
    if line.verb in ("up", "start", "restart", "ps", "logs"):
        explain = explain_log if line.verb == "logs" else watch_start
        for name in _containers(line, engine):
            # An outdated image comes first: its sources may have been repaired already.
            stale = explain_outdated(engine.inspect(name), engine)
            if advice := ". ".join(filter(None, (stale, explain(name, engine)))):
                return advice
    if line.verb in ("stop", "restart", "down"):
        return explain_slow_stop(engine, label=["=".join(_project_label(line))])
    return None


def _project_label(line: TypedLine) -> tuple[str, str]:
    files = [file for file in line.options.get("file") or () if file != "-"]
    directory = os.path.abspath(os.path.dirname(files[0]) if files else "")
    named = line.options.get("project-name")
    return (PROJECT, named) if named else (WORKING_DIR, directory)


def _containers(line: TypedLine, engine: EngineEvidence) -> list[str]:
    """Return the containers of the line's services, or none if its project is not certain."""
    key, value = _project_label(line)
    services = line.operands[:1] if line.verb in ("exec", "run") else line.operands
    names, projects = [], set()
    for name, container in engine.containers.items():
        labels = container.get("Labels") or {}
        if labels.get(key) == value and labels.get(ONE_OFF) != "True":
            projects.add(labels.get(PROJECT))
            if not services or labels.get(SERVICE) in services:
                names.append(name)
    return names[:_CONTAINERS_MAX] if len(projects) == 1 else []
