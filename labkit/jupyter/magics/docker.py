"""`%docker` and `%%docker`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.jupyter.magics.grammar import MagicLine
from labkit.jupyter.magics.line import NotebookKernel, docker_main
from labkit.jupyter.magics.results import Lines, Rows
from labkit.jupyter.magics.surface import NotebookSurface

if TYPE_CHECKING:
    from labkit.client import Client


_INTERRUPTED = 130


def run_docker(
    notebook: NotebookKernel, text: str, cell: str | None, *, keep: bool, is_swarm: bool = False
) -> Any:
    """Run one line. `cell` is the command's stdin. With a final `&` the value is the job.

    With `is_swarm` it is a line of `%swarm`, which sends Docker's commands to a manager.
    """
    stdin = None if cell is None else cell.encode()
    job: list[Any] = []

    def work(surface: NotebookSurface) -> int:
        line = notebook.parse(text)
        if is_swarm:
            from labkit.commands.swarm.forwarding import docker_arguments, is_forwarded

            if not is_forwarded(line.words):
                return _manage_swarm(notebook, line, surface)
            argv = docker_arguments(line.words, text, surface, "%swarm", notebook.selection)
            notebook.words = tuple(argv)
            line = replace(line, words=notebook.words)
        client = notebook.docker()  # report a daemon startup failure here, not in a panel
        if stdin is None and _session_keys(line.words, client):
            from labkit.jupyter.magics.one_shot import fit_to_cell

            line = fit_to_cell("docker", line, surface)
        if line.background:
            job.append(start_job(notebook, f"docker {text}", line.script(["docker"]), stdin))
            return 0
        if line.tail:
            return notebook.run_shell(line.script(["docker"]), surface, stdin=stdin)
        keys = _session_keys(line.words, client)
        if keys and stdin is None and not keep:
            from labkit.jupyter.magics.terminal import open_terminal

            return open_terminal(line.words, keys, surface, notebook.selection)
        code = docker_main(line.words, client, surface)
        show_remark(line.words, code, surface, client, cell or "")
        return code

    def advisor(error: str) -> str | None:
        if is_swarm and not notebook.words:
            return None
        return docker_advice(notebook, text, notebook.words, error, cell)

    result: Rows | Lines | None = notebook.guard(work, keep=keep, stdin=stdin, advisor=advisor)
    if job:
        return job[0] if keep else None
    return result


def _manage_swarm(notebook: NotebookKernel, line: MagicLine, surface: NotebookSurface) -> int:
    """Run `%swarm up`, `status` or `down`."""
    from labkit.client import LabClient
    from labkit.commands.swarm import run

    notebook.words = ()  # Docker's advice does not apply
    if line.tail:
        return notebook.run_shell(line.script(["labkit", "swarm"]), surface)
    lab = LabClient(notebook.selection) if {"-h", "--help"} & set(line.words) else notebook.lab()
    return run("swarm", line.words, lab, surface, prog="")


def docker_advice(
    notebook: NotebookKernel, text: str, argv: Sequence[str], error: str, cell: str | None = None
) -> str | None:
    """Return advice for the `docker ARGV` that has just failed."""
    from labkit.commands.advice.docker import advise_on_docker

    connect, code = notebook.docker, notebook.exit_code
    return advise_on_docker(text, tuple(argv), error, connect, stdin=cell or "", code=code)


def show_remark(
    argv: Sequence[str], code: int, surface: NotebookSurface, client: Client, cell: str = ""
) -> None:
    """Show any remark on a `docker ARGV` that has succeeded, or whose wait was interrupted."""
    from labkit.commands.advice.docker import remark_on_docker

    if code == _INTERRUPTED and surface.ran_in_foreground:
        return  # the interrupt ended the containers, and no mistake of theirs
    if code in (0, _INTERRUPTED) and (
        remark := remark_on_docker(argv, surface.said, client, stdin=cell)
    ):
        surface.hint(remark)


def _session_keys(words: Sequence[str], client: Client) -> bytes | None:
    """Return the detach keys if the command opens a terminal."""
    if {"run", "exec", "attach", "start"}.isdisjoint(words):  # cheaper than parsing
        return None
    from labkit.commands.docker.interactive import detach_keys

    return detach_keys(words, client)


def start_job(notebook: NotebookKernel, title: str, script: str, stdin: bytes | None) -> Any:
    """Start a line in the background and show its panel."""
    title = title.rstrip().rstrip("&").rstrip()
    job = notebook.session.jobs.start(title, script, notebook.selection, stdin=stdin)
    from labkit.views import show_panel

    show_panel(job)
    return job
