"""The `%check`, `%hint`, `%handin` and `%rehearse` magics, `%lab begin` and `%lab again`."""

from __future__ import annotations

import json
import os
import re
import select
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from subprocess import PIPE
from typing import TYPE_CHECKING, Any, cast

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.output.sanitize import for_terminal
from labkit.base.polling import wait_until
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.flags import Flags
from labkit.commands.grammar.tree import Command
from labkit.commands.lab.exercise_tables import AGAIN, CHECK, HANDIN, HINT, REHEARSE, VALIDATORS
from labkit.grading.replay.progress import PREFIX
from labkit.jupyter.magics.exercise_setup import ExerciseSetup
from labkit.jupyter.magics.kernel_lab import KernelLab, run_practice
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.jupyter.server import SERVER_VARIABLE
from labkit.lessons.cells.pipeline import CellRun, request_part
from labkit.lessons.cells.unattended import is_unattended
from labkit.records.course.course_location import has_exercise
from labkit.records.course.course_panel import IN_SIGHT, PANEL_CELL
from labkit.records.course.editions import edition_folder
from labkit.records.course.notebook_file import parse_document
from labkit.records.grader_mode import is_nbgrader_running
from labkit.records.labs.labs import is_enabled, lab_at
from labkit.views.common.output import in_vs_code, show

if TYPE_CHECKING:
    from labkit.grading.reports.student_view import StudentView


_SAVE_TIMEOUT_S = 15.0


def run_check(notebook: NotebookKernel, text: str, *, keep: bool) -> Any:
    """Judge the named exercise, or else this notebook's drill, task or exercise."""
    if _names_nothing(notebook, text) and (work_on := _outside_exercise(notebook, "check")):
        return notebook.guard(work_on, keep=keep)
    reports: list[Any] = []

    def work(surface: NotebookSurface, flags: Flags, names: list[str]) -> int:
        from labkit.grading.handin import instant
        from labkit.grading.handin.last_check import remember_check

        stage = flags["stage"] if flags.given("stage") else None
        _start_lab_if_selected(notebook)
        exercise, failed_pulls = names[0] if names else None, []
        if not names and _setup(notebook).recorder is not None:
            _show_unapplied(notebook)
            exercise, failed_pulls = _own_exercise(notebook), _setup(notebook).missing_images
        report = instant.check(
            exercise,
            failed_pulls=failed_pulls,
            stage=stage,
            level=_level(notebook, flags, exercise),
            selection=notebook.selection,
        )
        remember_check(report, notebook.selection.paths)
        reports.append(_with_pasted_ids(notebook, report))
        if is_unattended(notebook.shell) and is_enabled() and not lab_at(notebook.selection.paths):
            surface.err("This lab may hold earlier work. For a mark: papermill --engine labkit\n")
        if flags["add"] and notebook.pipeline.mode != "grader":
            _add_typed_commands(notebook, surface)
        return 0

    _run(notebook, "%check", CHECK, text, work)
    if not reports and not notebook.exit_code:  # it has shown its help
        return None
    if is_nbgrader_running() and not keep:
        return _points(reports)
    if not reports and hasattr(notebook.shell, "kernel") and not notebook.can_ask():
        raise CommandError("%check could not run; for a mark, use papermill --engine labkit")
    result = _deliver(reports, keep=keep)
    if reports and not keep:
        _show_first_failure(reports[0])
    return result


def _names_nothing(notebook: NotebookKernel, text: str) -> bool:
    """Return whether a line is for whatever the kernel works on, which may be a drill or an exam.

    The course panel adds the level on screen without knowing that.
    """
    is_in_exam = notebook.pipeline.mode == "exam"
    is_visiting = notebook.pipeline.stage(KernelLab).is_visiting(notebook.selection.paths)
    if _is_button(notebook) and (is_in_exam or is_visiting):
        text = re.sub(r"--level \d+", "", text)
    return not text.strip()


def _is_button(notebook: NotebookKernel) -> bool:
    return IN_SIGHT in request_part(notebook.shell, "metadata")


