"""The `project` command, for terminal and notebook."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from shlex import quote
from textwrap import TextWrapper
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, Conflict, InvalidParameter, LabkitError, NotFound
from labkit.base.kubeapi.programs import tools_directory
from labkit.client import LabClient, ensure_daemon, inherited
from labkit.client.lab_selection import OWN, current_name
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import dispatch, one_of
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.lab.shell import wrappers_without
from labkit.commands.lab.shell_lab import entering_lines
from labkit.commands.terminal import run_for_lab
from labkit.lessons.checks.card import EVIDENCE_INDENT, Card, Remark, RequirementRow
from labkit.lessons.copy.learner_copy import refresh_start_page
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.progress.store import (
    chosen_route,
    milestones_done,
    record_milestone,
    record_project,
)
from labkit.load.application import FILE, described_directory, read_application
from labkit.practice.drills.session import chapter_title, program, say
from labkit.practice.project import check_command, draft, files
from labkit.practice.project.assignment import write_exercise
from labkit.practice.project.borrowed import borrowed
from labkit.practice.project.check import check_project
from labkit.practice.project.findings import Findings
from labkit.practice.project.milestones import MILESTONES, Milestone
from labkit.practice.project.release import SCRIPT
from labkit.practice.project.upgrade import describe_poll
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


_NOT_JUDGED = 3
_DIRECTORY = "--dir string | The project's directory; by default the one that you last started"
_SHELL = '--shell string | Shell syntax to print: sh or fish (default "sh")'
TABLE = Tree(
    program="project",
    description="Carry an application of your own through the course\n\n"
    "notebooks/project.md in your copy of the course describes the milestones.",
    commands=(
        Command(
            "shell",
            "[OPTIONS]",
            "Print shell lines that enter the project and select the lab\n\n"
            'Use them with: eval "$(labkit project shell)"',
            "cli:shell",
            (0, 0),
            flags=f"{_DIRECTORY}\n{_SHELL}",
        ),
        Command(
            "start",
            "[OPTIONS]",
            "Create the poll's directory, or describe the repository that you are in\n\n"
            f"In a directory with a Dockerfile or a Compose file, it only writes {FILE}.",
            "cli:start",
            (0, 0),
            flags=_DIRECTORY,
        ),
        Command(
            "list",
            "",
            "List the milestones, and mark those that you passed",
            "cli:list_milestones",
            (0, 0),
        ),
        Command(
            "check",
            "[OPTIONS] [MILESTONE]",
            "Run a temporary instance of the project, and judge it\n\n"
            "Without a milestone, it judges everything that applies, and writes a report.",
            "cli:check",
            (0, 1),
            flags=f"{_DIRECTORY}\n{check_command.FLAGS}",
        ),
        Command(
            "catch-up",
            "[OPTIONS] MILESTONE",
            "Add the solutions of the milestones before this one, and keep your files",
            "cli:catch_up",
            (1, 1),
            flags=_DIRECTORY,
        ),
        Command(
            "hint",
            "[OPTIONS] MILESTONE",
            "Show the requirements, and where they are taught",
            "cli:hint",
            (1, 1),
            flags=_DIRECTORY,
        ),
        Command("solution", "MILESTONE", "Show the poll's solution", "cli:solution", (1, 1)),
        Command(
            "workflow",
            "[OPTIONS]",
            "Add a GitHub Actions workflow that runs the project's release.sh",
            "cli:add_workflow",
            (0, 0),
            flags=_DIRECTORY,
        ),
        Command(
            "assign",
            "MILESTONE DIRECTORY",
            "Write an exercise that grades a milestone",
            "cli:assign",
            (2, 2),
        ),
    ),
    groups=(),
)


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str = "labkit") -> int:
    """Run `project …`."""
    tree = replace(TABLE, program=f"{prog} project")
    paths = lab.selection.paths
    if (name := current_name(paths)) != OWN:
        surface.hint(f"The project uses your own lab, not {name}. See: {prog} env own")
        with closing(LabClient(lab.selection.in_lab(paths.own), timeout_s=None)) as own:
            own.wake = partial(ensure_daemon, paths.own)
            return run(words, own, surface, prog)
    choices = {"shell": one_of("sh", "fish")}
    return dispatch(tree, words or ["list"], lab, surface, choices, package=__package__, misuse=2)


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit project …`."""
    return run_for_lab("project", lambda lab, surface: run(argv, lab, surface), selection)


