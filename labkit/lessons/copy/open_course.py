"""Locating the course and opening it in JupyterLab."""

from __future__ import annotations

import contextlib
import importlib.util
import os
import shutil
import signal
import sys
from collections.abc import Sequence
from pathlib import Path

from labkit.base.errors import CommandError, LabkitError
from labkit.base.kubeapi.programs import program_search_path
from labkit.base.lab.paths import LabPaths
from labkit.base.output.status_line import running_step
from labkit.base.variables import ENVIRONMENT
from labkit.records.course.course_config import load_course
from labkit.records.course.course_copy import current_copy, remember_copy
from labkit.records.course.course_directory import (
    COURSE_FILE,
    SOURCE,
    builtin_course,
    course_files,
    course_of,
    is_course,
    protect_originals,
)


def course_folder() -> Path:
    """Return the course that the learner is taking: here, in LABKIT_COURSE, or in the last copy."""
    if course_files() != builtin_course():
        return course_files()
    configured = os.getenv("LABKIT_COURSE")
    if configured and (Path(configured) / "notebooks").is_dir():
        return Path(configured)
    copy = current_copy()
    return course_of(copy) if copy else builtin_course()


def _folder_to_open(course: str, *, trust: bool) -> Path:
    """Return an author's directory as it is, or else the learner's copy, which is updated first."""
    from labkit.commands.terminal import TerminalSurface
    from labkit.lessons.copy.origin import is_own_copy, take_course, update_copy

    if not course and (directory := os.getenv("LABKIT_COURSE")):
        configured = Path(directory).resolve()
        return configured if configured.is_dir() else builtin_course()
    path, surface = Path(course).resolve(), TerminalSurface()
    if is_course(path) and (course or load_course(path).id != load_course(builtin_course()).id):
        print(f"labkit: opening {path} for writing; its cells and checks are code that will run")
        protect_originals(path)
        return path
    if is_own_copy(path):
        result = update_copy(path, surface, trust=trust)
    elif course or (path / SOURCE).is_dir():
        result = take_course(course or str(path), None, surface, trust=trust)
    else:
        with running_step("copying the course"):
            result = update_copy(Path.home() / "labkit-course", surface)
        for other in sorted(Path.home().glob(f"labkit-*/{SOURCE}")):
            print(f"labkit: this is labkit's own course; for your class: labkit lab {other.parent}")
    folder = result.folder
    remember_copy(folder)
    for name in result.unreadable:
        print(f"labkit: {folder / name} is not a valid notebook; it was left unchanged")
    for notice in result.update_notices():
        print(f"labkit: {notice}")
    print(f"labkit: your copy of the course is in {folder}", flush=True)
    return folder


def _first_page(folder: Path) -> str:
    """Return the page that JupyterLab opens first."""
    for name in ("start.md", COURSE_FILE):
        if (folder / name).is_file():
            return name
    first = min((folder / "notebooks").glob("[0-9]*.ipynb"), default=folder / "notebooks")
    return first.relative_to(folder).as_posix()


def _jupyter_program() -> list[str]:
    """Return the command that runs JupyterLab, preferably that of labkit's own environment."""
    if importlib.util.find_spec("jupyterlab"):
        return [sys.executable, "-P", "-m", "labkit.jupyter.server.launch"]
    if jupyter := shutil.which("jupyter-lab"):
        return [jupyter]
    raise CommandError(
        "JupyterLab is not installed beside labkit",
        hint="run `make lab` in labkit's source directory, or `pip install '.[lab]'` there",
    )


def start_lab(paths: LabPaths, folder: Path) -> None:
    """Try the personal lab, and report what the machine lacks, also on the start page in `folder`.

    Lessons have labs of their own, so it stops again unless it was running or has work to resume.
    """
    from labkit.client import LabClient, ensure_daemon, is_daemon_running
    from labkit.client.selection import Selection
    from labkit.client.shutdown import shut_down_daemon
    from labkit.commands.lab.restart import is_busy, stop_if_outdated
    from labkit.lessons.copy.learner_copy import set_machine_notice
    from labkit.lessons.copy.machine_notice import machine_notice, start_failure_notice

    try:
        with running_step("checking for a lab of an earlier version"):
            message = stop_if_outdated(paths)
        if message:
            print(f"labkit: {message}", flush=True)
        lab = LabClient(Selection(paths))
        was_running = bool(message) or is_daemon_running(paths)
        with running_step("trying the lab"), contextlib.closing(lab):
            ensure_daemon(paths)
            notice = machine_notice(lab.json("GET", "/v1/status"), lab.json("GET", "/v1/doctor"))
            if not (was_running or is_busy(paths)):
                shut_down_daemon(paths)
    except LabkitError as error:
        # The course is still readable, and its first cell reports the error again.
        notice = start_failure_notice(str(error))
    if notice.startswith("# "):  # a note on a few skipped cells is no way to greet a learner
        print(f"\n{notice}", file=sys.stderr)
    set_machine_notice(folder, notice)


def open_lab(paths: LabPaths, argv: Sequence[str]) -> int:
    """Try the lab, then exec JupyterLab on the course. Returns only on failure."""
    trust, argv = "--trust" in argv, [arg for arg in argv if arg != "--trust"]
    # A notebook or a page is JupyterLab's own argument.
    has_course = argv and not argv[0].startswith("-") and not argv[0].endswith((".ipynb", ".md"))
    folder = _folder_to_open(argv[0] if has_course else "", trust=trust)
    argv = argv[1:] if has_course else argv
    program = _jupyter_program()
    start_lab(paths, folder)
    command = [
        f"--ServerApp.root_dir={folder}",
        f"--LabApp.default_url=/lab/tree/{_first_page(folder)}",
        # A classroom may be offline, and a beginner should not be prompted about Jupyter news.
        "--LabApp.news_url=None",
        "--LabApp.check_for_updates_class=jupyterlab.NeverCheckForUpdate",
        # The URL is printed at every level; at INFO it is hard to find among the other lines.
        "--log-level=WARN",
    ]
    if not any(arg.startswith(("--ip", "--ServerApp.ip")) for arg in argv):
        # Browsers send a host's cookies to all its ports. The course's pages are at localhost, so
        # they get no login cookie even if a configured login keeps the base URL from being secret.
        command.append("--ServerApp.ip=127.0.0.1")
    # Without a tty Jupyter starts login shells, in which Debian's /etc/profile resets PATH.
    settings = {"shell_command": [os.getenv("SHELL") or shutil.which("bash") or "sh"]}
    command.append(f"--ServerApp.terminado_settings={settings!r}")
    if os.geteuid() == 0:
        # Jupyter refuses to run as root by default, but rootful containers need it.
        command.append("--allow-root")
    # If an option is given twice, JupyterLab ignores the others too.
    given = {arg.partition("=")[0] for arg in argv if arg.startswith("--")}
    command = [word for word in command if word.partition("=")[0] not in given]
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.execve(program[0], [*program, *command, *argv], _server_environment())


def _server_environment() -> dict[str, str]:
    # `make lab` does not activate the environment, and terminals need `labkit` and its tools.
    path = os.pathsep.join((program_search_path(), os.path.dirname(sys.executable)))
    environment = {**ENVIRONMENT, "PATH": path}
    if course := os.getenv("LABKIT_COURSE"):  # kernels run in other directories
        environment["LABKIT_COURSE"] = str(Path(course).resolve())
    return environment
