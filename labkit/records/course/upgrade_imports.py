"""Translation of the imports that releases up to 0.10.0 wrote into users' files.

Ada's hand-in says `from labkit.commands.recording import repeat`, and today that is
`from labkit import repeat`. The file stays as it is, and its text is translated when it is loaded.

The tables hold only what labkit itself wrote. They will not grow, because what it writes now
imports only documented modules. If a module in the right column moves, change that row.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

# Each row is the text that follows `from labkit`, then and now. They apply in this order.
_UP_TO_0_7 = (
    (".notebook.grading.checks", ".checks"),
    (".notebook.course.box", ""),
    (".notebook.drills", ".practice.drills"),
    (".notebook.project", ".practice.project"),
    (".cluster.kube.selectors", ".base.kubeapi.label_selector"),
    (".kubeapi.quantity", ".base.kubeapi.quantity"),
    (".base.paths", ".base.lab.paths"),
    (".practice.drills.exam_assignment import build_task", ".exam.assignment import build_task"),
)
_UP_TO_0_10 = (
    (".commands.recording import repeat", " import repeat"),
    (".tutor.samples import SAMPLES", " import SAMPLES"),
    (".practice.drills import incident", " import incidents as incident"),
    (".practice.drills.incident_solution", ".solutions"),
    (".practice.drills.assignment import judge_assignment", ".exercises import judge_assignment"),
    (".practice.drills.exam_assignment import judge_task", ".exercises import judge_task"),
    (".exam.assignment import build_task", ".exercises import build_task"),
    (".practice.project.assignment import examine", ".exercises import examine"),
    (".practice.project.assignment import judge_milestone", ".exercises import judge_milestone"),
    (".practice.raft.check import expect_raft", ".exercises import expect_raft"),
    (".practice.scheduler.stages import expect_stage", ".exercises import expect_stage"),
    (".cluster.raft.commit import maybe_commit", ".exercises import maybe_commit"),
)
_DRILL_REPAIR = re.compile(
    r"(?m)^Runner\(choose_drill\((seed, '[\w-]+', \d), assigned=True\), Path\.cwd\(\)\)\.repair\(\)"
)
"""The last line of an assigned drill's solution.ipynb, which called an internal class."""
FORMER_SOLUTION_PACKAGES = r"notebook\W+(?:import\W+)?(?:drills|project|grading)"
"""A pattern for the packages that held the solutions, however a submission has imported them."""


def upgrade_imports(source: str) -> str:
    """Return Python code or a cell with today's imports. Every line keeps its number."""
    if "from labkit" not in source and "Runner(" not in source:  # as in nearly every line
        return source
    for old, new in (*_UP_TO_0_7, *_UP_TO_0_10):
        source = _replace(source, old, new)
    repair = r"from labkit.solutions import repair_assignment; repair_assignment(\1)"
    return _DRILL_REPAIR.sub(repair, source)


def upgrade_file(source: bytes) -> bytes:
    """Return a Python file with today's imports, in the encoding that it declares."""
    return upgrade_imports(source.decode("latin-1")).encode("latin-1")


def fingerprinted(source: str) -> str:
    """Return code with its imports as 0.10.0 wrote them, for a digest that is stored with marks.

    A receipt has only the digest of the checks that judged it, so it cannot be translated. Digests
    are therefore still taken of this spelling, and a moved import does not look like a correction.
    """
    for old, new in _UP_TO_0_10:
        source = _replace(source, new, old)
    return source


def earlier_spellings(source: str) -> Iterator[str]:
    """Yield the texts that `upgrade_imports` turns into `source`, to recognize a stored hash."""
    for old, new in reversed((*_UP_TO_0_7, *_UP_TO_0_10)):
        if (earlier := _replace(source, new, old)) != source:
            yield (source := earlier)


def _replace(source: str, old: str, new: str) -> str:
    if f"from labkit{old}" not in source:
        return source
    return re.sub(rf"\bfrom labkit{re.escape(old)}\b", f"from labkit{new}", source)
