"""`labkit-oci`: the commands of the OCI runtime command line, one function each.

Each command imports what it needs. Exit codes are runc's: 1 for an error, and the process's own for
`run` and `exec`.
"""

from __future__ import annotations

import contextlib
import gc
import json
import os
import sys
import time
from collections.abc import Callable, Sequence
from typing import NoReturn

from labkit.base.errors import InvalidParameter, LabkitError, Unsupported
from labkit.host.isolation.oci.arguments import ParsedArgs, parse, usage
from labkit.host.isolation.oci.state import ContainerRecord, default_root, open_record

_EXEC_FAILED = 255
_NO_PIVOT = "without pivot_root the old root stays within reach"


class _Log:
    """The destination of errors and warnings: stderr, and the file given by --log."""

    def __init__(self, words: ParsedArgs) -> None:
        self._path = words.get("log")
        self._json = words.get("log-format", "text") == "json"

    def write(self, level: str, message: str) -> None:
        if self._path:
            line = {"level": level, "msg": message, "time": _rfc3339()}
            if self._json:
                text = json.dumps(line)
            else:
                text = " ".join(f"{k}={json.dumps(line[k])}" for k in ("time", "level", "msg"))
            with open(self._path, "a", encoding="utf-8") as file:
                file.write(text + "\n")
        if level == "error" or not self._path:
            # Write to stderr as well: the caller may not read the log.
            sys.stderr.write(f"{message}\n" if level == "error" else f"{level}: {message}\n")

    def warn(self, message: str) -> None:
        self.write("warning", message)


class _Session:
    """The parsed arguments and the log of one command."""

    def __init__(self, words: ParsedArgs, log: _Log) -> None:
        self.words = words
        self.log = log


def _rfc3339() -> str:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())


def _root(args: ParsedArgs) -> str:
    return os.path.abspath(args.get("root") or default_root())


def _record(args: ParsedArgs) -> ContainerRecord:
    return open_record(_root(args), args.arguments[0])


def _number(args: ParsedArgs, name: str) -> int:
    text = args.get(name, "0")
    if not text.isdecimal():
        raise InvalidParameter(f'invalid value "{text}" for flag -{name}: parse error')
    return int(text)


def _reject_flags(args: ParsedArgs, **flags: str) -> None:
    for name, reason in flags.items():
        flag = name.replace("_", "-")
        if args.has(flag):
            raise Unsupported(f"--{flag} is refused: {reason}")


# Lifecycle -------------------------------------------------------------------------------------


def _create(session: _Session) -> tuple[ContainerRecord, int]:
    from labkit.host.isolation.oci import seccomp_cache
    from labkit.host.isolation.oci.lifecycle import CreateOptions, create

    _reject_flags(session.words, no_pivot=_NO_PIVOT)
    root = _root(session.words)
    os.makedirs(f"{root}/.filters", mode=0o700, exist_ok=True)
    seccomp_cache.set_cache_directory(f"{root}/.filters")
    options = CreateOptions(
        console_socket=session.words.get("console-socket"),
        pid_file=session.words.get("pid-file"),
        keep=_number(session.words, "preserve-fds") + _listen_fds(),
        warn=session.log.warn,
    )
    return create(root, session.words.arguments[0], session.words.get("bundle", "."), options)


def _listen_fds() -> int:
    count = os.getenv("LISTEN_FDS", "")
    return int(count) if count.isdecimal() else 0


def _do_create(session: _Session) -> int:
    from labkit.host.isolation.oci.bundle import read_config

    _reject_flags(session.words, no_pivot=_NO_PIVOT)
    needs_terminal = read_config(session.words.get("bundle", ".")).wants_terminal
    if needs_terminal and not session.words.get("console-socket"):
        raise InvalidParameter(
            "cannot allocate tty if runc will detach without setting console socket"
        )
    _create(session)
    return 0


def _do_start(session: _Session) -> int:
    from labkit.host.isolation.oci.lifecycle import start

    record = _record(session.words)
    with record.locked():
        start(record)
    return 0


def _do_run(session: _Session) -> int:
    _reject_flags(session.words, no_subreaper="the container's process would be lost")
    from labkit.host.isolation.oci.lifecycle import delete

    if session.words.has("detach"):
        record, _ = _create(session)
        _start_or_delete(record)
        return 0
    from labkit.host.isolation.native import become_subreaper
    from labkit.host.isolation.oci.foreground import Waiter

    become_subreaper()
    waiter = Waiter()
    record, master = _create(session)
    pid = record.pid
    _start_or_delete(record)
    if master >= 0:
        from labkit.host.isolation.oci.console import Terminal

        with Terminal(master) as terminal:
            code = waiter.wait(pid, terminal)
    else:
        code = waiter.wait(pid)
    if not session.words.has("keep"):
        delete(record, force=True)
    return code


def _start_or_delete(record: ContainerRecord) -> None:
    from labkit.host.isolation.oci.lifecycle import delete, start

    try:
        start(record)
    except BaseException:
        with contextlib.suppress(LabkitError):
            delete(record, force=True)
        raise


def _do_delete(session: _Session) -> int:
    from labkit.base.errors import NotFound
    from labkit.host.isolation.oci.lifecycle import delete

    force = session.words.has("force")
    try:
        record = _record(session.words)
    except NotFound:
        if force:
            return 0
        raise
    with record.locked():
        delete(record, force=force)
    return 0


