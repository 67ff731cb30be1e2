"""The `%lab` magic and its subcommands."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from html import escape
from typing import TYPE_CHECKING, Any

from labkit.base.errors import InvalidParameter
from labkit.commands.surface import Table
from labkit.notebook.magics import chapter
from labkit.notebook.magics.controller import control, judge
from labkit.notebook.magics.grammar import MagicLine
from labkit.notebook.magics.line import Notebook
from labkit.notebook.magics.surface import NotebookSurface
from labkit.notebook.magics.until import run_until
from labkit.views.common.output import show
from labkit.views.common.style import note_html

if TYPE_CHECKING:
    from labkit.client import LabClient

__all__ = ["SUBCOMMANDS", "Subcommand", "run_cluster", "run_lab", "usage"]

_Run = Callable[[Notebook, list[str], NotebookSurface], int]

_HELP_THEMSELVES = frozenset(
    {
        "nodes",
        "chaos",
        "raft",
        "clock",
        "capture",
        "load",
        "measure",
        "project",
        "drill",
        "review",
        "exam",
        "elections",
        "trash",
    }
)
"""The subcommands that have their own subcommands and print their own help."""

_TERMINAL_COMMANDS = frozenset(
    {"capture", "chaos", "clock", "doctor", "kube", "load", "nodes", "raft", "status"}
)
"""The subcommands that `labkit` has too, so that sh can run them in a pipeline."""


@dataclass(frozen=True, slots=True)
class Subcommand:
    """A `%lab` subcommand: its usage, help text and handler."""

    usage: str
    help: str
    run: _Run


def run_lab(notebook: Notebook, text: str, *, keep: bool) -> Any:
    """Run one line."""
    value: list[Any] = []

    def work(surface: NotebookSurface) -> int:
        name, _, after = text.strip().partition(" ")
        if name == "until" and " -- " in after:  # its command is expanded anew on each attempt
            return run_until(notebook, after, surface)
        line = notebook.parse(text)
        words = list(line.words)
        if name in _TERMINAL_COMMANDS and (line.background or line.tail):
            return _by_shell(notebook, text, line, surface, value)
        if not words or words[0] in ("--help", "-h", "help"):
            surface.out(usage())
            return 0
        name, rest = words[0], words[1:]
        subcommand = SUBCOMMANDS.get(name)
        if subcommand is None:
            raise InvalidParameter(
                f"%lab: '{name}' is not one of its commands", hint=_nearest(name)
            )
        if ("--help" in rest or "-h" in rest) and name not in _HELP_THEMSELVES:
            surface.out(f"Usage:  %lab {subcommand.usage}\n\n{subcommand.help}\n")
            return 0
        if name == "view" and keep:
            from labkit import views

            value.append(views.make_view(*_view_arguments(notebook, rest)))
            return 0
        if name == "judge" and keep:
            value.append(judge(notebook, rest, surface))
            return 0
        return subcommand.run(notebook, rest, surface)

    result = notebook.guard(work, keep=keep)
    return value[0] if value else result


def _by_shell(
    notebook: Notebook, text: str, line: MagicLine, surface: NotebookSurface, value: list[Any]
) -> int:
    """Run a subcommand through sh, in the background or in a pipeline."""
    script = line.script(["labkit"])
    notebook.session.lab()  # report a daemon startup failure here, not in the panel
    if not line.background:
        from labkit.commands.lab.shell import run_shell

        return run_shell(script, surface)
    from labkit.notebook.magics.docker import start_job

    job = start_job(notebook, f"lab {text}", script, None)
    if surface.keep:
        value.append(job)
    return 0


def _capture(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.capture import run

    return run(words, _lab_for(notebook, words), surface, prog="%lab")


def _load(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.load import run

    return run(words, _lab_for(notebook, words), surface, prog="%lab")


def _measure(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.measure import run

    return run(words, notebook.session.docker(), surface)


def _elections(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.notebook.magics.elections import run

    return run(words, _lab_for(notebook, words), surface)


def usage() -> str:
    """Return the help text of %lab."""
    width = max(len(subcommand.usage) for subcommand in SUBCOMMANDS.values())
    lines = [f"  {command.usage:<{width}}   {command.help}" for command in SUBCOMMANDS.values()]
    return "Usage:  %lab COMMAND\n\nThe lab itself, its views and its jobs.\n\nCommands:\n" + (
        "\n".join(lines) + "\n\nRun '%lab COMMAND --help' for more on one of them.\n"
    )


def _nearest(name: str) -> str:
    from difflib import get_close_matches

    close = get_close_matches(name, SUBCOMMANDS, n=1)
    return f"%lab {close[0]}" if close else "%lab --help"


def _expect(words: list[str], allowed: int, name: str) -> None:
    if len(words) > allowed:
        raise InvalidParameter(f"%lab {name}: too many arguments", hint=f"%lab {name} --help")


def _status(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    _expect(words, 0, "status")
    status = notebook.session.lab().json("GET", "/v1/status")
    from labkit.base.version import __version__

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
    surface.out("\n".join(lines) + "\n")
    return 0


def run_cluster(notebook: Notebook, group: str, text: str, *, keep: bool) -> Any:
    """Run a cluster command that has its own magic, such as `%swarm …`."""

    def work(surface: NotebookSurface) -> int:
        from labkit.commands.swarm import run

        words = list(notebook.parse(text).words)
        return run(group, words, _lab_for(notebook, words), surface, prog="")

    return notebook.guard(work, keep=keep)


def _cluster(group: str) -> _Run:
    def run(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
        from labkit.commands.swarm import run

        return run(group, words, _lab_for(notebook, words), surface, prog="%lab")

    return run


def _practice(module: str) -> _Run:
    def run(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
        from importlib import import_module

        command = import_module(f"labkit.practice.{module}")
        return int(command.run(words, _lab_for(notebook, words), surface, prog="%lab"))

    return run


def _lab_for(notebook: Notebook, words: Sequence[str]) -> LabClient:
    """Return the lab client, without starting the daemon if only help is requested."""
    if {"-h", "--help"} & set(words):
        from labkit.client import LabClient

        return LabClient()
    return notebook.session.lab()


def _view_name(words: list[str]) -> str:
    from labkit import views

    if not words or words[0] not in views.VIEWS:
        problem = f"'{words[0]}' is not a view" if words else "%lab view needs a name"
        raise InvalidParameter(problem, hint=f"one of: {', '.join(views.VIEWS)}")
    return words[0]


def _view_arguments(notebook: Notebook, words: list[str]) -> tuple[str, LabClient, list[str]]:
    """Return a view's name, data source and arguments, and name any target but the lab."""
    from labkit.targets.views import view_source

    name = _view_name(words)
    source = view_source(name, words[1:], notebook.session.lab)
    if source.note:
        show(source.note, note_html(escape(source.note)))
    return name, source.client, source.words


