"""The upgrade of the launcher scripts that `commands/lab/shell.py` writes.

An open shell keeps their directory on its PATH across an update of labkit, so they are rewritten in
place. A script's Python statements are its version: up to 0.10.0 they imported internal modules,
and since then only `labkit.cli`.
"""

from __future__ import annotations

import os
import re
import shlex
from contextlib import suppress
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.kubeapi.programs import TERMINAL_SCRIPTS
from labkit.base.lab.paths import LabPaths

_COMMAND = re.compile(r"""(?<= -c )(?:'[^']*'|"'")+(?= "\$@"$)""", re.MULTILINE)
_SHIM = r"from labkit\.notebook\.[\w.]*shim import main; "
_MAIN = "from labkit.cli import main; sys.argv[1:1] = {}; sys.exit(main())"
_STATEMENTS = {
    _SHIM + r"sys\.exit\(main\(\)\)": _MAIN.format(["docker"]),
    _SHIM + r"sys\.exit\(main\(\['compose'.*": _MAIN.format(["docker", "compose"]),
    r"from labkit import cli; from [\w.]+ import main; sys\.exit\(main\(('[\w-]+'),.*": (
        r"from labkit import cli; sys.exit(cli.run_machine_tool(\1, sys.argv[1:]))"
    ),
}


def upgrade_scripts(paths: LabPaths) -> None:
    """Rewrite this installation's scripts in the learner's labs and on this process's PATH.

    A script that cannot be written, as on a full disk, is tried again by the next call.
    """
    directories = {*paths.own.home.glob(f"{TERMINAL_SCRIPTS}*")}
    directories |= {*paths.run.glob("bin/*"), *paths.own.run.glob("bin/*")}
    # Those of JupyterLab's terminals are in its runtime directory.
    directories |= {Path(path) for path in os.get_exec_path() if TERMINAL_SCRIPTS in path}
    for directory in directories:
        for script in directory.glob("[!.]*"):
            with suppress(OSError, ValueError):
                text = script.read_text()
                upgraded = _COMMAND.sub(_upgrade_command, text)
                if upgraded != text:
                    replace_file(script, upgraded, mode=0o700)


def _upgrade_command(match: re.Match[str]) -> str:
    [code] = shlex.split(match[0])
    if f"({str(Path(__file__).resolve().parents[2])!r})" not in code:
        return match[0]  # it runs another installation, which may still have those modules
    for old, new in _STATEMENTS.items():
        code = re.sub(old, new, code)
    return shlex.quote(code)