def _do_kill(session: _Session) -> int:
    from labkit.base.errors import Conflict
    from labkit.host.isolation.oci.cgroups import members
    from labkit.host.isolation.oci.lifecycle import signal_process
    from labkit.host.isolation.oci.signals import signal_number

    record = _record(session.words)
    number = signal_number(
        session.words.arguments[1] if len(session.words.arguments) > 1 else "SIGTERM"
    )
    if not session.words.has("all"):
        signal_process(record, number)
        return 0
    signalled = False
    for pid in members(record.data.get("groups") or {}):
        try:
            os.kill(pid, number)
            signalled = True
        except ProcessLookupError:
            continue
    if not signalled and not record.pid:
        raise Conflict("container not running")
    return 0


def _do_pause(session: _Session, *, frozen: bool = True) -> int:
    from labkit.base.errors import Conflict
    from labkit.host.isolation.oci.cgroups import freeze
    from labkit.host.isolation.oci.state import CREATED, PAUSED, RUNNING

    record = _record(session.words)
    with record.locked():
        status = record.status()
        if frozen and status not in (RUNNING, CREATED):
            raise Conflict("container not running")
        if not frozen and status != PAUSED:
            raise Conflict("container not paused")
        freeze(record.data.get("groups") or {}, frozen=frozen)
    return 0


def _do_resume(session: _Session) -> int:
    return _do_pause(session, frozen=False)


# Additional processes --------------------------------------------------------------------------


def _do_exec(session: _Session) -> int:
    from labkit.host.isolation.oci import seccomp_cache
    from labkit.host.isolation.oci.exec_command import execute

    seccomp_cache.set_cache_directory(f"{_root(session.words)}/.filters")
    try:
        return execute(_record(session.words), session.words, session.log.warn)
    except LabkitError as error:
        error.exit_code = _EXEC_FAILED
        error.message = f"exec failed: {error.message}"
        raise


# Inspection ------------------------------------------------------------------------------------


def _do_state(session: _Session) -> int:
    from labkit.host.isolation.oci.reports import state_text

    sys.stdout.write(state_text(_record(session.words)))
    return 0


def _do_list(session: _Session) -> int:
    from labkit.host.isolation.oci.reports import list_text

    sys.stdout.write(
        list_text(
            _root(session.words), session.words.get("format"), quiet=session.words.has("quiet")
        )
    )
    return 0


def _do_ps(session: _Session) -> int:
    from labkit.host.isolation.oci.reports import ps_text

    sys.stdout.write(
        ps_text(_record(session.words), session.words.get("format"), session.words.arguments[1:])
    )
    return 0


def _do_events(session: _Session) -> int:
    from labkit.host.isolation.oci.events import follow

    return follow(
        _record(session.words),
        interval=session.words.get("interval", "5s"),
        once=session.words.has("stats"),
    )


def _do_update(session: _Session) -> int:
    from labkit.host.isolation.oci.update import update

    record = _record(session.words)
    with record.locked():
        for warning in update(record, session.words):
            session.log.warn(warning)
    return 0


def _do_spec(session: _Session) -> int:
    from labkit.host.isolation.oci.template import write_template

    write_template(session.words.get("bundle", "."), rootless=session.words.has("rootless"))
    return 0


def _do_features(session: _Session) -> int:
    del session
    from labkit.host.isolation.oci.features import features

    sys.stdout.write(json.dumps(features(), indent=2) + "\n")
    return 0


_HANDLERS: dict[str, Callable[[_Session], int]] = {
    "create": _do_create,
    "start": _do_start,
    "run": _do_run,
    "state": _do_state,
    "kill": _do_kill,
    "delete": _do_delete,
    "exec": _do_exec,
    "ps": _do_ps,
    "update": _do_update,
    "events": _do_events,
    "pause": _do_pause,
    "resume": _do_resume,
    "list": _do_list,
    "spec": _do_spec,
    "features": _do_features,
}


def _version() -> str:
    from labkit.base.version import __version__
    from labkit.host.isolation.oci.bundle import OCI_VERSION

    return f"labkit-oci version {__version__}\nspec: {OCI_VERSION}\n"


def _run(arguments: Sequence[str]) -> int:
    args = ParsedArgs()
    log = _Log(args)
    try:
        args = parse(arguments)
        log = _Log(args)
        if args.has("version"):
            sys.stdout.write(_version())
            return 0
        if args.command in ("", "help") or args.has("help"):
            sys.stdout.write(usage(args.command) + "\n")
            return 0
        _reject_flags(
            args,
            systemd_cgroup="cgroups are created directly in cgroupfs; use podman "
            "--cgroup-manager=cgroupfs",
        )
        return _HANDLERS[args.command](_Session(args, log))
    except LabkitError as error:
        hint = f" ({error.hint})" if error.hint else ""
        prefix = {"create": "labkit-oci create failed: ", "run": "labkit-oci run failed: "}
        context = prefix.get(args.command, "")
        log.write("error", f"{context}{error.message}{hint}")
        return error.exit_code if error.exit_code == _EXEC_FAILED else 1
    except (OSError, ValueError, KeyError, TypeError) as error:
        log.write("error", f"{type(error).__name__}: {error}")
        return 1


def main() -> NoReturn:
    """Entry point of the console script."""
    # This process is short-lived, so it skips garbage collection and interpreter shutdown.
    gc.disable()
    try:
        code = _run(sys.argv[1:])
        sys.stdout.flush()
    except BrokenPipeError:
        code = 1
    except KeyboardInterrupt:
        code = 130
    sys.stderr.flush()
    os._exit(code)