def _view(notebook: Notebook, words: list[str], _surface: NotebookSurface) -> int:
    from labkit import views

    views.show_view(*_view_arguments(notebook, words))
    return 0


def _verdict(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.client.seccomp import query_seccomp_verdict
    from labkit.targets.selection import require_lab_engine

    if len(words) < 2:
        raise InvalidParameter(
            "%lab verdict needs a container and a system call", hint="%lab verdict web mount"
        )
    require_lab_engine("%lab verdict")
    verdict = query_seccomp_verdict(notebook.session.lab(), words[0], words[1], words[2:])
    surface.out(verdict["text"] + "\n")
    return 0


def _jobs(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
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


def _open(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    if words:
        from labkit.notebook.magics.open_port import open_port

        return open_port(notebook, words)
    paths = notebook.session.ensure()
    surface.out(
        "The same lab from a terminal (JupyterLab: File → New → Terminal):\n\n"
        "  labkit docker ps                  the command line of these magics\n"
        "  labkit docker run -it busybox sh  with a terminal of its own\n"
        f"  export DOCKER_HOST=unix://{paths.docker_socket} DOCKER_BUILDKIT=0\n"
        "  docker ps                         the real client, at this engine\n"
    )
    return 0


def _logs(_notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.base.paths import LabPaths
    from labkit.commands.lab.logs import last_lines

    if len(words) > 1 or not all(word.isdecimal() for word in words):
        raise InvalidParameter("%lab logs: how many lines?", hint="%lab logs 100")
    text, _ = last_lines(LabPaths.from_environment().daemon_log, int(words[0]) if words else 50)
    surface.out_bytes(text)
    return 0


def _route(_notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.tutor.learner_copy import choose_route

    surface.out(choose_route(" ".join(words)))
    return 0


def _trash(_notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.trash import run

    return run(words, surface, "%lab trash")


def _tools(_notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.commands.lab.tools import run

    return run(words, surface, "%lab tools")


def _doctor(_notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    _expect(words, 0, "doctor")
    from labkit.base.paths import LabPaths
    from labkit.commands.lab.doctor import diagnose

    findings = diagnose(LabPaths.from_environment())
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


def _up(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    _expect(words, 0, "up")
    from labkit.base.paths import LabPaths
    from labkit.commands.lab.restart import stop_if_outdated

    if notice := stop_if_outdated(LabPaths.from_environment()):
        surface.out(f"labkit: {notice}\n")
    status = notebook.session.lab().json("GET", "/v1/status")
    surface.out(f"labkit is up ({status['mode']}, pid {status['pid']}).\n")
    return 0


def _down(_notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    _expect(words, 0, "down")
    from labkit.base.paths import LabPaths
    from labkit.commands.lab.reset import stop_labs

    surface.out(stop_labs(LabPaths.from_environment()))
    return 0


def _reset(_notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.base.paths import LabPaths
    from labkit.commands.lab.reset import describe_reset, reset_labs

    paths = LabPaths.from_environment()
    if words not in ([], ["-f"], ["--force"]):
        raise InvalidParameter(
            f"%lab reset: cannot read '{' '.join(words)}'", hint="%lab reset --help"
        )
    if not words:
        question = f"{describe_reset(paths)}\nAre you sure you want to continue? [y/N] "
        if surface.ask(question, flag="%lab reset --force").strip().lower() not in ("y", "yes"):
            surface.out("Nothing was removed.\n")
            return 1
    surface.out(reset_labs(paths))
    return 0


def _as_in_terminal(name: str) -> _Run:
    def run(_notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
        from labkit.commands.lab.daemon import main

        return main([name, *words], surface)

    return run


def _kube(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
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
    surface.out(output.stdout)
    return code


# A page in a frame cannot see the notebook's theme.
_DARKENED = (
    ':is([data-jp-theme-light="false"],.vscode-dark) iframe[title=dashboard]'
    "{filter:invert(.9) hue-rotate(180deg)}"
)


def _frame(url: str) -> None:
    """Show a local page in an iframe, if there is a browser front end."""
    from labkit.views.common.display import has_frontend

    if has_frontend():
        frame = f"<iframe src='{escape(url)}' width='100%' height='560' title='dashboard'></iframe>"
        show(url, f"<style>{_DARKENED}</style>{frame}")


def _judge(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    judge(notebook, words, surface)
    return 0


def _begin_chapter(notebook: Notebook, words: list[str], surface: NotebookSurface) -> int:
    from labkit.tutor.guide import track_progress

    code = chapter.enter(notebook, words, surface)
    track_progress(notebook.shell, words[0].zfill(2))
    return code


SUBCOMMANDS: dict[str, Subcommand] = {
    "status": Subcommand("status", "Show the mode, limits, images, sockets and warnings", _status),
    "nodes": Subcommand(
        "nodes [COMMAND]", "Manage simulated nodes: add, rm, stop, …", _cluster("nodes")
    ),
    "chaos": Subcommand("chaos [ACTION]", "Break the cluster on purpose", _cluster("chaos")),
    "raft": Subcommand("raft", "Show the Raft state of each swarm manager", _cluster("raft")),
    "clock": Subcommand(
        "clock [docker|fast]", "Use Docker's swarm timings or faster ones", _cluster("clock")
    ),
    "kube": Subcommand(
        "kube COMMAND", "Kubernetes: start, stop, status, ip, load, dashboard, delete", _kube
    ),
    "judge": Subcommand(
        "judge FUNCTION [--hasty]", "Test a controller against crashes and stale reads", _judge
    ),
    "control": Subcommand(
        "control [FUNCTION|stop]", "Run a controller of this notebook on the cluster", control
    ),
    "view": Subcommand(
        "view NAME [WORDS] [--still] [--dock]",
        "Draw live state: namespaces, lifecycle, events…",
        _view,
    ),
    "capture": Subcommand(
        "capture WHOSE [FILTER]", "Capture packets of a container, a network or the host", _capture
    ),
    "load": Subcommand(
        "load SERVICE [-- COMMAND]", "Send requests to a service, and count those that fail", _load
    ),
    "measure": Subcommand(
        "measure CONTAINER", "Sample a container's CPU and memory use over time", _measure
    ),
    "elections": Subcommand(
        "elections [TIMEOUT_MS…]",
        "Time the leader elections of a simulated Raft cluster",
        _elections,
    ),
    "until": Subcommand(
        "until PATTERN -- COMMAND",
        "Rerun a command until a line matches (--count N, --timeout S)",
        lambda notebook, _words, surface: run_until(notebook, "", surface),
    ),
    "verdict": Subcommand(
        "verdict CONTAINER CALL [ARG…]",
        "Show how a container's seccomp filter treats a syscall",
        _verdict,
    ),
    "project": Subcommand(
        "project COMMAND", "Check the milestones of your own application", _practice("project.cli")
    ),
    "drill": Subcommand(
        "drill [TOPIC|COMMAND]",
        "Repair a broken application, given the symptom",
        _practice("drills.cli"),
    ),
    "review": Subcommand(
        "review [CHOICE]", "Repeat what you got wrong", _practice("drills.review")
    ),
    "exam": Subcommand("exam COMMAND", "Take a timed practice exam", _practice("drills.exam")),
    "jobs": Subcommand("jobs [stop NUMBER|all]", "List or stop background commands", _jobs),
    "chapter": Subcommand(
        "chapter NN", "Start a chapter and record what it creates", _begin_chapter
    ),
    "leave": Subcommand(
        "leave [[exercise] NN]",
        "Remove what a chapter or an exercise's setup created",
        chapter.leave,
    ),
    "route": Subcommand("route NAME", "Choose your route through the course", _route),
    "trash": Subcommand(
        "trash [ACTION [ID]]", "List, restore or empty what the course moved aside", _trash
    ),
    "separate": Subcommand(
        "separate [off]", "Use a second lab in this notebook, beside your own", chapter.separate
    ),
    "open": Subcommand(
        "open [NAME[:PORT]]",
        "Open a port of a container, service/NAME or localhost, or show terminal commands",
        _open,
    ),
    "logs": Subcommand("logs [LINES]", "Show the end of the daemon's log", _logs),
    "doctor": Subcommand("doctor", "Check this machine's features and suggest fixes", _doctor),
    "tools": Subcommand(
        "tools [install [NAME]]", "Install Helm, kubectl and the upstream control plane", _tools
    ),
    "up": Subcommand("up", "Start the daemon (it also starts automatically)", _up),
    "down": Subcommand("down", "Stop every container and the daemon", _down),
    "repair": Subcommand(
        "repair [--force]", "Repair damaged records and images", _as_in_terminal("repair")
    ),
    "report": Subcommand(
        "report [-o FILE]", "Write a report to send for help", _as_in_terminal("report")
    ),
    "reset": Subcommand("reset [--force]", "Remove everything that the lab has created", _reset),
}
