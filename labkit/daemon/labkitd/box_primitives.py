"""Validation and execution of the primitives that a notebook requests from a box.

Most primitives are forwarded to the box's process unchanged. Three need the daemon: id maps depend
on the user who runs the lab, limits arrive in the API's units, and a root file system is unpacked
from an image.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Awaitable, Callable
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError, NotFound, Unavailable
from labkit.base.types import JsonDict
from labkit.daemon.common.procfs import proc_field, read_proc

if TYPE_CHECKING:
    from labkit.daemon.labkitd.boxes import Box
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.isolation.box.protocol import BoxReply


_TEXT, _NUMBER, _FLAG, _STRINGS, _MAPPING = str, (int, float), bool, list, dict
_ARGUMENTS: dict[str, dict[str, Any]] = {
    "unshare": {"kinds": _STRINGS},
    "chroot": {"path": _TEXT},
    "chdir": {"path": _TEXT},
    "mkdir": {"path": _TEXT, "mode": int},
    "write_file": {"path": _TEXT, "text": _TEXT},
    "read_file": {"path": _TEXT},
    "symlink": {"target": _TEXT, "path": _TEXT},
    "mount": {
        "source": _TEXT,
        "target": _TEXT,
        "fstype": _TEXT,
        "flags": _STRINGS,
        "data": _TEXT,
    },
    "umount": {"target": _TEXT, "detach": _FLAG},
    "pivot_root": {"new_root": _TEXT, "put_old": _TEXT},
    "sethostname": {"name": _TEXT},
    "lo_up": {},
    "map_ids": {"uid": int, "gid": int},
    "cgroup": {"limits": _MAPPING},
    "rootfs": {"image": _TEXT},
    "run": {"argv": _STRINGS, "env": _MAPPING, "stdin": _TEXT, "timeout_s": _NUMBER},
    "spawn": {"argv": _STRINGS, "env": _MAPPING},
    "kill": {"pid": int, "signal": int},
    "info": {},
}
_RUN_S_MAX = 60.0
_OUTPUT_MAX = 1 << 20
_ID_MAX = 65535
_FIRST_OUTSIDE_ID = 100_000


def _validate_args(op: str, args: JsonDict) -> JsonDict:
    """Return `args` if they have the types that `op` expects. Raises InvalidParameter otherwise."""
    arg_types = _ARGUMENTS.get(op)
    if arg_types is None:
        raise InvalidParameter(
            f"unknown box primitive {op[:40]!r}",
            hint="available primitives:" + ", ".join(sorted(_ARGUMENTS)),
        )
    for name, value in args.items():
        expected_type = arg_types.get(name)
        if expected_type is None:
            raise InvalidParameter(f"{op} takes no argument {name[:40]!r}")
        if not isinstance(value, expected_type) or (
            isinstance(value, bool) and expected_type is not bool
        ):
            raise InvalidParameter(f"{op}: {name} has the wrong type ({type(value).__name__})")
        if expected_type is list and not all(isinstance(element, str) for element in value):
            raise InvalidParameter(f"{op}: {name} must be a list of strings")
    if op in ("run", "spawn"):
        _check_command(op, args)
    return args


def _check_command(op: str, args: JsonDict) -> None:
    if not args.get("argv"):
        raise InvalidParameter(f"{op}: argv must be a list of strings that begins with a command")
    if not all(isinstance(value, str) for value in args.get("env", {}).values()):
        raise InvalidParameter(f"{op}: env must be an object of strings")
    if op == "run":
        args["timeout_s"] = min(max(float(args.get("timeout_s", 20.0)), 0.1), _RUN_S_MAX)


def _failure(number: int, message: str, hint: str = "") -> JsonDict:
    return {
        "ok": False,
        "result": {},
        "steps": [],
        "errno": number,
        "error": message,
        "hint": hint,
    }


def _success(result: JsonDict) -> JsonDict:
    return {"ok": True, "result": result, "steps": [], "errno": 0, "error": "", "hint": ""}


def _as_text(value: object) -> object:
    """Decode bytes as UTF-8, replacing invalid sequences with U+FFFD."""
    return value.decode("utf-8", "replace") if isinstance(value, bytes) else value


def _reply_json(reply: BoxReply) -> JsonDict:
    return {
        "ok": reply.ok,
        "result": {name: _as_text(value) for name, value in reply.result.items()},
        "steps": [asdict(step) for step in reply.steps],
        "errno": reply.errno,
        "error": reply.message,
        "hint": reply.hint,
    }


async def run_primitive(lab: Lab, box: Box, op: str, args: JsonDict) -> JsonDict:
    """Run one primitive in a box. Errors from the kernel are returned, not raised.

    Raises InvalidParameter for a primitive that does not exist or wrong arguments, NotFound when
    the box has ended.
    """
    args = _validate_args(op, dict(args))
    async with box.lock:
        if box not in lab.boxes.living():
            raise NotFound(f"No such box: {box.name}", hint="create a new one with %box new NAME")
        handler = _DAEMON_HANDLERS.get(op)
        if handler is not None:
            try:
                return await handler(lab, box, args)
            except OSError as error:
                return _failure(error.errno or 0, f"{op}: {error.strerror}")
            except (InvalidParameter, Unavailable):
                raise
            except LabkitError as error:
                return _failure(0, error.message, error.hint or "")
        if op == "pivot_root":
            args = {"new": args.get("new_root", ""), "old": args.get("put_old", "")}
        if op == "chroot":
            args["chdir"] = False  # chroot(2) alone: the lesson shows how to escape from it
        reply = await box.process.call(op, **args)
        if op == "unshare" and "pid" in args.get("kinds", ()):
            lab.boxes.save_pids()
        return _reply_json(reply)


async def _map_ids(lab: Lab, box: Box, args: JsonDict) -> JsonDict:
    """Write the box's uid and gid maps.

    Real root gives the box a range of unused ids. An ordinary user can map only the single id that
    the lab's user namespace provides.
    """
    uid, gid = int(args.get("uid", 0)), int(args.get("gid", 0))
    if not (0 <= uid <= _ID_MAX and 0 <= gid <= _ID_MAX):
        raise InvalidParameter(f"map_ids: ids go from 0 to {_ID_MAX}")
    if lab.mode == "rootful" and lab.machine.probe.initial_userns:
        uids = gids = [[0, _FIRST_OUTSIDE_ID, _ID_MAX + 1]]
    else:
        uids, gids = [[uid, os.geteuid(), 1]], [[gid, os.getegid(), 1]]
    mapped = await box.process.call("map_ids", uids=uids, gids=gids)
    steps = list(mapped.steps)
    # The process keeps its ids until it changes them; unmapped, they show as 65534 (nobody).
    for op, value in (("setgid", gid), ("setuid", uid)):
        if mapped.ok:
            mapped = await box.process.call(op, **{op.removeprefix("set"): value})
            steps += mapped.steps
    return {**_reply_json(mapped), "steps": [asdict(step) for step in steps]}


async def _cgroup(_: Lab, box: Box, args: JsonDict) -> JsonDict:
    """Move the box into its own cgroup with the given limits, or update the limits."""
    numbers: dict[str, int] = {}
    for name, value in args.get("limits", {}).items():
        if name not in ("memory_bytes", "pids", "nano_cpus") or not isinstance(value, int):
            raise InvalidParameter(f"cgroup: unknown limit {str(name)[:40]!r}")
        if isinstance(value, bool) or not 0 < value < 1 << 62:
            raise InvalidParameter(f"cgroup: {name} must be a positive number")
        numbers[name] = value
    cpus = numbers.get("nano_cpus", 0)
    reply = await box.process.call(
        "cgroup",
        memory=numbers.get("memory_bytes", 0),
        pids=numbers.get("pids", 0),
        cpus=f"{cpus // 10**9}.{cpus % 10**9:09d}" if cpus else 0,
    )
    return _reply_json(reply)


async def _rootfs(lab: Lab, box: Box, args: JsonDict) -> JsonDict:
    """Copy an image's files to a new directory below the lab host's /var/lib/docker."""
    from labkit.host.image.layers.flatten import copy_stack

    name = str(args.get("image", "busybox"))
    try:
        image = await asyncio.to_thread(lab.images.get, name)
    except NotFound:
        async for _ in lab.engine.images.pull(name):
            pass
        image = await asyncio.to_thread(lab.images.get, name)

    def copy_rootfs() -> str:
        box_dir = lab.boxes.folder(box.id)
        box_dir.mkdir(mode=0o711, parents=True, exist_ok=True)
        target = box_dir / f"rootfs-{sum(1 for _ in box_dir.iterdir())}"
        target.mkdir(mode=0o755)
        # `layer_paths` lists the bottom layer first, and `copy_stack` takes the topmost first.
        copy_stack(lab.images.layer_paths(image)[::-1], target)
        # A runtime creates this mount point too: the official busybox image has none.
        if not os.path.lexists(target / "proc"):
            (target / "proc").mkdir(mode=0o755)
        return "/var/lib/docker/" + str(target.relative_to(lab.paths.host_data(lab.node)))

    return _success({"path": await asyncio.to_thread(copy_rootfs)})


async def _run(_: Lab, box: Box, args: JsonDict) -> JsonDict:
    """Run a command and wait for it to exit.

    As in a shell, a command that cannot be started gives exit code 127 or 126 and a message on
    stderr. That is not a failure of the box.
    """
    # The box stops reading at the limit and cannot detect more output, so ask for one more byte.
    reply = await box.process.call("run", max_output_bytes=_OUTPUT_MAX + 1, **args)
    response = _reply_json(reply)
    if reply.result.get("truncated"):
        response["result"]["stderr"] += (
            "\nlabkit: output truncated at 1 MiB; redirect it to a file\n"
        )
    if reply.result.get("timed_out"):
        response["result"]["stderr"] += f"\nlabkit: killed after timeout_s={args['timeout_s']:g}\n"
    if not reply.ok and response["result"].get("exit_code") in (126, 127):
        response["result"]["stderr"] += f"{reply.message}\n"
        response["ok"] = True
    return response


async def _read_file(_: Lab, box: Box, args: JsonDict) -> JsonDict:
    """Read a whole file, or fail if it is larger than the output limit."""
    reply = await box.process.call("read_file", max_bytes=_OUTPUT_MAX + 1, **args)
    content = reply.result.get("text")
    if isinstance(content, bytes) and len(content) > _OUTPUT_MAX:
        message = f"cannot read {args['path']}: it is larger than 1 MiB"
        return _failure(errno.EFBIG, message, "run head or tail to read a part of it")
    return _reply_json(reply)


async def _spawn(_: Lab, box: Box, args: JsonDict) -> JsonDict:
    """Start a command in the background. The returned `pid` is the pid outside the box."""
    reply = await box.process.call("spawn", **args)
    response = _reply_json(reply)
    if reply.ok:
        inner_pid = int(str(reply.result["inner_pid"]))
        response["result"]["pid"] = await asyncio.to_thread(_host_pid, box, inner_pid)
    return response


def _host_pid(box: Box, inner_pid: int) -> int:
    """Return the host pid of the process that has `inner_pid` in the box (NSpid, proc(5))."""
    for pid in box.process.pids():
        ns_pids = proc_field(read_proc(pid, "status"), "NSpid")
        if ns_pids and int(ns_pids[-1]) == inner_pid and pid != box.pid:
            return pid
    return inner_pid


_DAEMON_HANDLERS: dict[str, Callable[[Lab, Box, JsonDict], Awaitable[JsonDict]]] = {
    "map_ids": _map_ids,
    "cgroup": _cgroup,
    "rootfs": _rootfs,
    "run": _run,
    "read_file": _read_file,
    "spawn": _spawn,
}
