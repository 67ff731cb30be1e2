"""The `project` command, for terminal and notebook."""

from __future__ import annotations

import shutil
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from shlex import quote
from textwrap import TextWrapper
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound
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
from labkit.lessons.progress import projects
from labkit.lessons.progress.store import chosen_route
from labkit.load.application import FILE, read_application
from labkit.practice.drills.session import chapter_title, program, say
from labkit.practice.project import check_command, files, folder
from labkit.practice.project.assignment import write_exercise
from labkit.practice.project.borrowed import borrowed
from labkit.practice.project.check import check_project
from labkit.practice.project.findings import Findings
from labkit.practice.project.milestones import MILESTONES, Milestone
from labkit.practice.project.release import SCRIPT
from labkit.practice.project.results import store_result
from labkit.practice.project.upgrade import upgrade_poll
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


_NOT_JUDGED = 3
_DIRECTORY = "--dir string | The project's folder"
_SHELL = '--shell string | Shell syntax to print: sh or fish (default "sh")'
TABLE = Tree(
    program="project",
    description="Carry an application of your own through the course\n\n"
    "A project is a folder. A command works on the one that you are in, or else on the one that\n"
    "you last started.",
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
            "Make the repository that you are in your project, or else the course's poll\n\n"
            f"In your own repository, it runs the application, and only writes {FILE}.",
            "cli:start",
            (0, 0),
            flags=f"{_DIRECTORY}\n--poll | Create the course's poll, or return to it",
        ),
        Command(
            "list",
            "[OPTIONS]",
            "List the milestones, and mark those that you passed",
            "cli:list_milestones",
            (0, 0),
            flags=_DIRECTORY,
        ),
        Command(
            "show",
            "[OPTIONS] MILESTONE",
            "Print a milestone's page, in the project's names",
            "cli:show",
            (1, 1),
            flags=_DIRECTORY,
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


def _given_directory(call: Call) -> Path | None:
    return (
        (call.cwd / Path(call.flags["dir"]).expanduser()).resolve() if call.flags["dir"] else None
    )


def _directory(call: Call) -> Path:
    """Return the folder of the project that a command is for. Raises NotFound if it is gone."""
    directory = _given_directory(call) or folder.project_for(call.cwd.resolve())
    upgrade_poll(directory)
    return directory


def _begun_directory(call: Call) -> Path:
    """Like `_directory`, and create the poll for a learner who has no project yet."""
    directory = _directory(call)
    if directory == projects.current_project():
        files.begin_poll()
    return directory


def start(call: Call) -> None:
    """Run `project start`."""
    from labkit.practice.project.start.command import describe  # it loads aiohttp

    cwd, wants_poll = call.cwd.resolve(), call.flags["poll"]
    directory = _given_directory(call) or (
        projects.poll_directory() if wants_poll else folder.project_to_start(cwd)
    )
    upgrade_poll(directory)
    is_poll = folder.is_for_poll(directory, is_requested=wants_poll)
    say(call, f"Your project is in {directory}")
    if previous := folder.follow_move(directory):
        say(call, f"It was in {previous} before, and keeps its milestones.")
    try:
        if is_poll:
            written, _ = files.catch_up(directory, 0)
            say(call, f"Added {', '.join(written) or 'nothing'}.")
        else:
            describe(call, directory)
    finally:
        if (directory / FILE).is_file():  # also an unfinished one, which the editor can then open
            projects.choose_project(directory)
            _note_progress(directory)


def _note_progress(directory: Path) -> None:
    folder.remember(directory)
    if copy := projects.course_folder():
        refresh_start_page(copy)


def add_workflow(call: Call) -> None:
    """Run `project workflow`."""
    directory = _directory(call)
    if not (directory / SCRIPT).is_file():
        raise NotFound(
            f"cannot add a workflow: {directory} has no {SCRIPT} for it to run",
            hint=f"milestone 13 writes it: {program(call)} project show 13",
        )
    files.add_file(directory, files.WORKFLOW, files.workflow())
    say(call, f"Wrote {files.WORKFLOW}. Its first lines list the settings that it needs.")


def shell(call: Call) -> None:
    """Run `project shell`. It creates the poll if there is no project yet."""
    directory, is_fish = _begun_directory(call), call.flags["shell"] == "fish"
    folder.require_folder(directory)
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
    directory = _directory(call)
    done, exempt = projects.milestones_done(directory), projects.milestones_exempt(directory)
    if directory.is_dir():
        say(call, f"Your project is in {directory}")
    for milestone in MILESTONES:
        mark = "✓" if milestone.number in done else "-" if milestone.number in exempt else "○"
        remark = "does not apply" if milestone.number in exempt else f"chapter {milestone.chapter}"
        say(call, f" {mark} {milestone.number:2}  {milestone.title} ({remark})")


def show(call: Call) -> None:
    """Run `project show`."""
    from labkit.practice.project.pages import milestone_page  # it loads Jinja

    call.surface.out(milestone_page(milestone_of(call).number, _begun_directory(call)))


def check(call: Call) -> int:
    """Run `project check`."""
    if not call.args:
        return check_command.run(call, _directory(call))
    check_command.refuse_flags(call)
    milestone, directory = milestone_of(call), _directory(call)
    say(call, f"Checking milestone {milestone.number}, {milestone.title}, in {directory}")

    def show_progress(entry: str) -> None:
        for line in entry.splitlines():
            if line.strip() and not line.startswith(EVIDENCE_INDENT):  # the card has the evidence
                say(call, _wrapped(line))

    findings = check_project(call.client.selection, milestone, directory, show_progress)
    card = _card(call, milestone, findings)
    if milestone is MILESTONES[-1]:
        card = replace(card, remarks=[*_borrowings(directory), *card.remarks])
    store_result(directory, milestone.number, card.html)
    if card.outcome == "met" and not findings.exemption:
        projects.record_milestone(milestone.number, directory)
    projects.record_exemption(milestone.number, directory, is_exempt=bool(findings.exemption))
    if card.outcome == "met":
        _note_progress(directory)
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
        outlook = f"Next is milestone {following.number}, after chapter {following.chapter}."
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
    milestone, directory = milestone_of(call), _begun_directory(call)
    if (directory / FILE).exists():
        read_application(directory)  # a poll with a mistake there is not another application
    if not folder.is_for_poll(directory):
        raise Conflict(
            f"cannot catch up: the solutions are the poll's, and {directory} is not",
            hint=f"read them with: {program(call)} project solution {max(milestone.number - 1, 1)}",
        )
    written, kept = files.catch_up(
        directory, milestone.number - 1, projects.milestones_done(directory)
    )
    say(call, f"Your project is in {directory}", f"Wrote {', '.join(written) or 'nothing'}.")
    for name in kept:
        say(call, f"Kept your version of {name}. Compare it with {name}.reference.")
    say(call, f"Continue with milestone {milestone.number}, {milestone.title}.")


def hint(call: Call) -> None:
    """Run `project hint`."""
    milestone = milestone_of(call)
    chapter = chapter_title(milestone.chapter) or milestone.chapter
    application = read_application(_begun_directory(call))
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
    solution_files = files.files_of(milestone_of(call).number)
    call.surface.out("# This is the solution for the course's poll.\n")
    for name, data in solution_files.items():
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