def _level(notebook: NotebookKernel, flags: Flags, exercise: str | None) -> int | None:
    """Return the value of --level. Raises InvalidParameter."""
    from labkit.grading.handin import instant

    if not flags.given("level") or notebook.pipeline.mode == "grader":
        return None
    if flags.given("stage"):
        raise InvalidParameter("--level and --stage cannot be combined", hint="leave one out")
    levels = instant.levels_of(exercise)
    if flags["level"] in levels:
        return int(flags["level"])
    if _is_button(notebook):  # an author's heading may name a level that no check's title names
        return None
    hint = f"its levels: {', '.join(map(str, levels))}" if levels else "leave out --level"
    raise InvalidParameter(f"the exercise has no check for level {flags['level']}", hint=hint)


def _show_unapplied(notebook: NotebookKernel) -> None:
    from labkit.commands.unapplied.files import unapplied_in
    from labkit.lessons.tutor.feedback import unapplied_card

    if findings := unapplied_in(_setup(notebook).directory(), notebook.selection):
        card = unapplied_card(findings, "The checks below judge what runs, but ")
        show(card.text, card.html)


def _show_first_failure(report: Any) -> None:
    losses = [loss for result in report.leading for loss in result.losses]
    if losses and losses[0].show:
        losses[0].show()


def _run(
    notebook: NotebookKernel,
    program: str,
    table: Command,
    text: str,
    work: Callable[[NotebookSurface, Flags, list[str]], int],
) -> None:
    """Call `work` with a line's flags and operands, or show the help."""

    def run(surface: NotebookSurface) -> int:
        line = parse_command_line(program, table, notebook.parse(text).words, surface, VALIDATORS)
        return work(surface, *line) if line else 0

    notebook.guard(run, keep=False)


def _is_replayed(notebook: NotebookKernel) -> bool:
    return notebook.pipeline.mode == "grader" or is_nbgrader_running() or not notebook.can_ask()


def _outside_exercise(
    notebook: NotebookKernel, action: str
) -> Callable[[NotebookSurface], int] | None:
    """Return what `check`, `hint` or `again` does in a drill, an exam or a chapter."""
    if notebook.pipeline.mode == "grader":
        return None
    if notebook.pipeline.mode == "exam":
        return partial(_refuse_in_supervised_exam, action)
    from labkit.lessons.tutor.guide import guide_of

    visits, guide = notebook.pipeline.stage(KernelLab), guide_of(notebook.shell)
    if visits.is_visiting(notebook.selection.paths) or not (
        guide or notebook.pipeline.mode == "exercise" or _finds_exercise()
    ):
        from labkit.practice.drills.current import stored_lab

        paths, commands = notebook.selection.paths, (visits.activity, "drill", "exam")
        activity = next((command for command in commands if stored_lab(command, paths)), None)
        if activity == "exam":
            return _refuse_in_exam
        if activity:
            return partial(run_practice, notebook, ["drill", action])
    if guide is None:
        return None

    def work(_: NotebookSurface) -> int:
        if action == "check":
            guide.checker.check()
        elif action == "hint":
            guide.checker.show_hint()
        else:
            guide.start_again()
        return 0

    return work


def _finds_exercise() -> bool:
    """Return whether `%cd` or LABKIT_EXERCISE has selected an exercise."""
    from labkit.grading.exercise_lookup import find_exercise

    with suppress(InvalidParameter, OSError):
        return bool(find_exercise())
    return False


def _refuse_in_supervised_exam(action: str, _: NotebookSurface) -> int:
    raise InvalidParameter(
        f"`{action}` is not available during a supervised exam",
        hint="your work is recorded; %lab exam task NUMBER --again starts a task again",
    )


def _refuse_in_exam(_: NotebookSurface) -> int:
    raise InvalidParameter(
        "an exam gives no verdict, hint or second attempt before it ends",
        hint="%lab exam submit records your work; after `finish`, use %lab exam check NUMBER",
    )


def run_begin(notebook: NotebookKernel, words: list[str], _surface: NotebookSurface) -> int:
    """Run `%lab begin EXERCISE`."""
    if len(words) != 1:
        raise InvalidParameter("%lab begin needs an exercise's name", hint="%lab begin 07-volumes")
    if notebook.pipeline.mode != "exam":  # there, it is a task, which has its lab already
        _setup(notebook).begin(words[0], notebook.selection)
    return 0


