"""`docker run`, `create`, `start` and `attach`."""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING, Any, BinaryIO

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.sanitize import for_terminal
from labkit.client.errors import ApiError, ConnectFailed
from labkit.commands.browser_links import link_containers
from labkit.commands.docker.container.session import (
    DETACH_MESSAGE,
    Detached,
    check_terminal,
    forward_signals,
    not_upgraded,
    parse_detach_keys,
    proxy_interrupts,
    pump,
    raw_terminal,
    stop_on_interrupt,
)
from labkit.commands.docker.image.manage import pull_image
from labkit.commands.docker.options.container import create_body
from labkit.commands.docker.options.reference import check_platform, parse_image_name
from labkit.commands.docker.registry.credentials import add_proxy_variables

if TYPE_CHECKING:
    from labkit.client import HijackedStream, StreamResponse
    from labkit.commands.grammar.tree import Call


# Warnings that this process has already shown. A terminal repeats them, like the Docker CLI. A
# notebook does not, because repeated red warnings teach students to ignore red text.
_shown_warnings: set[str] = set()


def _run_failure(call: Call, error: LabkitError, code: int = 125) -> CommandError:
    """Wrap an error as `docker run` reports its own failures: `docker: …` and a pointer to help."""
    text = getattr(error, "sentence", error.message)
    return CommandError(
        f"docker: {text}\n\nRun '{call.name} --help' for more information", code, hint=error.hint
    )


def _start_code(message: str) -> int:
    """Return the exit code for the error message of a failed start."""
    lowered = message.lower()
    if any(
        phrase in lowered
        for phrase in (
            "executable file not found",
            "no such file or directory",
            "system cannot find the file",
        )
    ):
        return 127
    if "permission denied" in lowered or "is a directory" in lowered:
        return 126
    return 125


# -- create --------------------------------------------------------------------------------


def _check_pull(call: Call) -> None:
    policy = call.flags["pull"]
    if policy not in ("always", "missing", "never"):
        raise CommandError(
            f'invalid pull option: \'{policy}\': must be one of "always", "missing" or "never"'
        )


def _create(call: Call, body: dict[str, Any]) -> str:
    """Create the container, pulling its image if necessary, and return its ID."""
    flags, client, surface = call.flags, call.client, call.surface
    policy = flags["pull"]
    cidfile = _open_cidfile(call)
    image = body["Image"]
    if not all(c in "0123456789abcdef" for c in image) or len(image) != 64:
        parse_image_name(image)
    if policy == "always":
        _pull_for_run(call, image)
    if flags["platform"]:
        check_platform(flags["platform"])
    add_proxy_variables(body, client.address, call.selection)
    query = {"name": flags["name"] or None, "platform": flags["platform"] or None}
    try:
        response = client.request("POST", "/containers/create", query=query, json=body).json()
    except ApiError as error:
        # Like the Docker CLI, treat any 404 as a missing image, even one from --volumes-from.
        if policy != "missing" or error.status != 404:
            raise
        if not flags["quiet"]:
            # Not shown as an error, because the pull that follows resolves it.
            surface.remark(f"Unable to find image '{parse_image_name(image).familiar}' locally\n")
        _pull_for_run(call, image)
        response = client.request("POST", "/containers/create", query=query, json=body).json()
    for warning in response.get("Warnings") or ():
        if surface.is_terminal or warning not in _shown_warnings:
            surface.err(for_terminal(f"WARNING: {warning}\n"))
            _shown_warnings.add(warning)
    identifier = str(response["Id"])
    if cidfile is not None:
        cidfile.write(identifier.encode())
        cidfile.close()
    if flags["env-file"] and client.lab_node:
        _record_env_files(call, identifier)
    return identifier


def _record_env_files(call: Call, container: str) -> None:
    """Let `explain` compare the files later. Docker's API carries only their values."""
    from labkit.client import LabClient

    record = {
        "paths": [str((call.cwd / file).absolute()) for file in call.flags["env-file"]],
        "overridden": [variable.partition("=")[0] for variable in call.flags["env"]],
    }
    query = {"node": call.client.lab_node, "id": container}
    with (
        contextlib.suppress(ApiError, ConnectFailed),
        contextlib.closing(LabClient(call.selection)) as lab,
    ):
        lab.request("POST", "/v1/diagnosis/env-files", query=query, json=record)


