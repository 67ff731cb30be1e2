"""Command lines that need sh: pipelines, redirections, `&&`, `$(…)` and background jobs.

A directory of wrappers comes first on PATH. Its `docker` uses the notebook's engine and
adds the chapter's label, its `kubectl` uses the same cluster as `%kubectl`, and its `labkit` is
this installation. `docker-compose`, `docker-machine` and `minikube` run the lab's equivalents.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import selectors
import shlex
import signal
import subprocess
import sys
import threading
from collections.abc import Collection
from pathlib import Path
from typing import IO, Protocol

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection

_CHUNK = 1 << 16
_MAIN = "from labkit.cli import main; sys.argv[1:1] = {}; sys.exit(main())"
# A shell keeps these scripts across an update of labkit, so they may import only `labkit.cli`.
_PROGRAMS = {
    "docker": _MAIN.format(["docker"]),
    "compose": _MAIN.format(["docker", "compose"]),  # as in `%compose config && compose ps`
    "docker-compose": _MAIN.format(["docker", "compose"]),
    **{
        name: f"from labkit import cli; sys.exit(cli.run_machine_tool({name!r}, sys.argv[1:]))"
        for name in ("docker-machine", "minikube")
    },
    "kubectl": _MAIN.format(["kubectl"]),
    "labkit": "from labkit.cli import main; sys.exit(main())",
}

# A job that is stopped at once is interrupted during its imports, before its own handler exists.
_QUIET_INTERRUPT = (
    "sys.excepthook = lambda *error: error[0] is KeyboardInterrupt or sys.__excepthook__(*error)"
)


class _Sink(Protocol):
    def out_bytes(self, data: bytes) -> None: ...

    def err_bytes(self, data: bytes) -> None: ...


def exec_line(program: str) -> str:
    """Return the line of a shell script that runs labkit's version of a program."""
    return exec_python(_PROGRAMS[program])


def exec_python(statements: str) -> str:
    """Return the line of a shell script that runs Python code with the script's arguments."""
    root = str(Path(__file__).resolve().parents[3])
    code = f"import sys; sys.path.append({root!r}); {_QUIET_INTERRUPT}; {statements}"
    # -P: a docker.py or random.py beside the notebook must not be imported instead.
    return f'exec {shlex.quote(sys.executable)} -P -c {shlex.quote(code)} "$@"\n'


def wrappers_without(programs: Collection[str], paths: LabPaths) -> Path:
    """Return a directory of the scripts that run labkit's CLIs from a shell, except `programs`.

    It is named by a hash of its content, so that kernels of two Pythons do not overwrite each
    other's.
    """
    texts = {name: f"#!/bin/sh\n{exec_line(name)}" for name in _PROGRAMS if name not in programs}
    digest = hashlib.sha256("".join(texts.values()).encode()).hexdigest()[:8]
    directory = paths.run / "bin" / digest
    for name, text in texts.items():
        program = directory / name
        if program.exists():
            continue
        paths.prepare()
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        replace_file(program, text, mode=0o700, durable=False, follow_symlinks=False)
    return directory


def environment(selection: Selection) -> dict[str, str]:
    """Return the environment for shell commands, with the wrappers first on PATH."""
    variables = selection.environment()
    path = variables.get("PATH", os.defpath)
    return variables | {"PATH": f"{wrappers_without((), selection.paths)}{os.pathsep}{path}"}


def popen(script: str, *, stdin: int, stderr: int, selection: Selection) -> subprocess.Popen[bytes]:
    """Start `sh -c script` in a new session, with its output in a pipe."""
    return subprocess.Popen(
        ["/bin/sh", "-c", script],
        stdin=stdin,
        stdout=subprocess.PIPE,
        stderr=stderr,
        env=environment(selection),
        start_new_session=True,
    )


def send_signal(process: subprocess.Popen[bytes], number: signal.Signals) -> None:
    """Send a signal to the shell's process group, unless the shell has exited."""
    if process.poll() is None:
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(process.pid, number)


def run_shell(script: str, sink: _Sink, *, stdin: bytes | None = None, selection: Selection) -> int:
    """Run a shell command line, streaming its output, and return its exit status as sh does.

    The stop button reaches the line as SIGINT; pressed three times it is SIGKILL. Raises
    KeyboardInterrupt after the line has ended, so that the rest of the cell does not run.
    """
    process = popen(
        script,
        stdin=subprocess.DEVNULL if stdin is None else subprocess.PIPE,
        stderr=subprocess.PIPE,
        selection=selection,
    )
    assert process.stdout is not None
    assert process.stderr is not None
    feeder = None
    if stdin is not None:
        feeder = threading.Thread(target=_feed, args=(process, stdin), daemon=True)
        feeder.start()
    interrupts = 0
    with selectors.DefaultSelector() as selector:
        selector.register(process.stdout, selectors.EVENT_READ, sink.out_bytes)
        selector.register(process.stderr, selectors.EVENT_READ, sink.err_bytes)
        while selector.get_map():
            try:
                _pump(selector)
            except KeyboardInterrupt:
                interrupts += 1
                send_signal(process, signal.SIGINT if interrupts < 3 else signal.SIGKILL)
    code = process.wait()
    process.stdout.close()
    process.stderr.close()
    if feeder is not None:
        feeder.join(1.0)
    if interrupts:
        raise KeyboardInterrupt
    return code if code >= 0 else 128 - code


def _pump(selector: selectors.BaseSelector) -> None:
    for key, _ in selector.select():
        stream = key.fileobj
        assert not isinstance(stream, int)
        data = os.read(stream.fileno(), _CHUNK)
        if data:
            key.data(data)
        else:
            selector.unregister(stream)


def _feed(process: subprocess.Popen[bytes], data: bytes) -> None:
    stream: IO[bytes] | None = process.stdin
    assert stream is not None
    with contextlib.suppress(BrokenPipeError, OSError):
        stream.write(data)
    with contextlib.suppress(BrokenPipeError, OSError):
        stream.close()