def _start_again_up_to(notebook: NotebookKernel, cell_id: str) -> int:
    from labkit.lessons.tutor.guide import guide_of

    guide = guide_of(notebook.shell)
    if guide is None or not cell_id:
        raise InvalidParameter(
            "%lab again --up-to needs the ID of a cell, in a chapter that has begun",
            hint="copy the command from the card, or leave out --up-to",
        )
    guide.start_again(cell_id)
    return 0


def run_again(notebook: NotebookKernel, words: list[str], surface: NotebookSurface) -> int:
    """Run `%lab again`: start this notebook's drill, part or exercise again."""
    line = parse_command_line("%lab again", AGAIN, words, surface)
    if line is None:
        return 0
    if notebook.pipeline.mode == "grader" or is_unattended(notebook.shell):
        return 0  # a cell that was left in the notebook must not cost its marks
    if line[0].given("up-to"):
        return _start_again_up_to(notebook, line[0]["up-to"])
    if work := _outside_exercise(notebook, "again"):
        return work(surface)
    if _setup(notebook).recorder is None:
        raise InvalidParameter(
            "cannot start again: this notebook has no chapter, exercise or drill",
            hint="run it in a lesson; `labkit reset` empties all labs",
        )
    outcome = _setup(notebook).start_again()
    is_button = CellRun.of(notebook.shell).id == PANEL_CELL
    next_step = "Run the cells" if is_button else "Delete this cell, and run the others"
    surface.out(f"{outcome} {next_step} from the top.\n")
    return 0


def _setup(notebook: NotebookKernel) -> ExerciseSetup:
    return notebook.pipeline.stage(ExerciseSetup)


def _own_exercise(notebook: NotebookKernel) -> str | None:
    """Return the directory of this notebook's exercise, which `%cd` does not change."""
    from labkit.grading.exercise_lookup import find_exercise

    recorder = _setup(notebook).recorder
    if recorder is None:
        return None
    return str(recorder.edition(find_exercise(None, recorder.path.parent)))


def _with_pasted_ids(notebook: NotebookKernel, report: Any) -> Any:
    """Return a report with the pasted IDs, which the notebook then stores for the grader."""
    recorder = _setup(notebook).recorder
    if recorder is None or recorder.exercise != report.exercise or report.target:
        return report
    return replace(report, pasted=tuple(recorder.pasted_ids()))


def _add_typed_commands(notebook: NotebookKernel, surface: NotebookSurface) -> None:
    """Insert a cell below this one, with the typed commands that the notebook lacks."""
    from labkit.lessons.recording.typed_cells import missing_commands

    recorder = _setup(notebook).recorder
    codes = missing_commands(recorder.transcript, recorder.saved_text()) if recorder else []
    if not codes:
        surface.out("There are no missing commands to add.\n")
        return
    notebook.shell.set_next_input("\n".join(codes))
    surface.out(
        "The new cell below has the commands that you typed. Your lab has run them already: move "
        "them to where they belong, and save the notebook. Your instructor can read all of it, "
        "also any password.\n"
    )


def _start_lab_if_selected(notebook: NotebookKernel) -> None:
    from labkit.client.targets.selection import selected_engine

    # The grader starts the lab itself, and none for an exercise with `lab = false`.
    if selected_engine(notebook.selection).node and notebook.pipeline.mode != "grader":
        notebook.ensure_lab()


def _points(reports: list[Any]) -> float:
    """Return the score for nbgrader, which reads a cell's result as its points."""
    if not reports:
        raise CommandError("the checks could not run, so there are no points")
    _deliver(reports, keep=False)
    return float(reports[0].score)


