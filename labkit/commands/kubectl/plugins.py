"""Discovery and execution of kubectl plugins: `kubectl a b` runs `kubectl-a-b` from PATH."""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from itertools import takewhile
from pathlib import Path

from labkit.client.selection import Selection
from labkit.commands.lab.shell import run_shell
from labkit.commands.surface import Surface
from labkit.commands.terminal import TerminalSurface

PREFIX = "kubectl-"


def plugin_files() -> Iterator[Path]:
    """Yield the files on PATH that are named like plugins, in the order of PATH."""
    for directory in dict.fromkeys(filter(None, os.get_exec_path())):
        yield from filter(Path.is_file, sorted(Path(directory).glob(f"{PREFIX}*")))


def find_plugin(args: Sequence[str]) -> list[str]:
    """Return the command line of the plugin with the longest matching name, or []."""
    words = takewhile(lambda word: not word.startswith("-") and "/" not in word, args)
    names = [word.replace("-", "_") for word in words]
    for size in range(len(names), 0, -1):
        if program := shutil.which(PREFIX + "-".join(names[:size])):
            return [program, *args[size:]]
    return []


def run_plugin(argv: Sequence[str], surface: Surface, selection: Selection) -> int:
    """Run a plugin against the cluster that this kubectl uses, and return its exit code."""
    if not selection.kubeconfig:
        selection = selection.with_variables({"KUBECONFIG": str(selection.paths.kubeconfig)})
    if isinstance(surface, TerminalSurface):
        code = subprocess.run(argv, env=selection.environment(), check=False).returncode
        return code if code >= 0 else 128 - code
    stdin = surface.stdin.read() if surface.stdin else None
    return run_shell(f"exec {shlex.join(argv)}", surface, stdin=stdin, selection=selection)
