"""The `%lab` magic, and its handlers for the table in `cli/subcommands.py`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from html import escape
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter, LabkitError, Unavailable
from labkit.base.lab.modes import describe_mode
from labkit.cli.subcommand_help import HELP_WORDS, help_arguments, overview, suggest
from labkit.cli.subcommands import ENTRIES, load_handler
from labkit.commands.surface import Table
from labkit.jupyter.magics import chapter
from labkit.jupyter.magics.controller import judge
from labkit.jupyter.magics.grammar import MagicLine
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.jupyter.magics.until import run_until
from labkit.lessons.cells.rejection import CellRejectedError
from labkit.records.exam_journal import refuse_during_exam
from labkit.views.common.output import show

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.load.results import LoadTimeline


_Run = Callable[[NotebookKernel, list[str], NotebookSurface], int]

_HELP_THEMSELVES = frozenset(
    {
        "nodes",
        "chaos",
        "raft",
        "clock",
        "control",
        "capture",
        "load",
        "measure",
        "project",
        "drill",
        "review",
        "exam",
        "elections",
        "kube",
        "source",
        "trash",
        "view",
    }
)
"""The subcommands that have their own subcommands and print their own help."""

_TERMINAL_COMMANDS = frozenset(
    {
        "capture",
        "chaos",
        "clock",
        "control",
        "doctor",
        "kube",
        "load",
        "nodes",
        "raft",
        "source",
        "status",
    }
)
"""The subcommands that `labkit` has too, so that sh can run them in a pipeline."""


@dataclass(frozen=True, slots=True)
class Subcommand:
    """A `%lab` subcommand: its usage, help text and handler."""

    usage: str
    help: str
    run: _Run


def run_lab(notebook: NotebookKernel, text: str, *, keep: bool) -> Any:
    """Run one line."""
    value: list[Any] = []
    fatal: list[str] = []

    def work(surface: NotebookSurface) -> int:
        name, _, after = text.strip().partition(" ")
        if name == "until" and " -- " in after:  # its command is expanded anew on each attempt
            return run_until(notebook, after, surface)
        line = notebook.parse(text)
        words = list(line.words)
        if name in _TERMINAL_COMMANDS and (line.background or line.tail):
            return _by_shell(notebook, text, line, surface, value)
        if words and words[0] in HELP_WORDS:
            words = help_arguments(words[1:])
        if not words:
            surface.out(usage())
            return 0
        name, rest = words[0], words[1:]
        subcommand = SUBCOMMANDS.get(name)
        if subcommand is None:
            raise InvalidParameter(
                f"%lab: '{name}' is not one of its commands", hint=suggest("%lab", name)
            )
        if ("--help" in rest or "-h" in rest) and name not in _HELP_THEMSELVES:
            surface.out(f"Usage:  %lab {subcommand.usage}\n\n{subcommand.help}\n")
            return 0
        if name == "view" and keep and {"-h", "--help"}.isdisjoint(rest):
            from labkit import views
            from labkit.jupyter.magics.view import view_arguments

            value.append(views.make_view(*view_arguments(notebook, rest)))
            return 0
        if name == "judge" and keep:
            value.append(judge(notebook, rest, surface))
            return 0
        try:
            return subcommand.run(notebook, rest, surface)
        except LabkitError as error:
            if name != "begin":
                raise
            fatal.append(f"{error.message}\ntry next: {error.hint or '%lab doctor'}")
            return 0

    result = notebook.guard(work, keep=keep)
    if fatal:  # the rest of an exercise's cell must not run in the learner's lab
        raise CellRejectedError(fatal[0])
    return value[0] if value else result


def _by_shell(
    notebook: NotebookKernel, text: str, line: MagicLine, surface: NotebookSurface, value: list[Any]
) -> int:
    """Run a subcommand through sh, in the background or in a pipeline."""
    script = line.script(["labkit"])
    notebook.lab()  # report a daemon startup failure here, not in the panel
    if not line.background:
        return notebook.run_shell(script, surface)
    from labkit.jupyter.magics.docker import start_job

    job = start_job(notebook, f"lab {text}", script, None)
    if surface.keep:
        value.append(job)
    return 0


def run_capture(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.capture import run

    return run(words, _lab_for(notebook, words), surface, prog="%lab")


def run_load(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.load import run

    shown: set[str] = set()

    def show_picture(load: LoadTimeline) -> None:
        from labkit.views.common.display import show_static
        from labkit.views.rollout.picture import picture_of

        show_static(*picture_of(load), name=f"load-{load['id']}", update=load["id"] in shown)
        shown.add(load["id"])

    return run(words, _lab_for(notebook, words), surface, prog="%lab", show_picture=show_picture)


def run_measure(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.measure import run

    return run(words, notebook.docker(), surface)


def run_elections(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.jupyter.magics.elections import run

    return run(words, _lab_for(notebook, words), surface)


def usage() -> str:
    """Return the help text of %lab."""
    summaries = {name: subcommand.help for name, subcommand in SUBCOMMANDS.items()}
    return overview("%lab", "The lab itself, its views and its jobs.", summaries)


def _expect(words: list[str], allowed: int, name: str) -> None:
    if len(words) > allowed:
        raise InvalidParameter(f"%lab {name}: too many arguments", hint=f"%lab {name} --help")


def run_status(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    _expect(words, 0, "status")
    from labkit.base.version import __version__
    from labkit.commands.lab.lab_list import format_disk, format_labs, list_labs

    paths = notebook.selection.paths
    disk = format_disk(paths, "%lab")
    try:
        status = notebook.lab().json("GET", "/v1/status")
    except Unavailable:
        surface.out(disk)  # a full disk may be the reason
        raise
    lines = [f"labkit {__version__} · {' · '.join(chapter.describe(status))}"]
    facts = [
        ("daemon", f"pid {status['pid']}, up {status.get('uptime_s', 0):.0f} s"),
        ("docker", f"unix://{status['docker_socket']}"),
        ("state", str(status["home"])),
    ]
    left = status.get("leftovers") or {}
    if any(left.values()):
        counts = ", ".join(f"{count} {kind}" for kind, count in left.items() if count)
        facts.append(("holds", counts))
    lines += [f"  {name:<8} {text}" for name, text in facts]
    lines += [f"  note     {text}" for text in status.get("warnings", ())]
    surface.out("\n".join(lines) + "\n" + format_labs(list_labs(paths)) + disk)
    return 0


def run_cluster_command(
    notebook: NotebookKernel, words: list[str], surface: NotebookSurface
) -> int:
    from labkit.commands.swarm import run

    group, *args = words
    return run(group, args, _lab_for(notebook, args), surface, prog="%lab")


def run_practice(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    module, *args = words
    refuse_during_exam("practice", notebook.selection.paths)
    run, _ = load_handler("labkit.practice", f"{module}:run")
    return run(args, _lab_for(notebook, args), surface, prog="%lab")


def _lab_for(notebook: NotebookKernel, words: Sequence[str]) -> LabClient:
    """Return the lab client, without starting the daemon if only help is requested."""
    if {"-h", "--help"} & set(words):
        from labkit.client import LabClient

        return LabClient(notebook.selection)
    return notebook.lab()


def run_verdict(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.client.seccomp import query_seccomp_verdict
    from labkit.client.targets.selection import require_lab_engine

    if len(words) < 2:
        raise InvalidParameter(
            "%lab verdict needs a container and a system call", hint="%lab verdict web mount"
        )
    require_lab_engine("%lab verdict", selection=notebook.selection)
    verdict = query_seccomp_verdict(notebook.lab(), words[0], words[1], words[2:])
    surface.out(verdict["text"] + "\n")
    return 0


def run_jobs(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    jobs = notebook.session.jobs
    if words[:1] == ["stop"] and len(words) <= 2:
        if words[1:] in ([], ["all"]):
            jobs.stop_all()
        else:
            jobs.get(words[1]).stop()
    elif words:
        raise InvalidParameter(
            f"%lab jobs: cannot read '{' '.join(words)}'", hint="%lab jobs stop 1"
        )
    rows = [
        (str(job.number), job.state, "" if job.code is None else str(job.code), job.title)
        for job in jobs
    ]
    columns = ("JOB", "STATE", "EXIT CODE", "COMMAND")
    surface.table(
        Table.aligned(columns, rows, [dict(zip(columns, row, strict=True)) for row in rows])
    )
    return 0


def run_open(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    if words:
        from labkit.jupyter.magics.open_port import open_port

        return open_port(notebook, words)
    notebook.ensure_lab()
    paths = notebook.selection.paths
    surface.out(
        "The same lab from a terminal (JupyterLab: File → New → Terminal):\n\n"
        "  labkit docker ps                  the command line of these magics\n"
        "  labkit docker run -it busybox sh  with a terminal of its own\n"
        f"  export DOCKER_HOST=unix://{paths.docker_socket}\n"
        "  docker ps                         the real client, at this engine\n"
    )
    return 0


def run_logs(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.logs import last_lines

    if len(words) > 1 or not all(word.isdecimal() for word in words):
        raise InvalidParameter("%lab logs: how many lines?", hint="%lab logs 100")
    text, _ = last_lines(notebook.selection.paths.daemon_log, int(words[0]) if words else 50)
    surface.out_bytes(text)
    return 0


def run_route(_notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.lessons.copy.learner_copy import choose_route

    surface.out(choose_route(" ".join(words)))
    return 0


def run_trash(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.trash import run

    return run(words, surface, "%lab trash", notebook.selection.paths)


def run_source(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.views.source.command import run

    return run(words, surface, "%lab source", notebook.selection)


def run_tools(_notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.tools import run

    return run(words, surface, "%lab tools")


def run_doctor(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    if "--course" in words:
        raise InvalidParameter(
            "%lab doctor cannot run lessons in a notebook's kernel",
            hint="in a terminal: labkit doctor --course",
        )
    _expect(words, 0, "doctor")
    from labkit.commands.lab.doctor import diagnose

    findings = diagnose(notebook.selection.paths)
    columns = ("OK", "WHAT", "FOUND", "MEANS", "FIX")
    rows = [
        (
            "yes" if finding["ok"] else "NO",
            str(finding["name"]),
            str(finding["found"]),
            "" if finding["ok"] else str(finding.get("meaning") or ""),
            "" if finding["ok"] else str(finding.get("fix") or ""),
        )
        for finding in findings
    ]
    surface.table(Table.aligned(columns, rows, list(findings)))
    return 0


def run_up(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    _expect(words, 0, "up")
    from labkit.commands.lab.restart import stop_if_outdated

    if notice := stop_if_outdated(notebook.selection.paths):
        surface.out(f"labkit: {notice}\n")
    status = notebook.lab().json("GET", "/v1/status")
    surface.out(f"labkit is up ({describe_mode(status['mode'])}, pid {status['pid']}).\n")
    return 0


def run_down(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    _expect(words, 0, "down")
    from labkit.commands.lab.reset import stop_labs

    surface.out(stop_labs(notebook.selection.paths))
    return 0


def run_reset(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.reset import plan_reset

    names = [word for word in words if word not in ("-f", "--force")]
    if any(name.startswith("-") for name in names):
        raise InvalidParameter(
            f"%lab reset: cannot read '{' '.join(words)}'", hint="%lab reset --help"
        )
    warning, perform = plan_reset(notebook.selection.paths, names)
    if names == words:
        forced = " ".join(["%lab reset --force", *names])
        question = f"{warning}\nAre you sure you want to continue? [y/N] "
        if surface.ask(question, flag=forced).strip().lower() not in ("y", "yes"):
            surface.out("Nothing was removed.\n")
            return 1
    surface.out(perform())
    return 0


def run_as_in_terminal(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.daemon import main

    return main(words, surface, selection=notebook.selection)


def run_kube(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.kube import run

    lab = _lab_for(notebook, words)
    if words[:1] != ["dashboard"]:
        code = run(words, lab, surface, prog="%lab kube")
        return 0 if words[:1] == ["status"] else code  # a missing cluster is not an error here
    from labkit.commands.surface import BufferSurface

    output = BufferSurface()
    code = run(words, lab, output, prog="%lab kube")
    if output.stdout.startswith("http"):
        _frame(output.stdout.partition("\n")[0])
    surface.err(output.stderr)
    surface.out(output.stdout)
    return code


# A page in a frame cannot see the notebook's theme.
_DARKENED = """
:is([data-jp-theme-light="false"], .vscode-dark) iframe[title=dashboard] {
  filter: invert(0.9) hue-rotate(180deg);
}
"""


def _frame(url: str) -> None:
    """Show a local page in an iframe, if there is a browser front end."""
    from labkit.views.common.display import has_frontend

    if has_frontend():
        frame = f"<iframe src='{escape(url)}' width='100%' height='560' title='dashboard'></iframe>"
        show(url, f"<style>{_DARKENED}</style>{frame}")


def run_judge(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    judge(notebook, words, surface)
    return 0


def begin_chapter(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    return chapter.enter(notebook, words, surface)


def explain_until(notebook: NotebookKernel, _words: list[str], surface: NotebookSurface) -> int:
    """Refuse an `until` without a command. `run_lab` runs a complete one, from its raw text."""
    return run_until(notebook, "", surface)


def _run_handler(
    handler: str, notebook: NotebookKernel, words: list[str], surface: NotebookSurface
) -> int:
    run, first_args = load_handler("labkit.jupyter.magics", handler)
    return run(notebook, [*first_args, *words], surface)


SUBCOMMANDS: dict[str, Subcommand] = {
    name: Subcommand(
        f"{name} {entry.operands}".rstrip(), entry.summary, partial(_run_handler, entry.magic)
    )
    for name, entry in ENTRIES.items()
    if entry.magic
}