def run_hint(notebook: NotebookKernel, text: str, *, keep: bool) -> Any:
    """Show the next hint: for a drill, a task, the named check, or the first failing check."""
    if _names_nothing(notebook, text) and (work_on := _outside_exercise(notebook, "hint")):
        return notebook.guard(work_on, keep=False)
    hints: list[Any] = []

    def work(surface: NotebookSurface, flags: Flags, words: list[str]) -> int:
        from labkit.grading.handin import instant

        stage = flags["stage"] if flags.given("stage") else None
        _start_lab_if_selected(notebook)
        exercise = words[0] if words and _is_exercise(words[0]) else None
        check = " ".join(words[1:] if exercise else words) or None
        exercise = exercise or _own_exercise(notebook)
        level = _level(notebook, flags, exercise)
        hint = instant.next_hint(
            exercise, check, stage=stage, level=level, selection=notebook.selection
        )
        if hint is None and level is not None:
            surface.out(
                f"There are no more hints for level {level}: each of its checks passes, or has no "
                "hint. For another level, click one of its cells first, or run %hint --level N.\n"
            )
        elif hint is None:
            surface.out("There are no more hints: every check passes, or has no hint.\n")
        else:
            hints.append(hint)
        return 0

    _run(notebook, "%hint", HINT, text, work)
    return _deliver(hints, keep=keep)


def run_handin(notebook: NotebookKernel, text: str) -> None:
    """Save the notebook, pack and grade it, and show the result. Unattended, it does nothing."""
    if _is_replayed(notebook) and "--help" not in text:
        return

    def work(_: NotebookSurface, flags: Flags, args: list[str]) -> int:
        from labkit.grading.exercise_lookup import find_exercise
        from labkit.grading.handin import instant
        from labkit.grading.handin.hand_in_summary import HandIn
        from labkit.grading.handin.last_check import remember_check
        from labkit.lessons.recording.exercise_recorder import ExerciseRecorder

        notebook.selection = notebook.pipeline.stage(KernelLab).end_visit(notebook.selection)
        recorder = _setup(notebook).recorder
        # The recorder has the notebook's directory also after `%cd`.
        directory = recorder.path.parent if recorder else Path.cwd()
        folder = find_exercise(args[0] if args else None, directory)
        recorder = recorder or ExerciseRecorder(
            notebook.shell, folder.name, lab=notebook.selection.paths
        )
        recorder.lab = notebook.selection.paths  # the cell may have begun in a visited lab
        output = os.urandom(8).hex()
        saved_path = _save_notebook(notebook, directory, output, recorder.pasted_ids())
        path = recorder.path = saved_path or recorder.path
        live = instant.check(str(edition_folder(folder, path)), selection=notebook.selection)
        remember_check(live, notebook.selection.paths, only_if_better=True)
        show_progress = partial(show, name=output, update=True)
        options = ["--transcript", flags["transcript"] or "ask", "--exercise", str(folder)]
        answer = partial(_ask_for_transcript, notebook, output)
        outcome = HandIn(**_run_json("handin", [*options, str(path)], show_progress, answer))
        if not saved_path:
            outcome.warn_unless_current(recorder.transcript.has_run_since_saved(path))
        html = outcome.html(live, in_vs_code=in_vs_code())
        show("", name=output, update=True)
        show(outcome.text(live), html)  # a new output: VS Code can lose an update
        return 0

    _run(notebook, "%handin", HANDIN, text, work)


def _ask_for_transcript(notebook: NotebookKernel, output: str, fields: dict[str, Any]) -> str:
    """Show the transcript, and return the reply. JupyterLab's extension asks in a dialog."""
    from labkit.grading.handin.transcript_offer import QUESTION, TranscriptOffer

    offer = TranscriptOffer(**fields)
    dialog = {"paragraphs": offer.paragraphs, "cells": offer.cells, "folded": offer.folded}
    notebook.shell.display_pub.publish(
        {"text/plain": for_terminal(offer.text)},
        metadata={"labkit": {"transcript": dialog}},
        transient={"display_id": output},
        update=True,
    )
    try:
        return input(QUESTION)
    except EOFError:
        return "no"
    finally:  # a saved notebook must not take it to the instructor
        show("", name=output, update=True)


def _save_notebook(
    notebook: NotebookKernel, directory: Path, output: str, pasted: list[dict[str, Any]]
) -> Path | None:
    """Show the output on which labkit's JupyterLab extension saves. Return the file that has it.

    That identifies the notebook also if it was renamed after its kernel started.
    """
    notebook.shell.display_pub.publish(
        {"text/plain": "Packing the notebook, and grading it in a new lab. This can take minutes…"},
        metadata={"labkit": {"save": output, "pasted": pasted}},
        transient={"display_id": output},
    )

    def saved_file() -> Path | None:
        for path in directory.glob("[!.]*.ipynb"):
            with suppress(OSError, InvalidParameter):  # the server may still be writing it
                if output.encode() in (data := path.read_bytes()) and parse_document(data):
                    return path
        return None

    if os.getenv(SERVER_VARIABLE):
        wait_until(lambda: saved_file() is not None, _SAVE_TIMEOUT_S, every_s=0.05)
    return saved_file()


