"""Estimate how long each part, exercise and milestone takes, from its reading, typing and waiting.

    python -m tests.tools.minutes [NN...] [--write]

`--write` states the estimates in the chapters, in exercise.toml and in the milestones' pages.
The rates are
assumptions about a beginner who reads English as a second language; no learner was timed. Code is
counted in words, so that a manifest takes equally long in block style and in flow style.
"""

import argparse
import difflib
import json
import math
import re
from collections import defaultdict
from dataclasses import dataclass

from docs.reference import write_milestone_pages
from labkit.lessons.outline.index import exercise_minutes
from labkit.lessons.outline.project import milestone_steps
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.practice.project.files import files_of
from labkit.practice.project.pages import course_page
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.exercise_source import read_exercise_notebook, solved
from labkit.records.course.files import chapter_document, chapter_path
from labkit.records.course.markup import is_on_route, source_of
from labkit.records.course.notebook_file import read_notebook
from labkit.records.course.writefile_cell import parse_writefile

from . import incidents

PART_MINUTES_MAX = 25
PROSE_WORD_S = 0.45
CODE_WORD_S = 0.75
OUTPUT_S = 12
"""To read what a cell shows."""
PICTURE_S = 30
PREDICTION_S = 30
TYPED_WORD_S = 14
"""To choose a word of an answer, look it up, type it and correct it."""
ANSWER_S = 30
"""To plan an answer in a chapter, and to read its verdict."""
EXERCISE_ANSWER_S = 120
"""The same in an exercise, which has no worked example above the answer."""
INCIDENT_S = {"find_evidence": 420, "repair": 300}
"""To read an incident's report and find its cause, and to repair it."""
MILESTONE_CHECK_S = 180
"""To wait for a milestone's check, twice."""
CELL_S = 2
WAIT_S = 10
"""For a build, a rollout or the like. Downloads depend on the network, and are not counted."""

PICTURE = re.compile(r"!\[.*?\]\(.*?\)|^%lab view .*", re.MULTILINE)
NOT_TYPED = re.compile(r"  # .*|^%%writefile -a .*&&", re.MULTILINE)
"""A model answer's comments, and the commands with which it imitates the editor."""
SLOW_COMMAND = re.compile(
    r"docker build|compose .*\bup\b|service (?:create|update|scale)|stack deploy|kubectl wait"
    r"|rollout status|helm (?:install|upgrade)|%lab (?:load|measure|cluster)"
)


def words_in(text):
    return sum(any(map(str.isalnum, word)) for word in text.split())


@dataclass
class Estimate:
    reading_s: float = 0
    typing_s: float = 0
    waiting_s: float = 0

    @property
    def minutes(self):
        return round((self.reading_s + self.typing_s + self.waiting_s) / 60)

    def add_prose(self, text):
        prose, pictures = PICTURE.subn("", text)
        self.reading_s += PROSE_WORD_S * words_in(prose) + PICTURE_S * pictures

    def add_code(self, given, typed):
        self.reading_s += CODE_WORD_S * words_in(given) + OUTPUT_S
        self.reading_s += PICTURE_S * len(PICTURE.findall(given))
        self.typing_s += TYPED_WORD_S * words_in(NOT_TYPED.sub("", typed))
        self.waiting_s += CELL_S + WAIT_S * len(SLOW_COMMAND.findall(f"{given}\n{typed}"))


def added_lines(old, new):
    changes = difflib.ndiff(old.splitlines(), new.splitlines())
    return "\n".join(line[2:] for line in changes if line.startswith("+ "))


def part_estimates(lesson):
    """Return each part's estimate. The opening counts for the first, the summary for the last."""
    estimates, part = defaultdict(Estimate), 1
    for cell in chapter_document(lesson.number)["cells"]:
        if cell["cell_type"] == "markdown" and is_on_route(cell, ""):
            for text in re.split(r"(?m)^(?=## )", source_of(cell)):
                if heading := re.match(r"## (\d+)\. ", text):
                    part = int(heading[1])
                estimates[part].add_prose(text)
    files = {}
    for step in lesson.steps:
        estimate = estimates[step.part]
        typed = step.gap.text if step.gap else ""
        if (written := parse_writefile(step.source)) and not written.appends:
            if step.edited_file:  # the answer shows the whole file, but the learner only edits it
                typed = f"{written.command}\n{added_lines(files[written.name], written.body)}"
            files[written.name] = written.body
        estimate.add_code(step.shown, typed)
        estimate.waiting_s += WAIT_S * len(step.waits)
        if step.gap:
            estimate.typing_s += ANSWER_S
        if step.question:
            estimate.add_prose(step.question)
            estimate.reading_s += PREDICTION_S
        if why := step.why:
            estimate.add_prose(" ".join([why.question, *why.choices, why.feedback[why.expected]]))
            estimate.reading_s += PREDICTION_S
    return [estimates[part.number] for part in lesson.parts]