def _open_cidfile(call: Call) -> BinaryIO | None:
    name = call.flags["cidfile"]
    if not name:
        return None
    try:
        return open(call.cwd / name, "xb")
    except FileExistsError:
        raise CommandError(
            f"container ID file found, make sure the other container isn't running or delete {name}"
        ) from None
    except OSError as error:
        reason = (error.strerror or "").lower()
        raise CommandError(
            f"failed to create the container ID file: open {name}: {reason}"
        ) from None


def _pull_for_run(call: Call, image: str) -> None:
    pull_image(
        call.client,
        call.surface,
        parse_image_name(image),
        platform=call.flags["platform"],
        quiet=call.flags["quiet"],
        to_stderr=True,
    )


def create(call: Call) -> None:
    """Create a container without starting it."""
    try:
        _check_pull(call)
        body = create_body(call.flags, call.args, call.cwd)
    except CommandError as error:
        raise _run_failure(call, error) from None
    call.surface.out(_create(call, body) + "\n")


# -- run -----------------------------------------------------------------------------------


def run(call: Call) -> int:
    """Create, attach and start a container, stream its output, and return its exit code."""
    try:
        return _run(call)
    except (ApiError, ConnectFailed) as error:
        raise _run_failure(call, error, _start_code(error.message)) from None


def _run(call: Call) -> int:
    flags = call.flags
    try:
        _check_pull(call)
        body = create_body(flags, call.args, call.cwd)
    except CommandError as error:
        raise _run_failure(call, error) from None
    if flags["detach"]:
        if flags["attach"]:
            raise CommandError("conflicting options: cannot specify both --attach and --detach")
        body |= {"AttachStdin": False, "AttachStdout": False, "AttachStderr": False}
        body["StdinOnce"] = False
    else:
        check_terminal(call.surface, stdin=body["AttachStdin"], tty=body["Tty"])
    size = call.surface.terminal_size()
    if body["Tty"] and size is not None:
        body["HostConfig"]["ConsoleSize"] = size
    try:
        container = _create(call, body)
    except CommandError as error:
        raise _run_failure(call, error) from None
    if flags["detach"]:
        _start_container(call, container, None)
        call.surface.out(container + "\n")
        return 0
    stream = _attach_to(call, container, body, flags["detach-keys"])
    condition = "removed" if flags["rm"] else "next-exit"
    wait_response = _wait(call, container, condition)
    try:
        _start_container(call, container, wait_response)
    except BaseException:
        stream.close()
        wait_response.close()
        raise
    with wait_response, call.surface.foreground():
        keys = parse_detach_keys(flags["detach-keys"]) if body["Tty"] else b""
        return _stream_session(call, container, body, stream, wait_response, keys)


def _stream_session(
    call: Call,
    container: str,
    body: dict[str, Any],
    stream: HijackedStream,
    wait_response: StreamResponse,
    keys: bytes,
) -> int:
    tty = body["Tty"]
    stdin = call.surface.stdin if body["AttachStdin"] else None
    interrupt = None
    if call.surface.is_cell and call.command.path == "container run" and call.flags["sig-proxy"]:
        interrupt = stop_on_interrupt(call.client, container)
    elif call.flags.get("sig-proxy", True) and not tty:
        interrupt = proxy_interrupts(call.client, container, call.surface)
    try:
        if tty:
            with raw_terminal(call.surface, call.client, f"/containers/{container}"):
                pump(
                    stream,
                    call.surface,
                    tty=True,
                    stdin=stdin,
                    detach_keys=keys,
                    interrupt=interrupt,
                )
        else:
            if stdin is None and body["AttachStdin"]:
                stream.close_stdin()  # there is no input: the container reads end of file
            with (
                forward_signals(call.client, container, call.surface)
                if interrupt is not None
                else contextlib.nullcontext()
            ):
                pump(stream, call.surface, tty=False, stdin=stdin, interrupt=interrupt)
    except Detached:
        if tty and call.command.path == "container attach":
            raise CommandError(DETACH_MESSAGE) from None
        return 0 if tty else 130
    return _exit_code(wait_response)


def _attach_to(
    call: Call, container: str, body: dict[str, Any], detach_keys: str
) -> HijackedStream:
    query = {
        "stream": True,
        "stdin": body["AttachStdin"],
        "stdout": body["AttachStdout"],
        "stderr": body["AttachStderr"],
        "detachKeys": detach_keys or None,
    }
    try:
        return call.client.hijack(f"/containers/{container}/attach", query=query)
    except ApiError as error:
        raise not_upgraded(error) from None


