"""Container output and sessions, shared by `logs`, `attach`, `exec`, `run` and `debug`."""

from __future__ import annotations

import contextlib
from typing import Any, cast

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.client.streams import HijackedStream
from labkit.commands.docker.container.session import pump
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.remote_command import ContainerStream


def show_log(call: Call, path: str, container: str) -> None:
    """Print a container's complete log."""
    with call.client.stream(path, {"container": container}) as response:
        for data in response.chunks():
            call.surface.out_bytes(data)


def stream_session(call: Call, pod: JsonDict, part: str, container: str, command: Any = ()) -> int:
    """Run a session on the subresource `part` (exec or attach) and return its exit code."""
    metadata, surface = pod["metadata"], call.surface
    stdin = call.flags["stdin"]
    tty = call.flags["tty"] and stdin  # kubectl ignores -t without -i
    if tty and not surface.is_terminal:
        call.warn("Unable to use a TTY - input is not a terminal or the right kind of file")
        surface.hint("for a terminal in a notebook, run this on a %kubectl line of its own")
        tty = False
    query = {
        "command": list(command),
        "container": container,
        "stdin": stdin,
        "stdout": True,
        "stderr": not tty,
        "tty": tty,
    }
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}/{part}"
    stream = ContainerStream(call.client, path, query)
    if stdin and surface.stdin is None:
        with contextlib.suppress(OSError):  # the command may have ended already
            stream.close_stdin()
    with surface.raw_mode(stream.resize) if tty else contextlib.nullcontext():
        # ContainerStream has all the HijackedStream methods that `pump` uses.
        pump(
            cast("HijackedStream", stream), surface, tty=tty, stdin=surface.stdin if stdin else None
        )
    if stream.exit_code and part == "exec":
        call.warn(f"command terminated with exit code {stream.exit_code}")
    elif stream.exit_code:
        raise CommandError(f"error: {stream.outcome.get('message')}", stream.exit_code)
    return stream.exit_code


def attach_or_print_log(call: Call, pod: JsonDict, container: str) -> int:
    """Attach to a newly started container, or print its log if it has already exited."""
    metadata, status = pod["metadata"], pod.get("status") or {}
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
    if any(
        item["name"] == container and "terminated" in (item.get("state") or {})
        for field in ("containerStatuses", "ephemeralContainerStatuses")
        for item in status.get(field) or ()
    ):
        show_log(call, f"{path}/log", container)
        return 0
    if not call.flags["quiet"]:
        call.warn("If you don't see a command prompt, try pressing enter.")
    try:
        return stream_session(call, pod, "attach", container)
    except KubeError as error:
        call.warn(
            f"warning: couldn't attach to pod/{metadata['name']}, falling back to streaming logs: "
            f"{error.said}"
        )
        show_log(call, f"{path}/log", container)
        return 0
