"""`labkit setup`: prepare this machine for a lab, with at most one use of sudo.

`make lab` runs this on the system's Python, before labkit's dependencies are installed.
"""

from __future__ import annotations

import os
import pwd
import shutil
import subprocess
import sys
import textwrap
from collections.abc import Sequence

from labkit.base.errors import CommandError, SystemFailure, Unsupported
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface
from labkit.setup.os_packages import missing_packages

TABLE = Command(
    "",
    "[OPTIONS]",
    """Prepare this machine for a lab without root

Lists what is missing: packages, subordinate IDs, cgroup delegation, and on Ubuntu an AppArmor
profile. With your consent, the listed commands run with sudo.""",
    "",
    operands=(0, 0),
    flags="""
--print       | Print the commands as a script for an administrator, and change nothing
--undo        | Remove what an earlier setup added, except packages
--user string | Prepare the machine for this user; by default, you, or the user who ran sudo
-y, --yes     | Do not ask for confirmation
""",
)
_WITHOUT_SUDO = "without sudo, send the output of `labkit setup --print` to an administrator"


def main(argv: Sequence[str], selection: Selection) -> int:  # noqa: ARG001 - it needs no lab
    """Run `labkit setup`. Return 1 if the user declines. Raises LabkitError."""
    surface = TerminalSurface()
    line = parse_command_line("labkit setup", TABLE, argv, surface, {})
    if line is None:
        return 0
    if sys.platform != "linux":
        raise Unsupported("cannot set up this machine: the lab's daemon needs Linux")
    from labkit.base.packages.uml_installation import is_confined
    from labkit.setup.machine import MachineSetup, package_steps, shell_script

    flags, _ = line
    user = _target_user(flags["user"])
    setup = MachineSetup(user)
    if flags["undo"]:
        steps = setup.undo_steps()
    elif user.pw_uid == 0 or (is_confined() and not flags["user"]):
        # Neither lab is rootless. With --user, this may be the build of an image that is.
        steps = package_steps(own_kernel=is_confined())
    else:
        steps = setup.steps()
    if not steps:
        print(f"{'# ' * flags['print']}Nothing to {'undo' if flags['undo'] else 'set up'}.")
        return 0
    script = shell_script(steps)
    if flags["print"]:
        print(f"#!/bin/sh\n# labkit setup for {user.pw_name}. Run it as root.\n{script}", end="")
        return 0
    print(f"labkit setup would run these commands as root:\n\n{textwrap.indent(script, '    ')}")
    if flags["undo"]:
        print("Run `labkit reset` first: without its IDs, you cannot delete the lab's files.")
    if os.geteuid() != 0 and shutil.which("sudo") is None:
        raise CommandError("nothing was changed: sudo is not installed", hint=_WITHOUT_SUDO)
    if not flags["yes"] and not _confirm(interactive=surface.interactive):
        print(f"Nothing was changed; {_WITHOUT_SUDO}.")
        return 1
    had_delegation = setup.drop_in.exists()
    _run_as_root(script)
    if setup.drop_in.exists() and not had_delegation:
        _restart_user_manager(user)
    _require_installed([name for step in steps for name in step.apt_packages])
    print("Done." if flags["undo"] else "Done. If the lab is running, `labkit up` applies this.")
    return 0


def _target_user(name: str) -> pwd.struct_passwd:
    name = name or (os.getenv("SUDO_USER", "") if os.geteuid() == 0 else "")
    try:
        user = pwd.getpwnam(name) if name else pwd.getpwuid(os.getuid())
    except KeyError:
        raise CommandError(
            f"cannot set up this machine: there is no user {name or os.getuid()}",
            hint="labkit setup --user NAME",
        ) from None
    return user


def _confirm(*, interactive: bool) -> bool:
    if not interactive:
        raise CommandError(
            "nothing was changed: there is no terminal to confirm in",
            hint="run `labkit setup` in a terminal, or add --yes",
        )
    try:
        return input("Run them now? [y/N] ").strip().lower() in ("y", "yes")
    except EOFError:
        return False


def _run_as_root(script: str) -> None:
    sys.stdout.flush()
    sudo = ["sudo"] if os.geteuid() != 0 else []
    if subprocess.run([*sudo, "/bin/sh", "-c", script], check=False).returncode:
        raise SystemFailure(
            "setup did not finish: see the message above",
            hint=f"running it again does only the remaining steps; {_WITHOUT_SUDO}",
        )


def _require_installed(packages: Sequence[str]) -> None:
    """Raise SystemFailure if apt has left out some of the packages."""
    from labkit.base.packages.uml_installation import KERNEL_PACKAGE, installation_advice

    failed = missing_packages(packages).names
    if not failed:
        return
    hint = "check apt's sources and proxy; on Ubuntu, some packages are in the component universe"
    if failed == (KERNEL_PACKAGE,):
        hint = f"to take it from Debian's archive, {installation_advice()}"
    raise SystemFailure(
        f"apt could not install {', '.join(failed)}; everything else is set up", hint=hint
    )


def _restart_user_manager(user: pwd.struct_passwd) -> None:
    """Make systemd's user manager notice new controllers; it reads them only when it starts."""
    argv = ["systemctl", "--user", "daemon-reexec"]
    if os.getuid() != user.pw_uid:
        argv.insert(2, f"--machine={user.pw_name}@.host")
    if subprocess.run(argv, capture_output=True, check=False).returncode:
        print(f"CPU and I/O limits take effect when {user.pw_name} next logs in.")
