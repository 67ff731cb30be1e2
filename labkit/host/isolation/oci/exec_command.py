"""`labkit-oci exec`: build the process spec, start the process and wait unless detached."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from typing import Any

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.host.isolation.oci.arguments import ParsedArgs
from labkit.host.isolation.oci.bundle import process_from
from labkit.host.isolation.oci.console import Terminal, send_master
from labkit.host.isolation.oci.exec_process import check_can_exec, launch_inside, read_process
from labkit.host.isolation.oci.lifecycle import write_pid_file
from labkit.host.isolation.oci.state import ContainerRecord

_SETS = ("bounding", "effective", "permitted", "inheritable", "ambient")


def execute(record: ContainerRecord, words: ParsedArgs, warn: Callable[[str], None]) -> int:
    """Run a process in the container and return its exit code, or 0 if detached."""
    _reject_unsupported_flags(words)
    check_can_exec(record, ignore_paused=words.has("ignore-paused"))
    config = record.config()
    data = _process(config, words)
    detached, console = words.has("detach"), words.get("console-socket")
    terminal = bool(data.get("terminal"))
    if detached and terminal and not console:
        raise InvalidParameter(
            "cannot allocate tty if runc will detach without setting console socket"
        )
    if console and not (detached and terminal):
        raise InvalidParameter("cannot use console socket if runc will not detach or allocate tty")
    process = process_from(data, config.get("linux") or {})
    waiter = None
    if not detached:
        from labkit.host.isolation.native import become_subreaper
        from labkit.host.isolation.oci.foreground import Waiter

        become_subreaper()
        waiter = Waiter()
    launched = launch_inside(record, process, keep=int(words.get("preserve-fds", "0") or 0))
    for warning in launched.warnings:
        warn(warning)
    write_pid_file(words.get("pid-file"), launched.pid)
    if launched.master >= 0 and console:
        send_master(console, launched.master)
        os.close(launched.master)
    if waiter is None:
        return 0
    if launched.master < 0:
        return waiter.wait(launched.pid)
    with Terminal(launched.master) as relay:
        return waiter.wait(launched.pid, relay)


def _reject_unsupported_flags(args: ParsedArgs) -> None:
    for name, reason in (
        ("process-label", "SELinux is not supported"),
        ("cgroup", "the process always joins the container's cgroup"),
    ):
        if args.get(name):
            raise Unsupported(f"--{name} is refused: {reason}")


def _process(config: Mapping[str, Any], args: ParsedArgs) -> Mapping[str, Any]:
    """Return the process from the --process file, or the container's own with the flags applied."""
    if args.get("process"):
        return read_process(args.get("process"))
    if len(args.arguments) < 2:
        raise InvalidParameter("process args cannot be empty")
    data = dict(config["process"])
    data["args"] = args.arguments[1:]
    data["terminal"] = args.has("tty")
    data["cwd"] = args.get("cwd") or data["cwd"]
    data["env"] = [*(data.get("env") or ()), *args.all("env")]
    data["noNewPrivileges"] = args.has("no-new-privs") or data.get("noNewPrivileges")
    if args.get("apparmor"):
        data["apparmorProfile"] = args.get("apparmor")
    if args.all("cap"):
        data["capabilities"] = _with_capabilities(data.get("capabilities"), args.all("cap"))
    user = dict(data.get("user") or {})
    if args.get("user"):
        user |= _user(args.get("user"))
    if args.all("additional-gids"):
        user["additionalGids"] = [_id(text) for text in args.all("additional-gids")]
    data["user"] = user
    return data


def _user(text: str) -> dict[str, int]:
    uid, _, gid = text.partition(":")
    return {"uid": _id(uid), **({"gid": _id(gid)} if gid else {})}


def _id(text: str) -> int:
    if not text.isascii() or not text.isdecimal() or int(text) > 0x7FFFFFFF:
        raise InvalidParameter(f"invalid id {text!r}: numbers only, from 0 to 2147483647")
    return int(text)


def _with_capabilities(current: Mapping[str, Any] | None, added: list[str]) -> dict[str, list[str]]:
    names = [
        n if n.startswith("CAP_") else f"CAP_{n}"
        for n in (capability.upper() for capability in added)
    ]
    sets = {key: list((current or {}).get(key) or ()) for key in _SETS}
    for key in ("bounding", "effective", "permitted"):
        sets[key] += [name for name in names if name not in sets[key]]
    return sets