def milestone_of(call: Call) -> Milestone:
    """Return the milestone that the first operand names. Raises InvalidParameter."""
    for milestone in MILESTONES:
        if call.args[0] == str(milestone.number):
            return milestone
    raise InvalidParameter(
        f"there is no milestone {call.args[0]!r}: give a number from 1 to {len(MILESTONES)}",
        hint=f"{program(call)} project list",
    )


def _directory(call: Call) -> Path:
    given, cwd = call.flags["dir"], call.cwd.absolute()
    directory = (
        (cwd / Path(given).expanduser()).resolve() if given else files.default_directory(cwd)
    )
    if files.is_poll(directory):
        describe_poll(directory)
    return directory


def start(call: Call) -> None:
    """Run `project start`."""
    directory, cwd = _directory(call), call.cwd.resolve()
    if not call.flags["dir"] and draft.is_repository(cwd) and not files.is_in_course(cwd):
        directory = described_directory(cwd) or cwd
    if (directory / FILE).exists() and not read_application(directory).requirements:
        say(call, f"Your project is in {directory}", f"{FILE} describes it.")
    elif draft.is_repository(directory) and not (directory / FILE).exists():
        _describe(call, directory)
    else:
        written, _ = files.catch_up(directory, 0)
        say(call, f"Your project is in {directory}", f"Added {', '.join(written) or 'nothing'}.")
    record_project(directory)


def _describe(call: Call, directory: Path) -> None:
    fields = draft.observe(directory, partial(say, call))
    say(call, "Found in your files:", *(f"  {key}: {value}" for key, value in fields.items()))
    if call.surface.interactive:
        with suppress(CommandError):  # the input has ended
            draft.complete(fields, partial(call.surface.ask, flag=FILE), partial(say, call))
    files.add_file(directory, FILE, draft.text_of(fields).encode())
    missing = ", ".join(f"`{key}`" for key in draft.missing(fields))
    task = f"Fill in {missing} there" if missing else "Correct whatever is wrong there"
    say(
        call,
        f"Wrote {directory / FILE}, and changed nothing else.",
        f"{task}, and then run: {program(call)} project check 1",
    )


def add_workflow(call: Call) -> None:
    """Run `project workflow`."""
    directory = _directory(call)
    if not (directory / SCRIPT).is_file():
        raise NotFound(
            f"cannot add a workflow: {directory} has no {SCRIPT} for it to run",
            hint="milestone 13 in notebooks/project.md writes it",
        )
    files.add_file(directory, files.WORKFLOW, files.workflow())
    say(call, f"Wrote {files.WORKFLOW}. Its first lines list the settings that it needs.")


def shell(call: Call) -> None:
    """Run `project shell`. It creates the project if there is none."""
    directory, is_fish = _directory(call), call.flags["shell"] == "fish"
    if not directory.exists():
        files.catch_up(directory, 0)
    selection, settings = inherited.for_lesson(call.client.selection, needs_lab=True)
    if settings:
        call.surface.hint(inherited.notice(settings))
    wrappers = wrappers_without((), selection.paths)
    lines = [
        # As in every lesson's shell, a drill or an exam then moves to the practice lab.
        *entering_lines(selection.without(["DOCKER_HOST"]), is_fish=is_fish),
        f'export PATH={quote(str(wrappers))}:"$PATH":{quote(str(tools_directory()))}',
        f"cd {quote(str(directory))} && echo {quote(f'Your project is in {directory}')}",
        '# To apply these lines: eval "$(labkit project shell)"',
    ]
    call.surface.out("".join(f"{line}\n" for line in lines))


def list_milestones(call: Call) -> None:
    """Run `project list`."""
    done = milestones_done()
    for milestone in MILESTONES:
        mark = "✓" if milestone.number in done else "○"
        say(call, f" {mark} {milestone.number:2}  {milestone.title} (chapter {milestone.chapter})")


