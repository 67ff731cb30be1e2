"""The entry points of `labkit docker`, `labkit compose`, `labkit swarm` and `labkit kubectl`."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from labkit.cli.terminal.advised import run_docker, run_kubectl
from labkit.client.selection import Selection


def docker(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit docker …`, starting the lab unless a flag or variable selects another engine."""
    from labkit.client import Client, ensure_daemon
    from labkit.commands.docker import has_engine_option

    client = Client.selected(selection)
    if client.is_local_lab and not has_engine_option(argv):
        client.wake = lambda: ensure_daemon(selection.paths)
    try:
        cwd = Path.cwd()
    except FileNotFoundError:  # the working directory was deleted; most commands do not need it
        cwd = Path()
    return run_docker(argv, client, cwd)


def kubectl(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit kubectl …`."""
    return run_kubectl(argv, selection)


def swarm(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit swarm …`: one of its own commands, or one of Docker's on a manager."""
    from labkit.commands.swarm import main
    from labkit.commands.swarm.forwarding import docker_arguments, is_forwarded
    from labkit.commands.terminal import run_for_lab

    if not is_forwarded(argv):
        return main(["swarm", *argv], selection)
    return run_for_lab(
        "swarm",
        lambda _, surface: docker(
            docker_arguments(argv, "", surface, "labkit swarm", selection), selection
        ),
        selection,
    )
