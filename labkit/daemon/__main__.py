"""The entry point of the lab daemon: `python -m labkit.daemon`.

The start-up order matters: directories, lock, sockets, a check of the stored files, a responder for
`/_ping`, and only then the slow imports. Every import at the top of this file delays the first
client's connection.
"""

from __future__ import annotations

import contextlib
import gc
import json
import os
import signal
import sys
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.bytecode import enable_bytecode_cache
from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.lab.lab_state import REFUSAL, REPAIR_LOG
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.start_options import inherited_start_options
from labkit.base.linux.descriptors import raise_open_files_limit
from labkit.base.linux.privileges import is_administrator
from labkit.base.variables import ENVIRONMENT, replace_environment  # noqa: TID251 - they are the settings of this process
from labkit.daemon.common import daemonize, sockets
from labkit.daemon.http.aiohttp_import import import_aiohttp
from labkit.daemon.uml import kernel_selection, migration_commit

if TYPE_CHECKING:
    import socket

    from labkit.daemon.common.options import Options

_ALLOCATIONS_PER_COLLECTION = 10_000
"""With Python's 700, one large response is scanned many times before it is sent."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run the daemon until it is stopped, and return the process's exit code.

    The code is also 0 when another daemon already serves this lab.
    """
    from labkit.daemon.common.options import parse

    # The signal mask is inherited from the starting thread, which may have blocked SIGTERM.
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
    raise_open_files_limit()
    options = parse(sys.argv[1:] if argv is None else argv)
    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    report = daemonize.detach(wanted=options.detach)
    try:
        return _run_daemon(options, paths, report)
    except daemonize.AlreadyRunning as error:
        report(0, error.message)
        if not options.detach:
            print(error.message, file=sys.stderr)
        return 0
    except LabkitError as error:
        text = f"labkitd: {error.message}" + (f"\n  try: {error.hint}" if error.hint else "")
        report(error.exit_code, text)
        print(text, file=sys.stderr)
        return error.exit_code


def _run_daemon(options: Options, paths: LabPaths, report: daemonize.StartupReporter) -> int:
    gid = None
    if options.group is not None:
        if os.geteuid() != 0:
            raise InvalidParameter(
                "cannot share the Docker socket with a group: that needs root",
                hint="omit --group: without root, only you can use the lab",
            )
        gid = sockets.group_id(options.group)
    if options.mode == "rootless" and is_administrator():
        raise InvalidParameter(
            "cannot run in rootless mode: it is for ordinary users, and you are root",
            hint="start the lab as an ordinary user, or omit --mode to run in rootful mode",
        )
    paths.prepare()
    if not kernel_selection.inside():
        mode, variables = inherited_start_options(paths, options.mode)
        options = replace(options, mode=mode)
        replace_environment({**variables, **ENVIRONMENT})  # they are settings of this process
    enable_bytecode_cache(paths.own.home)
    lock = daemonize.take_lock(paths)
    migration_commit.finish(paths.home)
    if gid is not None:
        # The group must be able to reach docker.sock, and nothing else in the directory.
        os.chown(paths.run, -1, gid)
        paths.run.chmod(0o710)
    try:
        listeners = {
            "docker": sockets.listen_unix(paths.docker_socket, gid=gid),
            "lab": sockets.listen_unix(paths.lab_socket),
        }
        daemonize.write_pid(paths)
        return _serve(options, paths, listeners, report)
    finally:
        daemonize.remove_runtime_files(paths)
        os.close(lock)


def _check_stored_files(paths: LabPaths, options: Options) -> None:
    """Upgrade the home. Repair it if asked to, or else refuse damage. Raises SystemFailure."""
    from labkit.daemon.repair.damage import damage_error, find_damage
    from labkit.daemon.upgrade import upgrade_home

    # In the lab's own kernel, the directories that clients see are mounted below the lab's.
    shared = kernel_selection.MACHINE if kernel_selection.inside() else ""
    try:
        upgrade_home(paths)
        if options.repair:
            from labkit.daemon.repair.remedies import repair

            repair(paths, paths.home / shared / REPAIR_LOG)
        elif damages := find_damage(paths):
            raise damage_error(damages)
    except LabkitError as error:
        with contextlib.suppress(OSError):
            (paths.run / shared / REFUSAL).write_text(json.dumps([error.message, error.hint]))
        raise


def _serve(
    options: Options,
    paths: LabPaths,
    listeners: dict[str, socket.socket],
    report: daemonize.StartupReporter,
) -> int:
    # A user namespace can only be entered while there is a single thread (setns(2)), so without
    # root the lab host is set up before the ping thread starts. So is the lab's own kernel.
    machine = None
    own_kernel_requested = kernel_selection.manual_selection_reason(paths.home, options.mode)
    if not own_kernel_requested:
        own_kernel_requested = kernel_selection.manual_selection_reason(
            paths.own.home, options.mode
        )
    if not own_kernel_requested and not is_administrator():
        from labkit.daemon.common.machine import prepare_machine

        machine = prepare_machine(paths, options.mode)

    settings = paths.own.home / "etc" / "daemon.json"
    if settings.exists():  # report invalid settings to the parent before any client connects
        from labkit.host.engine.core.settings import read_settings

        read_settings(settings)

    if own_kernel_requested or kernel_selection.is_chosen(
        kernel_selection.requested_kernel(), options.mode, machine.mode if machine else ""
    ):
        from labkit.daemon.uml.supervisor import become_guest
        from labkit.host.isolation.features import record_features

        if own_kernel_requested:
            record_features(paths, None)
        machine, guest = become_guest(paths, options, machine, own_kernel_requested)
        if guest is not None:
            report(0)
            return guest.serve(listeners)
    kernel_selection.clear_uml_markers(paths.home)
    _check_stored_files(paths, options)

    from labkit.daemon.labkitd.early_ping import EarlyPing

    early_ping = EarlyPing(list(listeners.values()))
    report(0)

    from labkit.daemon.common.log_setup import start_logging

    log = Path(options.log_file) if options.log_file else paths.daemon_log
    start_logging(log, level=options.log_level, to_stderr=not options.detach)
    import logging

    try:
        if machine is None:
            from labkit.daemon.common.machine import prepare_machine

            machine = prepare_machine(paths, options.mode)
        gc.disable()  # imports make many objects and hardly any garbage
        import_aiohttp()
        from labkit.daemon.labkitd.server import serve

        # Objects created by the imports live as long as the daemon: exclude them from collection.
        gc.collect()
        gc.freeze()
        gc.set_threshold(_ALLOCATIONS_PER_COLLECTION)
        gc.enable()
        return serve(paths, machine, early_ping, listeners)
    except LabkitError as error:
        logging.getLogger("labkit.daemon").error("cannot serve: %s", error)
        raise
    except Exception:
        logging.getLogger("labkit.daemon").exception("cannot serve")
        raise


if __name__ == "__main__":
    sys.exit(main())