def check(call: Call) -> int:
    """Run `project check`."""
    if not call.args:
        return check_command.run(call, _directory(call))
    check_command.refuse_flags(call)
    milestone, directory = milestone_of(call), _directory(call)
    say(call, f"Checking milestone {milestone.number}, {milestone.title}.")

    def show_progress(entry: str) -> None:
        for line in entry.splitlines():
            if line.strip() and not line.startswith(EVIDENCE_INDENT):  # the card has the evidence
                say(call, _wrapped(line))

    findings = check_project(call.client.selection, milestone, directory, show_progress)
    card = _card(call, milestone, findings)
    if milestone is MILESTONES[-1]:
        card = replace(card, remarks=[*_borrowings(directory), *card.remarks])
    if card.outcome == "met":
        record_milestone(milestone.number)
        refresh_start_page(directory.parent)
    call.surface.rich(f"\n{_wrapped(card.text)}\n", card.html)
    return {"met": 0, "unmet": 1}.get(card.outcome, _NOT_JUDGED)


def _card(call: Call, milestone: Milestone, findings: Findings) -> Card:
    """Return the verdict. The requirements that are met were listed as the check went."""
    rows = [RequirementRow(**fields) for fields in findings.rows if fields["outcome"] != "met"]
    if findings.unmet:
        return Card("unmet", "Not yet. Change your files, save them, and check again.", rows)
    if findings.undecided:
        return Card("not judged", f"Could not judge: {findings.undecided}")
    if milestone is MILESTONES[-1]:
        outlook = (
            "That was the last one. notebooks/leaving-the-lab.md takes your project to real Docker "
            f"and Kubernetes. `{program(call)} kube delete` removes your cluster here."
        )
    else:
        steps = Navigation(load_course(course_files()), chosen_route()).milestones
        later = [step for step in steps if step.number > milestone.number]
        following = later[0] if later else MILESTONES[milestone.number]
        outlook = f"Next, after chapter {following.chapter}: {following.number}, {following.title}."
    result = f"does not apply: {findings.exemption}" if findings.exemption else "is done"
    return Card("met", f"Milestone {milestone.number} {result}.", rows, remarks=[Remark(outlook)])


def _borrowings(directory: Path) -> list[Remark]:
    try:
        lines = [f"- {sentence}" for sentence in borrowed(directory)]
    except LabkitError:  # the card shows why the files cannot be read
        return []
    heading = "still borrows from the lab:" if lines else "borrows nothing from the lab."
    return list(map(Remark, [f"Your project {heading}", *lines]))


def _wrapped(text: str) -> str:
    """Return indented lines wrapped to the terminal, which may be a narrow pane."""
    width = shutil.get_terminal_size((100, 24)).columns - 1
    lines = text.split("\n")
    wrapper = TextWrapper(width, subsequent_indent=" " * 6, break_on_hyphens=False)
    return "\n".join(map(wrapper.fill, lines))


def catch_up(call: Call) -> None:
    """Run `project catch-up`."""
    milestone, directory = milestone_of(call), _directory(call)
    if (directory / FILE).exists() and not read_application(directory).requirements:
        raise Conflict(
            f"cannot catch up: the solutions are the poll's, and {directory} is not",
            hint=f"read them with: {program(call)} project solution {max(milestone.number - 1, 1)}",
        )
    written, kept = files.catch_up(directory, milestone.number - 1, milestones_done())
    say(call, f"Your project is in {directory}", f"Wrote {', '.join(written) or 'nothing'}.")
    for name in kept:
        say(call, f"Kept your version of {name}. Compare it with {name}.reference.")
    say(call, f"Continue with milestone {milestone.number}, {milestone.title}.")


def hint(call: Call) -> None:
    """Run `project hint`."""
    milestone = milestone_of(call)
    chapter = chapter_title(milestone.chapter) or milestone.chapter
    application = read_application(_directory(call))
    names = ", ".join(f"`{name}`" for name in files.files_of(milestone.number))
    edits = f"One solution writes or changes only {names}. " if application.requirements else ""
    goals = milestone.goals_of(application)
    say(
        call,
        f"Milestone {milestone.number} applies chapter {chapter}.",
        f"{edits}The check looks for this:",
        *(f"- {goal.title_for(application)}" for goal in goals),
    )


def solution(call: Call) -> None:
    """Run `project solution`."""
    for name, data in files.files_of(milestone_of(call).number).items():
        call.surface.out(f"# ---- {name}\n{data.decode()}\n")


def assign(call: Call) -> None:
    """Run `project assign`."""
    name = quote(call.args[1])
    write_exercise(milestone_of(call), call.cwd / call.args[1])
    say(
        call,
        f"Wrote {name}. To hand it out, and to grade:",
        f"    labkit exercise release {name}",
        f"    labkit grade {name} --submissions handed-in --out grades",
    )
