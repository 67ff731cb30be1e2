"""Grading an exam: each task is replayed in a sandbox of its own, and the results are added up."""

from __future__ import annotations

import json
import re
import time
from base64 import b64decode
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import astuple, dataclass, fields, replace
from functools import cached_property

from labkit.base.errors import InvalidParameter
from labkit.grading.findings import report_json
from labkit.grading.reports.result import Result, private_folder
from labkit.grading.reports.result_json import GradedCheck, GradedReport
from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.runner import Grader
from labkit.grading.self_check import SelfCheck, format_duration, run_self_check
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.written import WrittenAnswer, written_answers
from labkit.lessons.checks.checks import CheckResult, Verdict
from labkit.lessons.checks.report import Report
from labkit.lessons.checks.solution_calls import solution_call
from labkit.practice.exam.attempt import METADATA_KEY, ExamAttempt
from labkit.practice.exam.definition import Exam, identity
from labkit.practice.exam.left_state import compare_with_state, judge_state
from labkit.practice.exam.replay import replay_of, transcript
from labkit.records.course.notebook_file import Attachment, parse_notebook

_GRACE_S = 120
"""The time after the deadline in which work is not yet late.

Jupyter saves at this interval, and a command that began in time may wait for its lab to resume.
"""
_STATUSES = ("forbidden", "not-gradable-here", "timeout", "killed")


def read_attempt(submission: Submission, exam: Exam) -> ExamAttempt:
    """Return the attempt in a handed-in file. Raises InvalidParameter."""
    metadata = submission.notebook.document.get("metadata") if submission.notebook else None
    if not isinstance(metadata, dict) or METADATA_KEY not in metadata:
        raise InvalidParameter("this is not the zip file that `labkit exam finish` writes")
    attempt = ExamAttempt(metadata[METADATA_KEY], exam.minutes)
    if attempt.exam_id != exam.id:
        raise InvalidParameter("it belongs to another exam of the same name")
    return attempt


def with_exam_doubts(submissions: Sequence[Submission], exam: Exam) -> list[Submission]:
    """Add what an instructor must look at: names, times, and signs of another's variant."""
    attempts, problems = {}, {}
    owners: dict[str, set[str]] = defaultdict(set)
    """The students who have each name, and each variant of a task."""
    for submission in submissions:
        try:
            attempt = attempts[submission.student] = read_attempt(submission, exam)
        except InvalidParameter as error:
            problems[submission.student] = submission.unreadable or error.message
            continue
        owners[identity(attempt.student)].add(submission.student)
        for built in attempt.of_kind("built"):
            owners[f"{built['task']} {built['variant']}"].add(submission.student)
    checked = []
    for submission in submissions:
        if submission.student in problems:
            problem = problems[submission.student]
            checked.append(replace(submission, notebook=None, unreadable=problem))
            continue
        attempt = attempts[submission.student]
        copying = list(_copying_doubts(submission, attempt, exam, owners))
        doubts = [ReviewReason(ReasonKind.COPYING, text, signs=len(copying)) for text in copying]
        doubts += [ReviewReason(ReasonKind.LATE, text) for text in _time_doubts(attempt)]
        times = f"{_clock(attempt.started_at)} to {_clock(attempt.entries[-1]['at'])}"
        notes = (f"taken as {attempt.student} from {times}",)
        checked.append(replace(submission, doubts=(*submission.doubts, *doubts), notes=notes))
    return checked


def _clock(seconds: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(seconds))


def _copying_doubts(
    submission: Submission, attempt: ExamAttempt, exam: Exam, owners: dict[str, set[str]]
) -> Iterator[str]:
    student, name = submission.student, identity(attempt.student)
    if others := sorted(owners[name] - {student}):
        yield f"the exam was taken as {attempt.student}, like that of: {', '.join(others[:10])}"
    elif not any(name in identity(str(text)) for text in (student, *astuple(submission.origin))):
        yield f"the exam was taken as {attempt.student}, but handed in by {student}"
    for task in exam.tasks:
        work = attempt.work_on(task.name)
        if not work:
            continue
        text = transcript(work)
        if work[0]["seed"] != exam.seed(attempt.student, task.name):
            yield f"{task.name} was opened under another name, so the journal was copied or edited"
        for word in sorted(set(re.findall(r"[a-z0-9]+", text))):
            holders = owners.get(f"{task.name} {word}", {student})
            if student not in holders:
                yield f"{task.name} names {word}, from the variant of: {', '.join(sorted(holders))}"
        if task.kinds and (call := solution_call(text)):
            yield f"{task.name} {call}"


