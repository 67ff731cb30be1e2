"""The commands `docker`, `docker-compose`, `kubectl`, `helm` and `labkit` for shells.

They are scripts that choose a client on each call, so an open terminal follows `labkit kube start`,
`labkit tools install` and `labkit env`.
"""

from __future__ import annotations

import hashlib
import os
import shutil
from pathlib import Path
from shlex import quote

from labkit.base.files.stored_file import replace_file
from labkit.base.kubeapi.programs import TERMINAL_SCRIPTS, program_search_path, tools_directory
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import IMPLICIT_HOST_VARIABLE
from labkit.commands.lab.shell import exec_line, exec_python
from labkit.records.exam_journal import JOURNAL, marker_file

INSTALLED_CLIENT_VARIABLE = "LABKIT_INSTALLED_CLIENT"
"""Set by `labkit env` when it prepares a shell for the real `docker` in a lesson's lab."""

_RUN_INSTALLED = "from labkit import cli; sys.exit(cli.run_installed(sys.argv[1], sys.argv[2:]))"
_NO_HELM = "echo 'helm is not installed: labkit tools install helm' >&2; exit 127\n"


def write_scripts(parent: Path, *, hides_installed: bool, paths: LabPaths) -> Path:
    """Write the scripts into a directory below `parent`, and return that. Raises OSError."""
    own_run = quote(str(paths.own.run))
    # Without a cluster the real kubectl would dial localhost. labkit's resumes or starts one.
    use_lab = (
        f'own={own_run}; config="${{LABKIT_RUN:-$own}}/kubeconfig"\n'
        'if [ "${KUBECONFIG:-$config}" = "$config" ]; then\n'
        '    if [ -e "$config" ]; then export KUBECONFIG="$config"; else unset KUBECONFIG; fi\n'
        "fi\n"
    )
    chosen_host = (
        f'chosen=$DOCKER_HOST; [ "$chosen" = "${IMPLICIT_HOST_VARIABLE}" ] && '
        f'[ -z "${INSTALLED_CLIENT_VARIABLE}" ] && chosen=\n'
    )
    # In an exam, labkit's clients run, because those are what the replay has.
    marker = quote(str(marker_file(paths)))
    in_exam = f'[ -e {marker} ] && [ -e "$(cat {marker})/{JOURNAL}" ] && '
    texts = {"labkit": exec_line("labkit")}
    for name, setup, server in (
        ("docker", chosen_host, "chosen"),
        ("docker-compose", chosen_host, "chosen"),
        ("kubectl", use_lab, "KUBECONFIG"),
    ):
        if hides_installed or not shutil.which(name):
            installed = f'[ -n "${server}" ] && {_installed_client(name)}'
            texts[name] = in_exam + exec_line(name) + setup + installed + exec_line(name)
    if hides_installed:
        texts["helm"] = _installed_client("helm") + _NO_HELM
    digest = hashlib.sha256("".join(texts.values()).encode()).hexdigest()[:8]
    directory = parent / f"{TERMINAL_SCRIPTS}{digest}"
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name, text in texts.items():
        replace_file(directory / name, f"#!/bin/sh\n{text}", mode=0o700)
    return directory


def _installed_client(name: str) -> str:
    """Return the line that runs the real client if it is installed."""
    path = quote(f"{tools_directory()}{os.pathsep}{program_search_path()}")
    find = f"real=$(PATH={path}; command -v {name})"
    command = name.removeprefix("docker-")
    return f'{find} && set -- "$real" {command} "$@" && {exec_python(_RUN_INSTALLED)}'