def exercise_estimate(folder):
    """Return the estimate for an exercise without its optional levels."""
    handout = read_exercise_notebook(folder)
    given_lines = {line.strip() for cell in handout.code for line in cell.source.splitlines()}
    estimate, is_optional = Estimate(), False
    for cell in solved(read_notebook(folder / "solution.ipynb")).cells:
        heading = None if cell.is_code else re.search(r"(?m)^## (.*)", cell.source)
        if heading:
            is_optional = "(optional)" in heading[1]
        if is_optional or cell.id.endswith("-variants"):
            continue
        if solver := incidents.SOLVER.search(cell.source):
            estimate.typing_s += INCIDENT_S[solver[1]]
        elif cell.is_code:
            lines = [line.strip() for line in cell.source.splitlines()]
            given = [line for line in lines if line in given_lines]
            typed = [line for line in lines if line not in given_lines and line[:1] != "#"]
            estimate.add_code("\n".join(given), "\n".join(typed))
            if cell.solution:
                estimate.typing_s += EXERCISE_ANSWER_S
        else:
            estimate.add_prose(cell.source)
    return estimate


def minutes_to_state(folder):
    """Return what exercise.toml should state: the estimate, rounded up to five minutes."""
    return 5 * math.ceil(exercise_estimate(folder).minutes / 5)


def milestone_estimate(number):
    """Return a milestone's estimate. Lines that an earlier solution has are copied, not typed."""
    text = course_page(number)
    estimate = Estimate(typing_s=EXERCISE_ANSWER_S, waiting_s=MILESTONE_CHECK_S)
    for position, piece in enumerate(text.split("```")):
        if position % 2:
            estimate.add_code(piece, "")
        else:
            estimate.add_prose(piece)
    known = {line for earlier in range(number) for line in solution_lines(earlier)}
    typed = [line for line in solution_lines(number) if line not in known]
    estimate.add_code("", "\n".join(line for line in typed if line not in text))
    return estimate


def solution_lines(number):
    text = b"\n".join(files_of(number).values()).decode()
    return [line.strip() for line in text.splitlines() if not line.lstrip().startswith("#")]


def write_milestone(number):
    path = course_files() / f"labkit/practice/project/pages/{number:02}.md.in"
    minutes = 5 * math.ceil(milestone_estimate(number).minutes / 5)
    stated = r"(\A# .*\n\n.* About )\d+"
    text = re.sub(stated, rf"\g<1>{minutes}", path.read_text(encoding="utf-8"))
    path.write_text(text, encoding="utf-8")
    write_milestone_pages()


def write_chapter(lesson):
    path = chapter_path(lesson.number)
    document = json.loads(path.read_bytes())
    cells = {cell["id"]: cell for cell in document["cells"]}
    for part, estimate in zip(lesson.parts, part_estimates(lesson), strict=True):
        source = re.sub(r"(?<=#\| minutes: )\d+", str(estimate.minutes), source_of(cells[part.id]))
        cells[part.id]["source"] = source.splitlines(keepends=True)
    path.write_text(json.dumps(document, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")


def write_exercise(folder):
    path = folder / "exercise.toml"
    minutes = str(minutes_to_state(folder))
    path.write_text(re.sub(r"(?m)(?<=^minutes = )\d+", minutes, path.read_text()))


def print_row(name, stated, estimate):
    shares = (estimate.reading_s, estimate.typing_s, estimate.waiting_s)
    print(f"{name:11} {stated:6} {estimate.minutes:9}", *(f"{s / 60:7.1f}" for s in shares))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("chapters", nargs="*", help="default: all")
    parser.add_argument("--write", action="store_true", help="state the estimates")
    args = parser.parse_args()
    notebooks = sorted(course_files().glob("notebooks/*.ipynb"))
    print("            stated estimated reading  typing waiting")
    for number in args.chapters or [path.name[:2] for path in notebooks]:
        lesson = load_lesson(number)
        for part, estimate in zip(lesson.parts, part_estimates(lesson), strict=True):
            print_row(f"{number}.{part.number}", part.minutes, estimate)
        if args.write:
            write_chapter(lesson)
        for folder in course_files().glob(f"exercises/{number}-*"):
            print_row(f"exercise {number}", exercise_minutes(folder), exercise_estimate(folder))
            if args.write:
                write_exercise(folder)
        for step in milestone_steps(load_course(course_files())):
            if step.chapter == number:
                print_row(f"project {step.number}", step.minutes, milestone_estimate(step.number))
                if args.write:
                    write_milestone(step.number)


if __name__ == "__main__":
    main()
