"""Additional processes in a container: `exec`, and the hooks that run inside it."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, StartFailure, SystemFailure
from labkit.base.linux.syscalls import pidfd_open, pidfd_send_signal
from labkit.host.isolation.oci.bundle import process_from
from labkit.host.isolation.oci.cgroups import group_of
from labkit.host.isolation.oci.launch import Launch, Launched
from labkit.host.isolation.oci.state import CREATED, PAUSED, STOPPED, ContainerRecord
from labkit.host.isolation.spec import ProcessSpec


def check_can_exec(record: ContainerRecord, *, ignore_paused: bool = False) -> None:
    """Raise Conflict, with runc's message, if the container's state does not allow exec."""
    status = record.status()
    if status == STOPPED:
        raise Conflict("cannot exec in a stopped container")
    if status == PAUSED and not ignore_paused:
        raise Conflict("cannot exec in a paused container (use --ignore-paused to override)")


def launch_inside(
    record: ContainerRecord,
    process: ProcessSpec,
    *,
    keep: int = 0,
    stdio: Sequence[int] = (0, 1, 2),
) -> Launched:
    """Start a process in the container's namespaces and cgroup."""
    pid = record.pid
    if not pid:
        raise Conflict("cannot exec in a stopped container")
    return Launch(
        folder=_exec_directory(record),
        name=record.name,
        process=process,
        group=group_of(record.name, record.data.get("groups") or {}),
        target=pid,
        keep=keep,
        stdio=stdio,
    ).run()


def _exec_directory(record: ContainerRecord) -> str:
    """Create and return the directory for the step timings of an exec."""
    directory = f"{record.folder}/exec"
    os.makedirs(directory, mode=0o700, exist_ok=True)
    return directory


def read_process(path: str) -> Mapping[str, Any]:
    """Read the JSON file given to `exec --process`. Raises InvalidParameter."""
    try:
        with open(path, "rb") as file:
            data = json.loads(file.read())
    except OSError as error:
        raise InvalidParameter(f"open {path}: {(error.strerror or '').lower()}") from error
    except ValueError as error:
        raise InvalidParameter(f"{path} is not valid JSON: {error}") from error
    if not isinstance(data, dict):
        raise InvalidParameter(f"{path} is not a JSON object")
    return data


def run_inside(
    record: ContainerRecord, config: Mapping[str, Any], hooks: Sequence[Mapping[str, Any]]
) -> None:
    """Run the startContainer hooks inside the container, with only the container's privileges.

    Raises SystemFailure for the first hook that fails.
    """
    import tempfile

    from labkit.host.isolation.native import become_subreaper

    become_subreaper()
    linux = config.get("linux") or {}
    base = process_from(config["process"], linux)
    state = json.dumps(record.state(CREATED)).encode()
    for number, hook in enumerate(hooks):
        error_prefix = f"error running hook #{number}: error running startContainer hook"
        args = [str(arg) for arg in hook.get("args") or (hook["path"],)]
        process = replace(
            base,
            args=(str(hook["path"]), *args[1:]),
            env=tuple(str(variable) for variable in hook.get("env") or ()),
            tty=False,
            cwd="/",
        )
        with tempfile.TemporaryFile() as state_file, tempfile.TemporaryFile() as output:
            state_file.write(state)
            state_file.seek(0)
            stdio = (state_file.fileno(), output.fileno(), output.fileno())
            try:
                launched = launch_inside(record, process, stdio=stdio)
            except StartFailure as error:
                raise SystemFailure(f"{error_prefix}: {error.message}") from error
            code = wait_for_exit(launched.pid, hook.get("timeout"))
            if code is None:
                raise SystemFailure(
                    f"{error_prefix}: hook ran past specified timeout of {hook['timeout']}s"
                )
            if code != 0:
                output.seek(0)
                output_text = output.read(2000).decode("utf-8", "replace").strip()
                raise SystemFailure(
                    f"{error_prefix}: exit status {code}, stdout: , stderr: {output_text}"
                )


def wait_for_exit(pid: int, timeout_s: float | None) -> int | None:
    """Wait for an adopted child and return its exit code; on timeout, kill it and return None."""
    import select
    import signal

    handle = pidfd_open(pid)
    try:
        ended = select.select([handle], [], [], timeout_s)[0]
        if not ended:
            pidfd_send_signal(handle, signal.SIGKILL)
        _, status = os.waitpid(pid, 0)
    finally:
        os.close(handle)
    return os.waitstatus_to_exitcode(status) if ended else None
