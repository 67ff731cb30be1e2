"""`docker exec`: running another process in a container."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.client.errors import ApiError
from labkit.commands.docker.container.session import (
    DETACH_MESSAGE,
    Detached,
    check_terminal,
    not_upgraded,
    parse_detach_keys,
    pump,
    raw_terminal,
)
from labkit.commands.docker.options.container import read_environment

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


def execute(call: Call) -> int:
    """Run a command in a running container and return its exit code."""
    flags, client, surface = call.flags, call.client, call.surface
    name, argv = call.args[0], call.args[1:]
    detach, tty, interactive = flags["detach"], flags["tty"], flags["interactive"]
    console = surface.terminal_size() if tty else None
    body: dict[str, Any] = {
        "User": flags["user"],
        "Privileged": flags["privileged"],
        "Tty": tty,
        "AttachStdin": bool(interactive and not detach),
        "AttachStdout": not detach,
        "AttachStderr": not detach,
        "DetachKeys": flags["detach-keys"],
        "Env": read_environment(flags["env-file"], flags["env"], call.cwd) or None,
        "WorkingDir": flags["workdir"],
        "Cmd": argv,
        "Detach": detach,
    }
    if console:
        body["ConsoleSize"] = console
    # Like the Docker CLI, inspect first, to distinguish a missing container from a bad exec.
    client.request("GET", f"/containers/{name}/json")
    if not detach:
        check_terminal(surface, stdin=interactive, tty=tty)
    identifier = client.request("POST", f"/containers/{name}/exec", json=body).json()["Id"]
    start: dict[str, Any] = {"Detach": detach, "Tty": tty}
    if console:
        start["ConsoleSize"] = console
    if detach:
        client.request("POST", f"/exec/{identifier}/start", json=start)
        return 0
    try:
        stream = client.hijack(f"/exec/{identifier}/start", json=start)
    except ApiError as error:
        raise not_upgraded(error) from None
    keys = parse_detach_keys(flags["detach-keys"]) if tty else b""
    stdin = surface.stdin if interactive else None
    try:
        if tty:
            with raw_terminal(surface, client, f"/exec/{identifier}"):
                pump(stream, surface, tty=True, stdin=stdin, detach_keys=keys)
        else:
            if interactive and stdin is None:
                stream.close_stdin()
            pump(stream, surface, tty=False, stdin=stdin)
    except Detached:
        raise CommandError(DETACH_MESSAGE) from None
    state = client.request("GET", f"/exec/{identifier}/json").json()
    return int(state.get("ExitCode") or 0)