def run_rehearse(notebook: NotebookKernel, text: str) -> None:
    """Grade the saved notebook in a new lab, and show where that differs from the live lab.

    It does nothing in an unattended run: papermill and nbclient allow no input.
    """
    if _is_replayed(notebook) and "--help" not in text:
        return

    def work(surface: NotebookSurface, _flags: Flags, args: list[str]) -> int:
        from labkit.grading.exercise_lookup import find_exercise
        from labkit.grading.handin import instant
        from labkit.grading.handin.comparison import describe_rehearsal
        from labkit.lessons.recording.exercise_recorder import notebook_file

        folder = find_exercise()
        path = args[0] if args else notebook_file(folder.name, notebook.shell)
        notebook.ensure_lab()
        live = instant.check(str(edition_folder(folder, Path(path))), selection=notebook.selection)
        surface.out(f"Grading {path}, as last saved, in a new lab…\n")
        view = cast("StudentView", _run_json("rehearse", ["--exercise", str(folder), path]))
        surface.out(describe_rehearsal(view, live.to_json()) + "\n")
        return 0

    _run(notebook, "%rehearse", REHEARSE, text, work)


def _run_json(
    name: str,
    args: list[str],
    show_progress: Callable[[str], object] = print,
    answer: Callable[[dict[str, Any]], str] = lambda _: "no",
) -> dict[str, Any]:
    """Run `labkit NAME --json` in a child process, which keeps the grader out of the kernel.

    `answer` gets the transcript that it offers, and returns the student's reply.
    """
    from labkit.grading.handin.transcript_offer import OFFER_PREFIX

    command = [sys.executable, "-P", "-m", "labkit.cli", name, "--json", *args]
    started, stage, errors = time.monotonic(), "", ""
    with (
        tempfile.TemporaryFile() as output,
        subprocess.Popen(
            command, stdin=PIPE, stdout=output, stderr=PIPE, bufsize=0, start_new_session=True
        ) as process,
    ):
        assert process.stdin is not None
        assert process.stderr is not None
        try:
            for line in _lines(process.stderr.fileno()):
                if line.startswith(OFFER_PREFIX):
                    reply = answer(json.loads(line.removeprefix(OFFER_PREFIX)))
                    process.stdin.write(f"{reply}\n".encode(errors="replace"))
                    stage = ""
                elif line.startswith(PREFIX):
                    stage = line.removeprefix(PREFIX).strip()
                elif line:
                    errors += line
                elif stage:
                    seconds = time.monotonic() - started
                    show_progress(f"Packed. Grading the file: {stage}… ({seconds:.0f} s)")
        except KeyboardInterrupt:
            process.send_signal(signal.SIGINT)  # it removes its lab before it exits
            process.communicate()
            raise
        if process.wait():
            raise CommandError(errors.strip() or f"labkit {name} exited with {process.returncode}")
        output.seek(0)
        return dict(json.load(output))


def _lines(descriptor: int) -> Iterator[str]:
    """Yield a pipe's lines until it is closed, and "" once a second."""
    rest, next_tick = b"", time.monotonic() + 1
    while True:
        if select.select([descriptor], [], [], max(next_tick - time.monotonic(), 0))[0]:
            data = os.read(descriptor, 1 << 16)
            *lines, rest = (rest + (data or b"\n")).split(b"\n")
            yield from (line.decode(errors="replace") + "\n" for line in lines)
            if not data:
                return
        if time.monotonic() >= next_tick:
            next_tick = time.monotonic() + 1
            yield ""


def _is_exercise(word: str) -> bool:
    return word[:2].isdecimal() or has_exercise(word)


def _deliver(results: list[Any], *, keep: bool) -> Any:
    if not results:
        return None
    if keep:
        return results[0]
    from IPython.display import display

    display(results[0])
    return None
