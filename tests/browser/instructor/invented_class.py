"""An invented class of 60 from Moodle, with a dozen cases, late work and written answers."""

import random
from dataclasses import replace

from labkit.grading.review_reason import ReasonKind, ReviewReason
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.record.facts import Checks
from tests.unit.instructor.gradebook.records import Book, offering
from tests.unit.instructor.gradebook.test_gradebook import result

LAPTOP, TABLET = {"width": 1366, "height": 700}, {"width": 820, "height": 1100}
GIVEN_NAMES = [
    "Ada",
    "Bo",
    "Cy",
    "Di",
    "Ed",
    "Flo",
    "Gil",
    "Hana",
    "Ivo",
    "Jun",
    "Kai",
    "Léa",
    "Mo",
    "Nia",
    "Oz",
    "Pia",
    "Raj",
    "Sol",
    "Tam",
    "Uma",
]
FAMILY_NAMES = [
    "Quill",
    "Reed",
    "Lund",
    "Moss",
    "Park",
    "Hart",
    "Okafor",
    "Sato",
    "Núñez",
    "Khan",
    "Berg",
    "Rossi",
    "Chen",
]
NAMES = [f"{GIVEN_NAMES[n % 20]} {FAMILY_NAMES[n % 13]}" for n in range(60)]
ANSWERS = ("It is in a volume.", "Docker keeps\n<b>everything</b>.", "The image has it.")
# Each level's title, its check, what that expects, the wrong results, and a student's code.
LEVELS = (
    (
        "Level 1: keep the data",
        "the data is in a volume",
        "a volume at /data",
        ("no mount",),
        "%docker volume create ledger\n%docker run -d --name clerk -v ledger:/data ledger:1",
    ),
    (
        "Level 2: drop root",
        "the clerk can write as user 2000",
        "exit code 0",
        ("/data/amounts: Permission denied", "it runs as root"),
        "%docker run -v {volume}:/v busybox chown 2000 /v\n%docker exec -u 2000 clerk add 25",
    ),
)
LATE, DISPUTED, UNREADABLE = (3, 8, 14, 25, 36, 47), (1, 20, 41, 55), (5, 17)


def write_class(path):
    """Write the class's directory of grades."""
    chance = random.Random(1)
    book = Book(*(_result(number, chance) for number in range(len(NAMES))))
    checks = Checks(exercise="07-volumes", title="Volumes", solutions={"why": ANSWERS[0]})
    GradeDirectory(path).add(checks, *book.record.facts)


def worksheet():
    heads = "Identifier,Full name,Email address,Status,Grade,Maximum grade,Grade can be changed\n"
    return heads + "".join(
        f"Participant {n},{name},s{n}@example.edu,Submitted for grading"
        f"{' - 1 day 2 hours late' if n in LATE else ''},,100.00,Yes\n"
        for n, name in enumerate(NAMES)
    )


def _result(number, chance):
    checks, levels = [], []
    for index, (level, title, expected, wrong, code) in enumerate(LEVELS):
        fails = index == 1 if number in DISPUTED else chance.random() < 0.1 + 0.3 * index
        losses = [{"expected": expected, "found": chance.choice(wrong), "look": ""}] * fails
        state, score = ("failed", 0) if fails else ("passed", 4)
        checks.append(
            {"name": title, "title": title, "state": state, "losses": losses}
            | {"score": score, "max": 4, "hidden": False, "cell": ""}
        )
        levels.append({"title": level, "answer": code, "checks": [title]})
    label, late = f"{NAMES[number]}_{number}", "1 day 2 hours late" * (number in LATE)
    prefix = f"{label}_assignsubmission_file/"
    row = result(
        student=label,
        exercise="07-volumes",
        score=sum(check["score"] for check in checks),
        max=8,
        report={"checks": checks},
        levels=levels,
        written=[WrittenAnswer("why", "Why does the data survive?", 2, chance.choice(ANSWERS))],
        origin=Origin("moodle", str(number), NAMES[number], late=late, feedback_prefix=prefix),
    )
    if number in DISPUTED:
        error = "NameError: name 'volume' is not defined"
        reason = offering(8, "the student's Check showed 8 points, and the replay earns 4")
        return replace(row, review=[reason], troubles=[{"cell": 7, "error": error}])
    if number in UNREADABLE:
        reason = ReviewReason(ReasonKind.NO_MARK, "only homework.pdf was handed in")
        return replace(row, status="unreadable", review=[reason], report=None, levels=[])
    return row
