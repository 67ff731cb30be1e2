"""The commands `docker`, `kubectl` and `labkit` in JupyterLab's terminals.

They are scripts that choose a client on each call, so an open terminal follows `labkit kube start`
and `labkit tools install`. Kernels keep their environment.
"""

from __future__ import annotations

import hashlib
import os
import shutil
from pathlib import Path
from shlex import quote
from typing import Any

from labkit.base.course_copy import copy_around
from labkit.base.errors import LabkitError
from labkit.base.paths import LabPaths
from labkit.base.stored_file import replace_file
from labkit.commands.lab.shell import exec_line, exec_python
from labkit.kubeapi.programs import TERMINAL_SCRIPTS, program_search_path, tools_directory

__all__ = ["add_clients", "write_scripts"]

_ADVISED_KUBECTL = (
    "from labkit.commands.advised_terminal import run_real_kubectl; "
    "sys.exit(run_real_kubectl(sys.argv[1], sys.argv[2:]))"
)


def add_clients(serverapp: Any) -> None:
    """Put the scripts on the PATH of new terminals. An error is logged."""
    manager = serverapp.web_app.settings.get("terminal_manager")
    if manager is None:
        return
    # This extension also loads in a Jupyter for other work, where installed clients must stay.
    is_course = bool(copy_around(Path(serverapp.root_dir)) or os.environ.get("LABKIT_COURSE"))
    try:
        directory = write_scripts(Path(serverapp.runtime_dir), hides_installed=is_course)
    except (LabkitError, OSError) as error:
        serverapp.log.warning("labkit: terminals get no docker and kubectl: %s", error)
        return
    path = os.pathsep.join((str(directory), *os.get_exec_path()))
    manager.extra_env = {**(manager.extra_env or {}), "PATH": path}
    shell, *options = manager.shell_command
    if options == ["-l"] and Path(shell).name in ("bash", "sh"):  # /etc/profile may reset PATH
        script = f'PATH={quote(str(directory))}:"$PATH" exec {quote(shell)}'
        manager.shell_command = [shell, "-l", "-c", script]


def write_scripts(parent: Path, *, hides_installed: bool) -> Path:
    """Write the scripts into a directory below `parent`, and return that. Raises OSError."""
    kubeconfig = quote(str(LabPaths.from_environment().kubeconfig))
    use_lab = f'[ -z "$KUBECONFIG" ] && [ -e {kubeconfig} ] && export KUBECONFIG={kubeconfig}\n'
    # Advice is for a person who works with the lab's cluster; all other calls stay untouched.
    advised = (
        f'[ -t 1 ] && [ -t 2 ] && [ "$KUBECONFIG" = {kubeconfig} ] && {_find_real("kubectl")} && '
        f'set -- "$real" "$@" && {exec_python(_ADVISED_KUBECTL)}'
    )
    scripts = {
        "labkit": "",
        "docker": _real_client_if_set("docker", "DOCKER_HOST"),
        "kubectl": use_lab + advised + _real_client_if_set("kubectl", "KUBECONFIG"),
    }
    texts = {}
    for name, script in scripts.items():
        if name == "labkit" or hides_installed or not shutil.which(name):
            texts[name] = f"#!/bin/sh\n{script}{exec_line(name)}"
    digest = hashlib.sha256("".join(texts.values()).encode()).hexdigest()[:8]
    directory = parent / f"{TERMINAL_SCRIPTS}{digest}"
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name, text in texts.items():
        replace_file(directory / name, text, mode=0o700)
    return directory


def _real_client_if_set(program: str, variable: str) -> str:
    """Return the line that runs the real client, if it is installed and has a server to talk to."""
    return f'[ -n "${variable}" ] && {_find_real(program)} && exec "$real" "$@"\n'


def _find_real(program: str) -> str:
    path = quote(f"{tools_directory()}{os.pathsep}{program_search_path()}")
    return f"real=$(PATH={path}; command -v {program})"
