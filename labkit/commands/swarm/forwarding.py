"""The forwarding of Docker's own commands from `%swarm` and `labkit swarm` to a manager.

Nothing is interpreted here that Docker's command line would not: the words only get a prefix.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing

from labkit.base.errors import CommandError, Conflict, LabkitError, Unsupported
from labkit.base.output.cell_phase import phase
from labkit.client import Client, LabClient, ensure_daemon
from labkit.client.node_contexts import node_address
from labkit.client.selection import Selection
from labkit.commands import docker_cli
from labkit.commands.docker.dispatch import COMMANDS
from labkit.commands.docker.swarm.routing import choose_manager, engine_managers, managers_elsewhere
from labkit.commands.grammar.completion import Completion, propose
from labkit.commands.grammar.flags import FlagError, FlagHelp, parse_flags
from labkit.commands.grammar.tree import Command, check_operands
from labkit.commands.surface import Surface
from labkit.commands.swarm.swarm import DOCKER_WORDS, TABLE

_NEED_NO_SWARM = ("swarm init", "swarm leave", "swarm unlock")
_NEED_NO_MANAGER = ("swarm join", "stack config")


def docker_words(words: Sequence[str]) -> list[str]:
    """Return the words as they follow `docker`: `init` is `swarm init`, and `node ls` stays."""
    is_swarm_command = bool(words) and f"swarm {words[0]}" in COMMANDS.index
    return ["swarm", *words] if is_swarm_command else list(words)


def is_forwarded(words: Sequence[str]) -> bool:
    """Return whether the words begin with one of Docker's commands."""
    return bool(words) and COMMANDS.find(docker_words(words))[1] is not None


def complete(words: Sequence[str], current: str, selection: Selection) -> list[Completion]:
    """Return the completions of `current` after `words`, with the names that a manager knows."""
    client = Client.selected(selection)
    if not is_forwarded(words):
        names = [name for name in DOCKER_WORDS if not words and name.startswith(current)]
        own = propose(TABLE, words, current, client, {"clock": ("docker", "fast")})
        return [*own, *(Completion(name, "command") for name in names)]
    if managers := managers_elsewhere(client):
        client = Client(selection, node_address(choose_manager(managers, ""), selection.paths))
    with closing(client):
        return docker_cli.complete(docker_words(words), current, client=client)


def docker_arguments(
    words: Sequence[str],
    typed: str,
    surface: Surface,
    prog: str,
    selection: Selection,
) -> list[str]:
    """Return the arguments of `docker` that run `words` on a manager, and show that line.

    It starts a swarm if the command needs one. The line is shown as it was `typed`, because an
    expanded variable may hold a secret. Without `typed`, as in a shell, it has no arguments.
    """
    argv = docker_words(words)
    path = _runnable_command(argv)
    if not path:
        return argv
    manager = ""
    if path not in _NEED_NO_MANAGER and not _stays_on_selected_engine(path, selection):
        with closing(LabClient(selection)) as lab:
            if argv == ["swarm", "init"] and not _has_swarm(lab):
                _start_swarm(lab, surface, prog)
                return docker_arguments(["node", "ls"], "node ls", surface, prog, selection)
            manager = _find_manager(lab, path, surface, prog)
    if manager:
        argv = ["--context", manager, *argv]
    if not typed:
        arguments = COMMANDS.find(docker_words(words))[2]
        typed = " ".join([*words[: -len(arguments)], "…"] if arguments else words)
    line = " ".join(["docker", *argv[: -len(words)], typed.strip()])
    surface.note(f"sent to {manager or 'the current engine'}: `{line}`")
    if manager and path == "swarm leave":
        surface.note(f"only {manager} leaves; `{prog} down` removes the whole swarm")
    return argv


def _runnable_command(argv: Sequence[str]) -> str:
    """Return the command's path, or "" if Docker will only print help or a usage error."""
    path, command, rest = COMMANDS.find(argv)
    if not isinstance(command, Command):
        return ""
    try:
        _, operands = parse_flags(command.table, rest, interspersed=command.interspersed)
        check_operands(path, command, operands)
    except (FlagHelp, FlagError, CommandError):
        return ""
    return command.path


def _stays_on_selected_engine(path: str, selection: Selection) -> bool:
    """Return whether the selected engine is outside the lab, a manager, or the command's object."""
    with closing(Client.selected(selection)) as engine:
        if not engine.lab_node:
            return True
        ensure_daemon(selection.paths)
        try:
            swarm = engine.json("GET", "/info")["Swarm"]
        except LabkitError:
            return False  # the selected node is stopped
        if path in _NEED_NO_SWARM:
            return bool(swarm["LocalNodeState"] != "inactive" or engine.lab_node != "default")
        return bool(swarm["ControlAvailable"])


def _has_swarm(lab: LabClient) -> bool:
    try:
        lab.json("GET", "/v1/swarm")
    except Conflict:
        return False
    return True


def _start_swarm(lab: LabClient, surface: Surface, prog: str) -> None:
    try:
        with phase("Starting the swarm's nodes"):
            lab.json("POST", "/v1/swarm", {})
    except Conflict:
        if _has_swarm(lab):  # another notebook was faster
            return
        raise
    surface.note(
        "started a swarm of three managers, as `docker swarm init` on manager-1 and `docker swarm "
        f"join` on the others would; `{prog} down` removes it"
    )
    if obstacle := lab.json("GET", "/v1/status").get("obstacle"):
        surface.note(obstacle)


def _find_manager(lab: LabClient, path: str, surface: Surface, prog: str) -> str:
    """Return a manager's context, or "" if there is no swarm and the command needs none."""
    if not _has_swarm(lab):
        if path == "swarm init":
            surface.note(f"with options, this makes a swarm of one node; `{prog} init` makes three")
        if path in _NEED_NO_SWARM:
            return ""
        _start_swarm(lab, surface, prog)
    nodes = lab.json("GET", "/v1/swarm")["nodes"]
    if managers := engine_managers(nodes):
        return choose_manager(managers, path)
    if any(node["kind"] == "default host" for node in nodes):
        return "default"
    raise Unsupported(
        f"cannot run docker {path}: the managers of this swarm are hollow, and have no engine",
        hint=f"`{prog} down` removes them; `labkit doctor` tells whether real nodes can run here",
    )
