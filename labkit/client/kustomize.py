"""Kustomize, which is that of the real kubectl: finding the program, and running it.

A command that fails for want of the program leaves a record in its lab. Check and the grader read
that record, and give no mark for what the failure may have cost.
"""

from __future__ import annotations

import ast
import errno
import os
import platform
import re
import resource
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import IO, Any

from labkit.base.errors import CommandError, Unavailable
from labkit.base.kubeapi.programs import program_search_path, tools_directory
from labkit.base.lab.paths import LabPaths
from labkit.base.variables import ENVIRONMENT
from labkit.records.grader_mode import is_grading

REQUIREMENT = (
    "Kustomize 5, which is part of the real kubectl; `labkit tools install kubectl` installs it"
)
"""The words that follow "needs"."""
MISSING_RECORD = "kustomize-missing"
"""The file that records a failure for want of Kustomize."""
SANDBOX_KUBECTL = "/opt/kustomize/kubectl"
"""The grader's kubectl in a sandbox. On PATH, it would replace labkit's client in scripts."""

_MIN_MAJOR_VERSION = 5
"""That of kubectl 1.27. Debian 12 packages version 2, which refuses the course's overlays."""
_TIMEOUT_S = 20
_MEMORY_BYTES_MAX = 1 << 30
_OUTPUT_BYTES_MAX = 8 << 20
_VERSION = re.compile(rb"Kustomize Version: v(\d+)")
_LAUNCHER = re.compile(rb"#!.*(from labkit[. ]|labkit(\.cli)? kubectl)", re.DOTALL)
_LOGGED_ERROR = re.compile(r'(?m)^E\d{4} .*\] "command failed" err=(?:(".*")|<\n\t((?s:.*))\n >)$')
_REFUSED_DOWNLOAD = re.compile(r"socket: operation not permitted|transport '\w+' not allowed")


def find_kubectl() -> str | None:
    """Return the path of a real kubectl with a recent Kustomize, or None.

    labkit's tools come before PATH, as in the lab's terminals. A sandbox has only the grader's.
    """
    directories = [str(tools_directory()), *program_search_path().split(os.pathsep)]
    if is_grading():
        directories = [os.path.dirname(SANDBOX_KUBECTL)]
    for directory in directories:
        program = shutil.which("kubectl", path=directory)
        with suppress(OSError, subprocess.TimeoutExpired):
            if program and _has_kustomize(program, os.stat(program).st_mtime_ns):
                return program
    return None


