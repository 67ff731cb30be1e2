"""Retiring the launcher scripts of 0.10.0 and earlier, which import modules that are gone.

An open shell keeps their directory on its PATH across an update. If they were deleted, its `docker`
would become the machine's own, so each is replaced, once, by a message.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.kubeapi.programs import TERMINAL_SCRIPTS
from labkit.base.lab.paths import LabPaths

_INTERNAL_IMPORT = re.compile(r"from labkit\.(?!cli\b)")
_RETIRED = (
    "#!/bin/sh\n"
    'echo "labkit: cannot run ${0##*/}: this terminal was set up by an earlier labkit" >&2\n'
    "echo 'try next: open a new terminal' >&2\n"
    "exit 1\n"
)


def retire_scripts(paths: LabPaths) -> None:
    """Replace this installation's old scripts in the learner's labs and on this process's PATH."""
    directories = {*paths.own.home.glob(f"{TERMINAL_SCRIPTS}*")}
    directories |= {*paths.run.glob("bin/*"), *paths.own.run.glob("bin/*")}
    # Those of JupyterLab's terminals are in its runtime directory.
    directories |= {Path(path) for path in os.get_exec_path() if TERMINAL_SCRIPTS in path}
    installation = repr(str(Path(__file__).resolve().parents[2]))
    for directory in directories:
        for script in directory.glob("[!.]*"):
            with suppress(OSError, ValueError):
                text = script.read_text().replace("'\"'\"'", "'")  # without the shell's quoting
                if installation in text and _INTERNAL_IMPORT.search(text):
                    replace_file(script, _RETIRED, mode=0o700)
