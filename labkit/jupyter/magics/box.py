"""`%box`: the system calls of a `labkit.Box`, for learners who know a shell but not Python.

The box is the notebook's variable `box`, so that Python can go on with it.
"""

from __future__ import annotations

import getopt
from collections.abc import Sequence

from labkit.base.errors import InvalidParameter, NotFound
from labkit.commands.surface import Surface
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.results import Lines, Rows
from labkit.lessons.toolbox.box import Box

_VARIABLE = "box"
_COMMANDS = {
    "new": ("NAME", "Start a process on the lab host. The other commands act on it"),
    "run": ("COMMAND…", "Run a command as a child of the box"),
    "ps": ("", "List the processes that the box sees"),
    "pid": ("", "Print the box's PID on the lab host"),
    "rootfs": ("IMAGE", "Copy an image's files to a new directory, and print its path"),
    "unshare": ("TYPE…", "Enter new namespaces: mnt, pid, uts, ipc, net, cgroup, user"),
    "sethostname": ("NAME", "Set the hostname"),
    "chdir": ("DIRECTORY", "Change the working directory"),
    "chroot": ("DIRECTORY", "Change the root directory"),
    "mount": ("[-t TYPE] [-o FLAG,…] SOURCE TARGET", "Mount a filesystem"),
    "pivot_root": ("DIRECTORY", "Make a mount the root, and unmount the old root"),
    "cgroup": ("[--memory SIZE] [--pids NUMBER]", "Put the box into a cgroup with these limits"),
    "limits": ("", "Print the cgroup's limits and counters"),
    "map_ids": ("UID GID", "Give the box these IDs in its new user namespace"),
}


class _StepFailed(Exception):
    """Ends the cell, whose later lines would act on a box that is less isolated than expected."""

    def _render_traceback_(self) -> list[str]:
        return ["this step of the box failed, so the cell ends here"]


def run_box(notebook: NotebookKernel, text: str, *, keep: bool) -> Rows | Lines | None:
    """Run one command of `%box`."""

    def work(surface: Surface) -> int:
        line = notebook.parse(text)
        if line.tail or line.background:
            raise InvalidParameter(
                "%box has no pipes, redirections or background jobs",
                hint="give them to a shell in the box: %box run sh -c 'ls | wc -l'",
            )
        match line.words:
            case [] | ["--help" | "-h"]:
                surface.out(_help())
            case ["new", name]:
                notebook.shell.user_ns[_VARIABLE] = Box(name, client=notebook.lab())
            case ["run", *command] if command:
                output = _current_box(notebook).run(command)
                surface.out(output.stdout)
                surface.err(output.stderr)
                return output.exit_code
            case words:
                surface.out(_call(_current_box(notebook), words))
        return 0

    result = notebook.guard(work, keep=keep)
    if notebook.exit_code and notebook.words[:1] != ("run",):
        raise _StepFailed
    return result


def _current_box(notebook: NotebookKernel) -> Box:
    box = notebook.namespace.get(_VARIABLE)
    if not isinstance(box, Box):
        raise NotFound("this notebook has no box yet", hint="%box new NAME")
    return box


def _call(box: Box, words: Sequence[str]) -> str:
    """Call the box's method that `words` name, and return what to print."""
    match words:
        case ["ps"]:
            return box.ps().stdout
        case ["pid"]:
            return f"{box.pid}\n"
        case ["rootfs", image]:
            return f"{box.rootfs(image)}\n"
        case ["limits"]:
            return "".join(f"{name}: {value}\n" for name, value in box.limits().items())
        case ["unshare", *kinds] if kinds:
            box.unshare(*kinds)
        case ["sethostname" | "chdir" | "chroot" | "pivot_root" as call, argument]:
            getattr(box, call)(argument)
        case ["mount", *_]:
            _mount(box, words)
        case ["cgroup", *_]:
            _limit(box, words)
        case ["map_ids", uid, gid] if uid.isdecimal() and gid.isdecimal():
            box.map_ids(uid=int(uid), gid=int(gid))
        case _:
            raise _usage_error(words[0])
    return ""


def _mount(box: Box, words: Sequence[str]) -> None:
    options, paths = _read_options(words, "t:o:", [])
    if len(paths) != 2:
        raise _usage_error("mount")
    flags = [flag for name, value in options if name == "-o" for flag in value.split(",")]
    box.mount(paths[0], paths[1], dict(options).get("-t", ""), flags=flags)


def _limit(box: Box, words: Sequence[str]) -> None:
    options, rest = _read_options(words, "", ["memory=", "pids="])
    memory, pids = dict(options).get("--memory"), dict(options).get("--pids")
    if rest or (pids is not None and not pids.isdecimal()):
        raise _usage_error("cgroup")
    box.cgroup(memory=memory, pids=None if pids is None else int(pids))


def _read_options(
    words: Sequence[str], short: str, long: list[str]
) -> tuple[list[tuple[str, str]], list[str]]:
    try:
        return getopt.gnu_getopt(list(words[1:]), short, long)
    except getopt.GetoptError as error:
        raise _usage_error(words[0]) from error


def _usage_error(command: str) -> InvalidParameter:
    if command not in _COMMANDS:
        return InvalidParameter(
            f"%box has no command {command!r}",
            hint=f"%box --help lists them. To run a program: %box run {command}",
        )
    return InvalidParameter(
        f"%box {command} got the wrong arguments",
        hint=f"%box {command} {_COMMANDS[command][0]}".rstrip(),
    )


def _help() -> str:
    rows = [f"  {f'{name} {usage}':43}{purpose}\n" for name, (usage, purpose) in _COMMANDS.items()]
    return "Usage:  %box COMMAND\n\nBuild a container by hand.\n\nCommands:\n" + "".join(rows)
