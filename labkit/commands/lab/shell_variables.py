"""The shell lines of `labkit env`, which point Docker's and Kubernetes' own clients at the lab."""

from __future__ import annotations

import os
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.paths import LabPaths
from labkit.client import LabClient, ensure_daemon
from labkit.client.lab_selection import find_lab, selected, selection
from labkit.client.node_contexts import node_contexts
from labkit.commands.docker.context.real_client import hides_own_config, write_lab_config
from labkit.commands.lab.shell_lab import assignments, entering_lines, leaving_lines
from labkit.commands.terminal import resume_lesson

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call

__all__ = ["print_variables"]

_DEPRECATION = (
    "With DOCKER_BUILDKIT=0, docker build says that the legacy builder is deprecated. "
    "That is harmless: the lab's builder runs the Dockerfile."
)
_NO_CONTEXTS = (
    "Your own Docker configuration stays in use. "
    "For `docker --context NODE`, add --contexts, which hides your logins in this shell."
)


def print_variables(call: Call) -> None:
    """Print the lines that set or unset the variables. Raises CommandError."""
    is_fish = call.flags["shell"] == "fish"
    if call.flags["unset"]:
        verb = "set -e" if is_fish else "unset"
        names = " ".join(_names_to_unset(LabPaths.from_environment()))
        lines = [*leaving_lines(is_fish=is_fish), f"{verb} {names}"]
    elif call.args:
        previous = selection()
        with selected(find_lab(call.args[0])):
            lines = entering_lines(previous, is_fish=is_fish)
            has_lost_engine = "DOCKER_HOST" in previous.keys() - os.environ.keys()
            if has_lost_engine or not call.flags["builtin"]:
                lines += _client_lines(call, is_fish=is_fish)
    elif call.flags["builtin"]:
        raise CommandError("--builtin needs the name of a lab", hint="labkit env --builtin own")
    else:
        lines = _client_lines(call, is_fish=is_fish)
    call.surface.out("\n".join(lines) + "\n")


def _client_lines(call: Call, *, is_fish: bool) -> list[str]:
    resume_lesson()
    paths, node = LabPaths.from_environment(), call.flags["node"]
    docker_socket = _node_socket(node) if node else paths.docker_socket
    # A client with buildx would otherwise ask for BuildKit, which the engine does not have.
    values: dict[str, str | None] = {
        "DOCKER_HOST": f"unix://{docker_socket}",
        "DOCKER_BUILDKIT": "0",
    }
    comments = [_DEPRECATION]
    # Outside a lesson only while a cluster runs, or kubectl would miss the user's own.
    if paths.kubeconfig.exists() or paths != paths.own:
        values["KUBECONFIG"] = str(paths.kubeconfig)
    if call.flags["contexts"] or (node_contexts() and not hides_own_config()):
        values["DOCKER_CONFIG"] = str(write_lab_config())
    elif node_contexts():
        comments.append(_NO_CONTEXTS)
    if not call.surface.stdout_is_terminal:  # eval hides comments
        for comment in comments:
            call.surface.hint(comment)
    usage = f"labkit env --node {node}" if node else "labkit env"
    usage = " ".join([usage, *call.args])
    usage = f"{usage} | source" if is_fish else f'eval "$({usage})"'
    comments += ["Run this to point your shell at the lab:", usage]
    return assignments(values, is_fish=is_fish) + [f"# {comment}" for comment in comments]


def _names_to_unset(paths: LabPaths) -> list[str]:
    names = ["DOCKER_HOST", "DOCKER_BUILDKIT"]
    for name, directory in (("DOCKER_CONFIG", paths.home), ("KUBECONFIG", paths.run)):
        if Path(os.environ.get(name, "")).parent == directory:
            names.append(name)
    return names


def _node_socket(name: str) -> str:
    with closing(LabClient(f"unix://{ensure_daemon().lab_socket}")) as lab:
        nodes = lab.json("GET", "/v1/nodes")
    match = next((node for node in nodes if node["name"] == name), None)
    if match is None:
        names = ", ".join(node["name"] for node in nodes[:5])
        raise CommandError(f"there is no node '{name}'", hint=f"nodes: {names}")
    if not match["docker_socket"]:
        raise CommandError(f"node '{name}' is hollow: it has no engine", hint="labkit nodes add")
    return str(match["docker_socket"])