def _wait(call: Call, container: str, condition: str) -> StreamResponse:
    return call.client.open("POST", f"/containers/{container}/wait", query={"condition": condition})


def _start_container(call: Call, container: str, wait_response: StreamResponse | None) -> None:
    try:
        call.client.request("POST", f"/containers/{container}/start")
    except ApiError as error:
        if wait_response is not None and call.flags["rm"]:
            _exit_code(wait_response)  # wait until the engine has removed the container
        raise _run_failure(call, error, _start_code(error.message)) from None
    link_containers(call.surface, call.client, id=[container])


def _exit_code(wait_response: StreamResponse) -> int:
    """Return the exit code from a wait response. Raises CommandError if the wait failed."""
    for status in wait_response.json_lines():
        error = (status.get("Error") or {}).get("Message")
        if error:
            raise CommandError(f"Error waiting for container: {error}", 125)
        return int(status["StatusCode"])
    return 125


# -- start and attach ----------------------------------------------------------------------


def start(call: Call) -> int:
    """Start containers, or start one and attach to it."""
    if call.flags["attach"] or call.flags["interactive"]:
        if len(call.args) > 1:
            raise CommandError("you cannot start and attach multiple containers at once")
        return _start_attached(call, call.args[0])
    failed = []
    for name in call.args:
        try:
            call.client.request("POST", f"/containers/{name}/start", query=_start_query(call))
        except (ApiError, ConnectFailed) as error:
            call.surface.err(getattr(error, "sentence", error.message) + "\n")
            failed.append(name)
            continue
        call.surface.out(name + "\n")
    if failed:
        raise CommandError(f"Error: failed to start containers: {', '.join(failed)}")
    return 0


def _start_query(call: Call) -> dict[str, Any]:
    return {
        "checkpoint": call.flags.get("checkpoint") or None,
        "checkpoint-dir": call.flags.get("checkpoint-dir") or None,
    }


def _start_attached(call: Call, name: str) -> int:
    details = call.client.request("GET", f"/containers/{name}/json").json()
    container, config = details["Id"], details["Config"]
    stdin = bool(call.flags["interactive"] and config.get("OpenStdin"))
    body = {
        "AttachStdin": stdin,
        "AttachStdout": True,
        "AttachStderr": True,
        "Tty": bool(config.get("Tty")),
    }
    stream = _attach_to(call, container, body, call.flags["detach-keys"])
    auto_remove = (details.get("HostConfig") or {}).get("AutoRemove")
    with _wait(call, container, "removed" if auto_remove else "next-exit") as wait_response:
        try:
            call.client.request("POST", f"/containers/{container}/start")
        except BaseException:
            stream.close()
            raise
        keys = parse_detach_keys(call.flags["detach-keys"])
        return _stream_session(call, container, body, stream, wait_response, keys)


def attach(call: Call) -> int:
    """Attach to a running container."""
    name, flags = call.args[0], call.flags
    details = call.client.request("GET", f"/containers/{name}/json").json()
    state = details["State"]
    for key, message in (
        ("Running", "You cannot attach to a stopped container, start it first"),
        ("Paused", "You cannot attach to a paused container, unpause it first"),
        ("Restarting", "You cannot attach to a restarting container, wait until it is running"),
    ):
        if bool(state.get(key)) == (key != "Running"):
            raise CommandError(message)
    container, config = details["Id"], details["Config"]
    stdin = bool(not flags["no-stdin"] and config.get("OpenStdin"))
    tty = bool(config.get("Tty"))
    check_terminal(call.surface, stdin=not flags["no-stdin"], tty=tty)
    body = {"AttachStdin": stdin, "AttachStdout": True, "AttachStderr": True, "Tty": tty}
    keys = parse_detach_keys(flags["detach-keys"])
    with call.client.open("POST", f"/containers/{container}/wait") as wait_response:
        stream = _attach_to(call, container, body, flags["detach-keys"])
        rows, columns = (call.surface.terminal_size() if tty else None) or (0, 0)
        if rows and columns:
            # A brief change of size makes the program redraw its screen.
            query = {"h": rows + 1, "w": columns + 1}
            call.client.request("POST", f"/containers/{container}/resize", query=query)
        return _stream_session(call, container, body, stream, wait_response, keys)
