"""The table of `labkit X` and `%lab X`, which their help, completion and reference pages read.

Imports dominate start-up time, and `labkit docker ps` should cost little more than starting Python.
Each handler is therefore named by a string, `module:function [FIRST_ARG]`, and imported only when
it runs. A handler of `labkit` gets the arguments and a `selection`.
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module


class CommandEntry:
    """One command. It is a plain class, because a dataclass would slow every start.

    `terminal` is its handler in `labkit`, and `magic` the one in `labkit.jupyter.magics`. Where a
    handler is missing, `instead` is what to type there. `operands` follow the name in the help of
    `%lab`; "COMMAND" means that it has commands of its own, each with its help.
    """

    def __init__(
        self,
        summary: str,
        *,
        terminal: str = "",
        magic: str = "",
        operands: str = "",
        instead: str = "",
    ) -> None:
        self.summary = summary
        self.terminal = terminal
        self.magic = magic
        self.operands = operands
        self.instead = instead


GROUPS = {
    "Learn": {
        "lab": CommandEntry(
            "Open JupyterLab on the course", terminal="jupyter.lab_and_view_commands:lab"
        ),
        "handin": CommandEntry(
            "Pack an exercise into one file, and show its mark",
            terminal="grading.handin.hand_in:main",
            instead="%handin",
        ),
        "again": CommandEntry(
            "Start this part, exercise or drill again",
            magic="exercise:run_again",
            operands="[--up-to CELL]",
        ),
        "route": CommandEntry(
            "Choose your route through the course",
            magic="lab:run_route",
            operands="NAME",
            instead="labkit course route",
        ),
        "drill": CommandEntry(
            "Repair a broken application, given the symptom",
            terminal="practice.drills.cli:run_in_terminal",
            magic="kernel_lab:run_practice drill",
            operands="[TOPIC|COMMAND]",
        ),
        "review": CommandEntry(
            "Repeat what you got wrong",
            terminal="practice.drills.review:run_in_terminal",
            magic="lab:run_practice drills.review",
            operands="[CHOICE]",
        ),
        "exam": CommandEntry(
            "Take a timed exam, or write a supervised one",
            terminal="practice.exam.cli:run_in_terminal",
            magic="kernel_lab:run_practice exam",
            operands="COMMAND",
        ),
        "project": CommandEntry(
            "Check the milestones of your own application",
            terminal="practice.project.cli:run_in_terminal",
            magic="lab:run_practice project.cli",
            operands="COMMAND",
        ),
        "leave": CommandEntry(
            "Remove what a chapter or an exercise's setup created",
            magic="chapter:leave",
            operands="[[exercise] NN]",
        ),
        "trash": CommandEntry(
            "List, restore or empty what the course moved aside",
            terminal="commands.lab.trash:main",
            magic="lab:run_trash",
            operands="[ACTION [ID]]",
        ),
    },
    "Teach": {
        "course": CommandEntry(
            "Write, check and publish a course, or list its chapters",
            terminal="instructor.authoring.course.cli:main",
            operands="COMMAND",
        ),
        "exercise": CommandEntry(
            "Write, validate and release an exercise without a course",
            terminal="instructor.authoring.exercise.cli:main",
            operands="COMMAND",
        ),
        "grade": CommandEntry(
            "Grade a class of notebooks", terminal="instructor.gradebook.grade_cli:main"
        ),
        "gradebook": CommandEntry(
            "Review grades and return them",
            terminal="instructor.gradebook.cli:main",
            operands="COMMAND",
        ),
        "images": CommandEntry(
            "List the course's images, or bundle them for an offline class",
            terminal="commands.lab.images:main",
            operands="COMMAND",
        ),
    },
    "Run": {
        "docker": CommandEntry(
            "Run a docker command in the lab",
            terminal="cli.terminal.entry_points:docker",
            operands="COMMAND",
            instead="%docker",
        ),
        "compose": CommandEntry(
            "Run a Docker Compose command in the lab",
            terminal="cli.terminal.entry_points:docker compose",
            operands="COMMAND",
            instead="%compose",
        ),
        "kubectl": CommandEntry(
            "Run a kubectl command on the lab's cluster",
            terminal="cli.terminal.entry_points:kubectl",
            operands="COMMAND",
            instead="%kubectl",
        ),
        "swarm": CommandEntry(
            "Start or stop the lab's swarm, or run a docker command on it",
            terminal="cli.terminal.entry_points:swarm",
            operands="COMMAND",
            instead="%swarm",
        ),
        "kube": CommandEntry(
            "Start, stop or inspect the lab's Kubernetes cluster",
            terminal="commands.lab.kube:run_in_terminal",
            magic="lab:run_kube",
            operands="COMMAND",
        ),
        "host": CommandEntry(
            "Run a command on the lab host", terminal="commands.lab.host:main", instead="%host"
        ),
        "env": CommandEntry(
            "Point docker and kubectl at your lab, or at a lesson's",
            terminal="commands.lab.daemon:main env",
            magic="kernel_lab:run_env",
            operands="[LAB]",
        ),
        "open": CommandEntry(
            "Open a port of a container, service/NAME or localhost, or show terminal commands",
            magic="lab:run_open",
            operands="[NAME[:PORT]]",
        ),
        "jobs": CommandEntry(
            "List or stop background commands", magic="lab:run_jobs", operands="[stop NUMBER|all]"
        ),
        "until": CommandEntry(
            "Rerun a command until a line matches (--count N, --timeout S)",
            magic="lab:explain_until",
            operands="PATTERN -- COMMAND",
        ),
    },
    "Observe and experiment": {
        "view": CommandEntry(
            "Draw the lab's state, such as its namespaces or layers",
            terminal="jupyter.lab_and_view_commands:main view",
            magic="view:run_view",
            operands="NAME [WORDS] [--still] [--dock]",
        ),
        "explain": CommandEntry(
            "Find out what is wrong with a name, a URL or the whole lab",
            terminal="jupyter.explain_command:run_in_terminal",
            instead="%explain",
        ),
        "source": CommandEntry(
            "Show the engine's code for a step, or list the steps",
            terminal="views.source.command:main",
            magic="lab:run_source",
            operands="[STEP|TOPIC]",
        ),
        "capture": CommandEntry(
            "Capture packets of a container, a network or the host",
            terminal="commands.lab.capture:run_in_terminal",
            magic="lab:run_capture",
            operands="WHOSE [FILTER]",
        ),
        "measure": CommandEntry(
            "Sample a container's CPU and memory use over time",
            magic="lab:run_measure",
            operands="CONTAINER",
        ),
        "load": CommandEntry(
            "Send requests to a service, and count those that fail",
            terminal="commands.lab.load:run_in_terminal",
            magic="lab:run_load",
            operands="SERVICE [-- COMMAND]",
        ),
        "chaos": CommandEntry(
            "Inject faults into the cluster",
            terminal="commands.swarm:main chaos",
            magic="lab:run_cluster_command chaos",
            operands="[ACTION]",
        ),
    },
    "Your lab": {
        "status": CommandEntry(
            "Show what runs and where, and any warnings",
            terminal="commands.lab.daemon:main status",
            magic="lab:run_status",
        ),
        "doctor": CommandEntry(
            "Check this machine; in a terminal, --course also runs lessons",
            terminal="cli.doctor:main doctor",
            magic="lab:run_doctor",
        ),
        "setup": CommandEntry(
            "Prepare this machine for a lab without root", terminal="setup.cli:main"
        ),
        "up": CommandEntry(
            "Start the daemon (it also starts automatically)",
            terminal="commands.lab.daemon:main up",
            magic="lab:run_up",
        ),
        "down": CommandEntry(
            "Stop every container and the daemon",
            terminal="commands.lab.daemon:main down",
            magic="lab:run_down",
        ),
        "repair": CommandEntry(
            "Repair damaged records and images",
            terminal="commands.lab.daemon:main repair",
            magic="lab:run_as_in_terminal repair",
            operands="[--force]",
        ),
        "reset": CommandEntry(
            "Delete everything the lab has created",
            terminal="commands.lab.daemon:main reset",
            magic="lab:run_reset",
            operands="[--force] [NAME...]",
        ),
        "report": CommandEntry(
            "Write a report to send for help",
            terminal="commands.lab.daemon:main report",
            magic="lab:run_as_in_terminal report",
            operands="[-o FILE]",
        ),
    },
}
"""The commands that the help describes, by who needs them."""

MORE = {
    "chapter": CommandEntry(
        "Start a chapter and record what it creates", magic="lab:begin_chapter", operands="NN"
    ),
    "clock": CommandEntry(
        "Switch between Docker's timeouts and faster ones",
        terminal="commands.swarm:main clock",
        magic="lab:run_cluster_command clock",
        operands="[docker|fast]",
    ),
    "begin": CommandEntry(
        "Name the exercise that this notebook belongs to",
        magic="exercise:run_begin",
        operands="EXERCISE",
    ),
    "completion": CommandEntry(
        "Set up Tab completion in bash, zsh or fish", terminal="cli.completion:main"
    ),
    "control": CommandEntry(
        "Be the cluster's controller and scheduler, by hand or with your code",
        terminal="practice.manual_control:run_in_terminal",
        magic="controller:control",
        operands="[COMMAND|FUNCTION|FILE|stop]",
    ),
    "elections": CommandEntry(
        "Time the leader elections of a simulated Raft cluster",
        magic="lab:run_elections",
        operands="[TIMEOUT_MS…]",
    ),
    "judge": CommandEntry(
        "Test a controller against crashes and stale reads",
        magic="lab:run_judge",
        operands="FUNCTION|FILE [--hasty|--stage N]",
    ),
    "logs": CommandEntry(
        "Show the daemon's log",
        terminal="commands.lab.logs:main",
        magic="lab:run_logs",
        operands="[LINES]",
    ),
    "move": CommandEntry(
        "Move the lab's data to its other kernel", terminal="commands.lab.daemon:main move"
    ),
    "nodes": CommandEntry(
        "Manage simulated nodes: add, rm, stop, …",
        terminal="commands.swarm:main nodes",
        magic="lab:run_cluster_command nodes",
        operands="[COMMAND]",
    ),
    "raft": CommandEntry(
        "Show each manager's Raft state",
        terminal="commands.swarm:main raft",
        magic="lab:run_cluster_command raft",
        operands="[--short]",
    ),
    "separate": CommandEntry(
        "Use a second lab in this notebook, beside your own",
        magic="chapter:separate",
        operands="[off]",
    ),
    "tools": CommandEntry(
        "Install Helm, kubectl and the upstream control plane",
        terminal="commands.lab.tools:main",
        magic="lab:run_tools",
        operands="[install [NAME]]",
    ),
    "verdict": CommandEntry(
        "Show how a container's seccomp filter treats a syscall",
        magic="lab:run_verdict",
        operands="CONTAINER CALL [ARG…]",
    ),
}
"""The commands that the help only names."""

HIDDEN = {
    "rehearse": CommandEntry(
        "Grade your notebook as the instructor will",
        terminal="grading.handin.rehearsal:main",
        instead="%rehearse",
    ),
    "check": CommandEntry("Check an exercise", instead="%check"),
    "hint": CommandEntry("Show a hint for an exercise", instead="%hint"),
}
"""What the help omits: superseded commands, and magics that are easily taken for commands."""

MACHINE_TEST = "instructor.authoring.course.machine_test:run"
"""The handler of `labkit doctor --course`, which needs the teaching packages."""

ENTRIES = {
    name: entry for group in (*GROUPS.values(), MORE, HIDDEN) for name, entry in group.items()
}


def load_handler(package: str, handler: str) -> tuple[Callable[..., int], list[str]]:
    """Import a handler. Return its function, and the arguments that precede the typed ones."""
    target, *first_args = handler.split()
    module, _, function = target.partition(":")
    return getattr(import_module(f"{package}.{module}"), function), first_args