@cache
def _has_kustomize(program: str, _modified_ns: int) -> bool:
    with open(program, "rb") as file:
        if _LAUNCHER.match(file.read(4096)):  # it would run labkit's client, and record the line
            return False
    result = subprocess.run(
        [program, "version", "--client"],
        env=_environment(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        timeout=_TIMEOUT_S,
        check=False,
    )
    version = _VERSION.search(result.stdout)
    return version is not None and int(version[1]) >= _MIN_MAJOR_VERSION


def _environment() -> dict[str, str]:
    # Kustomize needs no cluster, and a kuberc file could turn on plugins. Without a server that it
    # cannot reach, the kubectl of Google's SDK would ask localhost:8080 for its version.
    return {
        **ENVIRONMENT,
        "KUBECONFIG": os.devnull,
        "KUBERC": "off",
        "KUBERNETES_MASTER": "unix://",
    }


def _messages(stderr: bytes) -> str:
    """Return kubectl's messages. That of Google's SDK logs its error instead of printing it."""
    text = stderr.decode(errors="replace")
    return _LOGGED_ERROR.sub(lambda match: f"error: {match[2] or ast.literal_eval(match[1])}", text)


def _missing_record(paths: LabPaths) -> Path:
    """Return the record's path, which lasts as long as the lab's objects, also over a reboot."""
    # A sandbox's cells have a home of their own, which the grader does not see.
    return (paths.client_state if is_grading() else paths.home) / MISSING_RECORD


def require_kubectl(paths: LabPaths) -> str:
    """Return the real kubectl, or record in the lab that it is missing and raise Unavailable."""
    program = find_kubectl()
    if program is None:
        with suppress(OSError):  # without a lab, there is nothing to mark
            _missing_record(paths).touch()
        raise Unavailable(f"cannot build the kustomization: it needs {REQUIREMENT}")
    return program


def is_missed_in(paths: LabPaths) -> bool:
    """Return whether a command in a lab has needed Kustomize, which is still not installed."""
    return _missing_record(paths).exists() and find_kubectl() is None


def build(
    directory: str, *options: str, cwd: Path, paths: LabPaths, warn: Callable[[str], None]
) -> bytes:
    """Return the manifests of a directory or URL that the user has named.

    Raises CommandError with Kustomize's message, and Unavailable without the program.
    """
    program = require_kubectl(paths)
    result = subprocess.run(
        [program, "kustomize", *options, "--", os.path.expanduser(directory)],
        cwd=cwd,
        env=_environment(),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
    )
    messages = _messages(result.stderr)
    if result.returncode:
        raise CommandError(messages.strip() or f"error: {program} was ended before it finished")
    if messages:
        warn(messages)
    return result.stdout


def build_confined(directory: Path) -> bytes:
    """Return a directory's manifests for a check or for advice: offline, and within limits.

    Kustomize's own defaults refuse plugins, Helm, and files outside a kustomization's directory.
    A base may still be any kustomization on the machine, so the grader builds only in its sandbox.
    Raises CommandError for a wrong kustomization, and Unavailable if it cannot be built like this.
    """
    failure = f"cannot build {directory}"
    program = find_kubectl()
    if program is None:
        raise Unavailable(f"{failure}: it needs {REQUIREMENT}")
    argv = [program, "kustomize", str(directory.absolute())]
    with tempfile.TemporaryFile() as stdout, tempfile.TemporaryFile() as stderr:
        try:
            # A seccomp filter applies to one thread and its children, and ends with the thread.
            with ThreadPoolExecutor(1) as thread:
                process = thread.submit(_start_offline, argv, stdout, stderr).result()
        except OSError as error:
            raise Unavailable(f"{failure} without a network: {error.strerror}") from error
        try:
            with suppress(ProcessLookupError):
                resource.prlimit(process.pid, resource.RLIMIT_DATA, (_MEMORY_BYTES_MAX,) * 2)
                resource.prlimit(process.pid, resource.RLIMIT_FSIZE, (_OUTPUT_BYTES_MAX,) * 2)
            code = process.wait(_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise Unavailable(f"{failure}: it takes longer than {_TIMEOUT_S} s") from None
        finally:
            process.kill()
            process.wait()
        stdout.seek(0)
        stderr.seek(0)
        manifests, messages = stdout.read(), _messages(stderr.read()).strip()
    if code == 0:
        return manifests
    if len(manifests) >= _OUTPUT_BYTES_MAX:
        raise Unavailable(f"{failure}: its manifests exceed {_OUTPUT_BYTES_MAX >> 20} MiB")
    if _REFUSED_DOWNLOAD.search(messages):
        raise Unavailable(f"{failure}: it has a remote resource", hint="use a local copy of that")
    if not re.search(r"(?m)^error: ", messages):
        reason = messages.partition("\n")[0]
        raise Unavailable(f"{failure}: {program} ended with status {code}: {reason}")
    raise CommandError(messages)


def _start_offline(argv: list[str], stdout: IO[Any], stderr: IO[Any]) -> subprocess.Popen[bytes]:
    """Start a program that cannot create a socket. The calling thread loses that ability too."""
    from labkit.base.linux.syscalls import install_seccomp_filter, set_no_new_privs

    socket_number = 41 if platform.machine() == "x86_64" else 198
    set_no_new_privs()
    install_seccomp_filter(
        [
            (0x20, 0, 0, 0),  # load the number of the system call
            (0x15, 0, 1, socket_number),  # unless it is socket(2), skip one instruction
            (0x06, 0, 0, 0x0005_0000 | errno.EPERM),  # SECCOMP_RET_ERRNO
            (0x06, 0, 0, 0x7FFF_0000),  # SECCOMP_RET_ALLOW
        ]
    )
    # Git needs no socket for a file:// repository.
    env = {**_environment(), "GIT_ALLOW_PROTOCOL": "none", "LC_ALL": "C"}
    return subprocess.Popen(argv, env=env, stdin=subprocess.DEVNULL, stdout=stdout, stderr=stderr)