def _time_doubts(attempt: ExamAttempt) -> Iterator[str]:
    for entry in attempt.of_kind("extend"):
        yield f"the time was extended by {entry['minutes']} min at {_clock(entry['at'])}"
    times = [
        entry["at"] for entry in attempt.of_kind("command", "cell", "edit", "input", "written")
    ]
    if max(times, default=0) > attempt.ends_at + _GRACE_S:
        yield f"work until {_clock(max(times))} counts; time was up at {_clock(attempt.ends_at)}"


@dataclass
class ExamGrader(Grader):
    """The grader of `Exam.as_exercise`, for submissions from `with_exam_doubts`."""

    @classmethod
    def of(cls, grader: Grader) -> ExamGrader:
        return cls(**{f.name: getattr(grader, f.name) for f in fields(grader) if f.init})

    @cached_property
    def exam(self) -> Exam:
        return Exam.load(self.exercise.folder)

    def _task_graders(self) -> Iterator[Grader]:
        for exercise in self.exam.exercises:
            # A replay has every attempt that the student made, so it takes longer than a notebook.
            cell_s = max(exercise.limits.cell_s, self.limits.cell_s)
            limits = replace(exercise.limits, cell_s=cell_s, total_s=self.limits.total_s)
            yield Grader(
                exercise,
                self.factory,
                limits,
                private=self.private,
                cancelled=self.cancelled,
                products=self.products,
                lock=self.lock,
                intended_failures=self.intended_failures,
            )

    def self_check(self, *, jobs: int, count: int, say: Callable[[str], None]) -> SelfCheck:
        """Run the self-check of every task."""
        total = SelfCheck()
        for grader in self._task_graders():
            part = run_self_check(grader, jobs=jobs, count=count, say=say)
            name = grader.exercise.name
            if not part.problems:
                total.lines.append(f"{name}: the solution gets all points, and no work gets none")
            total.problems += [f"{name}: {problem}" for problem in part.problems]
            total.unmet += part.unmet
            total.images |= part.images
            total.seconds += part.seconds
        total.lines.append(
            f"estimated time: at least {format_duration(total.seconds * count / jobs)}"
        )
        return total

    def _graded(self, submission: Submission) -> Result:
        if submission.notebook is None or self.unmet_needs:
            return super()._graded(submission)
        attempt, result = read_attempt(submission, self.exam), self._result(submission)
        parts = [self._grade_task(g, submission.student, attempt) for g in self._task_graders()]
        checks: list[GradedCheck] = []
        for part in parts:
            task = part.exercise
            result.review += [
                ReviewReason(r.kind, f"{task}: {r}", task=task, part=r.key) for r in part.review
            ]
            result.notes += [f"{task}: {note}" for note in part.notes]
            for cell in part.troubles:
                result.troubles.append({**cell, "error": f"{task}: {cell['error']}"})
            if states := part.evidence.get("states"):
                result.evidence.setdefault("states", []).extend(states)
            for check in part.checks:
                name, title = f"{task}: {check['name']}", f"{task}: {check['title']}"
                checks.append({**check, "name": name, "title": title})
        result.score = round(sum(check["score"] for check in checks), 6)
        result.seconds = round(sum(part.seconds for part in parts), 2)
        result.report = GradedReport(
            exercise=result.exercise,
            score=result.score,
            max=result.max,
            checks=checks,
            images=dict(self.images),
        )
        solved = sum(part.status == "ok" for part in parts)
        result.status = "ok" if solved == len(parts) else "partial"
        result.reason = f"{solved} of {len(parts)} tasks are solved"
        if troubled := [part for part in parts if part.status in _STATUSES]:
            worst = min(troubled, key=lambda part: _STATUSES.index(part.status))
            result.status, result.reason = worst.status, f"{worst.exercise}: {worst.reason}"
            text = f"{result.status}: {result.reason}; {result.score:g} so far"
            result.review.insert(0, ReviewReason(ReasonKind.NO_MARK, text))
            others = [f"{p.exercise}: {p.reason}" for p in troubled if p is not worst]
            result.list_for_review(ReasonKind.NO_MARK, *others)
        result.__post_init__()
        return result

    def _grade_task(self, grader: Grader, student: str, attempt: ExamAttempt) -> Result:
        exercise = grader.exercise
        work = attempt.work_on(exercise.name)
        replay = replay_of(exercise, work) if work else None
        submission = Submission(student, "", "", b"", None)
        grader.seed = self.exam.seed(attempt.student, exercise.name)
        state = judge_state(exercise, work, grader.seed)
        if replay is None or replay.is_blank:
            result = grader._result(submission)
            loss = Verdict(False, "work on this task", "none was recorded")
            failed = tuple(CheckResult(check, "failed", 0.0, (loss,)) for check in exercise.checks)
            result.report = report_json(Report(exercise.name, failed))
            if work and not any(entry["kind"] == "command" for entry in work):
                text = "it was opened, but no command or cell was recorded"
                result.list_for_review(ReasonKind.FILES, text)
        else:
            if self.executed:
                grader.executed = private_folder(self.executed / exercise.name)
            notebook = parse_notebook(json.dumps({"cells": replay.cells}).encode())
            result = grader._run_until_sure(submission, notebook, state.score if state else 0)
        if replay and result.status != "ok":
            steps = (replay.must_succeed.get(trouble["cell"]) for trouble in result.troubles)
            if failed_step := next(filter(None, steps), ""):
                text = f"`{failed_step}` fails in the replay, but did not in the exam"
                result.list_for_review(ReasonKind.MISMATCH, text)
            result.list_for_review(ReasonKind.FILES, *dict.fromkeys(replay.omissions))
            compare_with_state(result, state, failed_step)
        return result

    def own_code(self, submission: Submission) -> str:
        """Return the transcripts, with one name for all variants so that they can be compared."""
        if submission.notebook is None:
            return ""
        attempt, texts = read_attempt(submission, self.exam), []
        for task in self.exam.tasks:
            if work := attempt.work_on(task.name):
                heading, text = f"# {task.name}", transcript(work)
                if variant := work[0]["variant"]:
                    heading += f" (APP stands for {variant}, this student's variant)"
                    text = text.replace(variant, "APP")
                texts.append(f"{heading}\n{text}")
        return "\n\n".join(texts)

    def given_code(self) -> str:
        return "\n".join(grader.given_code() for grader in self._task_graders())

    def solution_code(self) -> list[str]:
        return [code for grader in self._task_graders() for code in grader.solution_code()]

    def written_answers(self, submission: Submission) -> list[WrittenAnswer]:
        attempt = read_attempt(submission, self.exam) if submission.notebook else None
        answers = []
        for exercise in self.exam.exercises:
            cells, files = [], {}
            for entry in attempt.work_on(exercise.name) if attempt else ():
                if entry["kind"] == "written":
                    cells = entry["cells"]
                elif entry["kind"] == "file":
                    path = entry["path"].removeprefix(f"{exercise.name}/")
                    with suppress(ValueError):  # the replay reports a damaged file
                        files[path] = Attachment(path, b64decode(entry["data"]))
            notebook = parse_notebook(json.dumps({"cells": cells}).encode())
            own = written_answers(exercise, notebook, list(files.values()))
            answers += [replace(answer, id=f"{exercise.name}/{answer.id}") for answer in own]
        return answers

    def written_solutions(self) -> dict[str, str]:
        return {
            f"{grader.exercise.name}/{question}": text
            for grader in self._task_graders()
            for question, text in grader.written_solutions().items()
        }
