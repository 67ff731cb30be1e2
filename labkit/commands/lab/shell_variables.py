"""The shell lines of `labkit env`, which point Docker's and Kubernetes' own clients at the lab."""

from __future__ import annotations

import os
from contextlib import closing, suppress
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.lab.paths import LabPaths
from labkit.client import LabClient, ensure_daemon, inherited
from labkit.client.endpoint import IMPLICIT_HOST_VARIABLE, chosen_host, defaults_to_lab
from labkit.client.lab_selection import OWN, changes_since, find_lab, name_here, selected, selection
from labkit.client.node_contexts import node_contexts
from labkit.client.targets.selection import selected_engine
from labkit.commands.docker.context.real_client import hides_own_config, write_lab_config
from labkit.commands.lab.shell_lab import assignments, entering_lines, leaving_lines
from labkit.commands.terminal import resume_lesson
from labkit.records.labs.labs import current_lab

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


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
        names = _names_to_unset(LabPaths.from_environment())
        lines = [*leaving_lines(is_fish=is_fish), f"{verb} {' '.join(names)}"]
        if restored := _restored_variables(names):
            lines += assignments(restored, is_fish=is_fish)
            lines = [f"{line.removesuffix(';')};" for line in lines]
    elif call.args:
        previous, had_host = selection(), bool(chosen_host())
        with selected(find_lab(name_here(call.args[0]))):
            has_lost_engine = had_host and not chosen_host()
            if call.args[0] == OWN:
                inherited.put_back()
            else:
                _enter_lesson(call)
            lines = entering_lines(previous, is_fish=is_fish)
            if has_lost_engine or not call.flags["builtin"]:
                lines += _client_lines(call, is_fish=is_fish)
    elif call.flags["builtin"]:
        raise CommandError("--builtin needs the name of a lab", hint="labkit env --builtin own")
    else:
        lines = _client_lines(call, is_fish=is_fish)
    call.surface.out("\n".join(lines) + "\n")


def _enter_lesson(call: Call) -> None:
    if settings := inherited.set_aside():
        call.surface.err(f"{inherited.notice(settings)}\n")
    with suppress(CommandError):  # the first command explains a missing context
        if call.flags["builtin"] and not (engine := selected_engine()).node:
            call.surface.err(f"This lesson uses {engine.description}, outside its lab.\n")


def _restored_variables(unset: list[str]) -> dict[str, str | None]:
    """Return what a shell that leaves a lesson gets back, once it has `unset` these variables."""
    with selected(current_lab()):
        for name in selection().keys() & unset:
            del os.environ[name]
        previous = selection()
        inherited.put_back()
        return changes_since(previous)


def _client_lines(call: Call, *, is_fish: bool) -> list[str]:
    resume_lesson()
    paths, node = LabPaths.from_environment(), call.flags["node"]
    docker_socket = _node_socket(node) if node else paths.docker_socket
    # A client with buildx would otherwise ask for BuildKit, which the engine does not have.
    values: dict[str, str | None] = {
        "DOCKER_HOST": f"unix://{docker_socket}",
        "DOCKER_BUILDKIT": "0",
    }
    if defaults_to_lab():  # only a node that the user names overrides the lesson's context
        values[IMPLICIT_HOST_VARIABLE] = "" if node else values["DOCKER_HOST"]
    comments = [] if current_lab() else [_DEPRECATION]
    # Outside a lesson only while a cluster runs, or kubectl would miss the user's own.
    if paths.kubeconfig.exists() or paths != paths.own:
        values["KUBECONFIG"] = str(paths.kubeconfig)
    if call.flags["contexts"] or (node_contexts() and not hides_own_config()):
        values["DOCKER_CONFIG"] = str(write_lab_config())
    elif node_contexts() and not current_lab():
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
