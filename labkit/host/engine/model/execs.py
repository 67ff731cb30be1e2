"""The request bodies and directory names of `docker exec`."""

from __future__ import annotations

from dataclasses import dataclass

from labkit.host.engine.model.go_json import BOOL, INT, STRING, STRSLICE, list_of, wire

EXEC_DIR_PREFIX = "exec-"


def exec_dir_name(exec_id: str) -> str:
    """Return the name of an exec's directory inside its container's directory."""
    return f"{EXEC_DIR_PREFIX}{exec_id[:16]}"


@dataclass(frozen=True)
class ExecConfig:
    """The body of POST /containers/X/exec."""

    user: str = wire("User", STRING, "")
    privileged: bool = wire("Privileged", BOOL, False)
    tty: bool = wire("Tty", BOOL, False)
    console_size: tuple[int, ...] | None = wire("ConsoleSize", list_of(INT))
    attach_stdin: bool = wire("AttachStdin", BOOL, False)
    attach_stderr: bool = wire("AttachStderr", BOOL, False)
    attach_stdout: bool = wire("AttachStdout", BOOL, False)
    detach_keys: str = wire("DetachKeys", STRING, "")
    env: tuple[str, ...] | None = wire("Env", list_of(STRING))
    working_dir: str = wire("WorkingDir", STRING, "")
    cmd: tuple[str, ...] | None = wire("Cmd", STRSLICE)


@dataclass(frozen=True)
class ExecStart:
    """The body of POST /exec/ID/start."""

    detach: bool = wire("Detach", BOOL, False)
    tty: bool = wire("Tty", BOOL, False)
    console_size: tuple[int, ...] | None = wire("ConsoleSize", list_of(INT))
