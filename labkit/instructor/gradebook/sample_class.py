"""The sample class of `labkit grade --sample`: six generated submissions."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from copy import deepcopy
from pathlib import Path
from shlex import quote

from labkit.base.errors import Conflict
from labkit.base.files.written_files import WrittenFiles
from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import format_points
from labkit.practice.drills.incident import drill_of
from labkit.practice.drills.incident_solution import evidence_cells, repair_cells
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.notebook_file import serialize

DUE = "2025-03-14 23:59:59"
_ON_TIME, _LATE = "2025-03-13 16:20:00", "2025-03-16 09:05:00"
_LEDGER = ".labkit-sample.log"
_RIGHT = {
    "level-1": """\
names = %docker volume ls -q --filter label=exercise=07
for name in str(names).split():
    files = %docker run --rm -v {name}:/v busybox:1.38 ls /v
    if "amounts" in str(files):
        source = name
numbers = %docker run --rm -v {source}:/v busybox:1.38 cat /v/amounts
answer("total", sum(map(int, str(numbers).split())))""",
    "level-2-image": """\
%%writefile ledger/Dockerfile
FROM busybox:1.38
WORKDIR /app
COPY ledger.sh .
RUN mkdir -m 700 /var/ledger && chown 2000:2000 /var/ledger
USER 2000
ENTRYPOINT ["sh", "ledger.sh"]""",
    "level-2-move": """\
%docker run --rm -v {source}:/a -v ledger-data:/b busybox:1.38 cp /a/amounts /b
%docker run --rm -v ledger-data:/b busybox:1.38 chown 2000 /b /b/amounts
%docker run --name clerk -v ledger-data:/var/ledger ledger:1 add 25""",
}
_FIRST_LEVEL = {
    "level-1": """\
ids = %docker volume ls --quiet --filter dangling=true
mounts = [f"--volume={id}:/mnt/{id}" for id in str(ids).split()]
text = %docker run --rm {mounts} busybox:1.38 sh -c 'cat /mnt/*/amounts'
answer("total", sum(int(line) for line in str(text).splitlines()))"""
}
_IMAGE_ONLY = {
    "level-1": 'answer("total", 500)',
    "level-2-image": """\
%%writefile ledger/Dockerfile
FROM busybox:1.38
ADD ledger.sh /usr/local/ledger.sh
RUN mkdir /var/ledger; chown 2000:2000 /var/ledger
USER 2000:2000
ENTRYPOINT ["/bin/sh", "/usr/local/ledger.sh"]""",
}
_BILLING = {
    "level-1-billing": """\
live = %docker ps -q --filter label=stage=live
%docker rename {live} billing
line = %docker logs billing | grep rejected
answer("invoice", str(line).split()[1])"""
}
_CLEANUP = {
    "level-3-cleanup": """\
failed = %docker container ls --all --quiet --filter exited=3 --filter label=stage=test
for container in str(failed).split():
    %docker container rm {container}"""
}
_WITH_IDS, _WITHOUT_IDS = "07-volumes", "02-running-containers"
_ANSWERS = {
    _WITH_IDS: ("volumes", _RIGHT, _FIRST_LEVEL, _IMAGE_ONLY),
    _WITHOUT_IDS: ("lifecycle", _BILLING | _CLEANUP, _BILLING, _CLEANUP),
}


def _students(exercise: str) -> dict[str, tuple[dict[str, str], str]]:
    incident, first_levels, late, copied = _ANSWERS[exercise]
    folder = builtin_course() / "exercises" / exercise
    drill = drill_of(incident, 0, folder=folder)  # the handout's seed
    partly_right = first_levels | {"incident-evidence": "\n".join(evidence_cells(drill))}
    right = partly_right | {"incident-repair": "\n".join(repair_cells(drill))}
    return {
        "sample-right": (right, _ON_TIME),
        "sample-partly-right": (partly_right, _ON_TIME),
        "sample-blank": ({}, _ON_TIME),
        "sample-late": (late, _LATE),
        "sample-copied-1": (copied, _ON_TIME),
        "sample-copied-2": (copied, _ON_TIME),
    }


def sample_exercise(*, has_user_ids: bool = True) -> Path:
    """Return the directory of the exercise that the samples answer. 07 needs a range of IDs."""
    return builtin_course() / "exercises" / (_WITH_IDS if has_user_ids else _WITHOUT_IDS)


def write_submissions(directory: Path, folder: Path | None = None) -> None:
    """Write the samples in nbgrader's layout, but keep an edited one. Raises Conflict."""
    exercise = Exercise.load(folder or sample_exercise())
    has_other = any(path.name != exercise.name for path in directory.glob("sample-right/[0-9]*/"))
    root = directory.parent
    if has_other or (root.is_dir() and any(root.iterdir()) and not (root / _LEDGER).exists()):
        raise Conflict(
            f"cannot write the sample class: {root} holds other files",
            hint="give --out a new directory",
        )
    root.mkdir(parents=True, exist_ok=True)
    files, students = WrittenFiles(root, ledger=root / _LEDGER), _students(exercise.name)
    for student, (answers, submitted) in students.items():
        prefix = f"{directory.name}/{student}/{exercise.name}"
        files.write(f"{prefix}/{exercise.name}.ipynb", _notebook(exercise, answers).encode())
        files.write(f"{prefix}/timestamp.txt", submitted.encode())
    print(
        f"{len(students)} sample submissions for {exercise.name}, by no real student: {directory}"
    )


def _notebook(exercise: Exercise, answers: Mapping[str, str]) -> str:
    document = deepcopy(exercise.notebook.document)
    for raw, cell in zip(document["cells"], exercise.notebook.cells, strict=True):
        raw["source"] = answers.get(cell.grade_id, cell.source)
    return serialize(document)


def show_results(out: Path, selection: Selection) -> None:
    """Print the marks, and open the instructor's page unless a script is running this."""
    directory = GradeDirectory.existing(out.resolve())
    grades = directory.grades()
    print()
    for row in grades:
        points = "no mark" if row.score is None else f"{format_points(row.score)} of {row.max:g}"
        print(for_terminal(f"{row.student:20} {points:>9}  {'; '.join(row.review)}".rstrip()))
    print()
    if sys.stdin.isatty() and sys.stdout.isatty():
        from labkit.instructor.gradebook.review.server import ReviewServer

        with ReviewServer(out, selection) as server:
            server.serve_until_interrupted()
    print(f"to open the page on this class: labkit gradebook review {quote(str(out))}")
