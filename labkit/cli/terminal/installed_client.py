"""An installed `docker`, `docker-compose`, `kubectl` or `helm` in a terminal of the lab."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Sequence

from labkit.cli.terminal.advised import run_real_kubectl
from labkit.client.ownership.history import opened_exercise
from labkit.client.selection import Selection
from labkit.client.spawn import ensure_daemon, has_daemon_died
from labkit.commands.terminal import resume_lesson
from labkit.lessons.recording.capture import run_program
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.lesson_cluster import start_lessons_cluster
from labkit.records.exam_journal import command_recorders
from labkit.records.labs.labs import lab_at


def needs_own_client(program: str, argv: Sequence[str], selection: Selection) -> bool:
    """Return whether a line needs labkit's client instead of `program`."""
    if argv[0] == "kubectl" and _opens_shared_port(CommandLine(argv), selection):
        return True
    is_exercise = bool(opened_exercise(selection.paths)[0])
    if argv[0] == "helm" or not (is_exercise or lab_at(selection.paths)):
        return False
    line = CommandLine(argv)
    if not (line.is_valid and line.is_for_lab(selection)):
        return False
    if is_exercise and (line.verb == "edit" or (line.reads_input and os.isatty(0))):
        return True  # only labkit's clients record keystrokes and edits
    return argv[0] != "kubectl" and _differs_from_cell(program, line, selection)


def _opens_shared_port(line: CommandLine, selection: Selection) -> bool:
    """Return whether the real kubectl would open the lab's cluster to every local user unasked."""
    has_address = any(word.startswith(("--address", "--unix-socket", "-u")) for word in line.argv)
    is_listener = line.verb in ("port-forward", "proxy")
    return is_listener and line.is_for_lab(selection) and (line.is_valid or not has_address)


def _differs_from_cell(docker: str, line: CommandLine, selection: Selection) -> bool:
    """Return whether Docker's client would not do what the same line does in a cell."""
    if line.verb.endswith("build"):
        return True  # it may lack buildx, and does not tell the engine which directory it builds
    if line.verb.startswith("context") or line.flags.get("context"):
        return True  # it does not know the lab's nodes
    is_compose = line.program == "compose"
    creates_containers = is_compose or line.verb in ("container run", "container create")
    if creates_containers and selection.engine.load_config().get("proxies"):
        return True  # they would ask the proxy for each other
    if not is_compose or line.argv[0] == "compose":  # the latter is `docker-compose` itself
        return False
    plugin = subprocess.run([docker, "compose", "version"], capture_output=True, check=False)
    return plugin.returncode != 0


def run_client(program: str, argv: Sequence[str], selection: Selection) -> int:
    """Resume the lesson's lab, which the client cannot, and run the client. Raises LabkitError."""
    line = CommandLine(argv)
    resume_lesson(selection.paths)
    if has_daemon_died(selection.paths) and line.is_for_lab(selection):
        ensure_daemon(selection.paths)
    if argv[0] in ("kubectl", "helm"):
        start_lessons_cluster(argv, selection)
    is_session = any(map(line.flags.get, ("stdin", "follow", "watch", "watch-only")))
    is_session |= line.verb in ("edit", "port-forward", "proxy")
    # Advice is for a person who works with the lab's cluster.
    is_read = os.isatty(1) and os.isatty(2) and not is_session
    if argv[0] == "kubectl" and is_read and line.is_valid and line.is_for_lab(selection):
        return run_real_kubectl(program, line, selection)
    # A cell may have selected another node since `labkit env`.
    environment = selection.environment()
    if not command_recorders:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, and exec keeps that
        os.execve(program, [program, *argv[1:]], environment)
    return run_program([program, *argv[1:]], reads_input=line.reads_input, environment=environment)
