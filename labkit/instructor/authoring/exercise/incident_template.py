"""The template of `labkit exercise new --incident`: an exercise that is one incident."""

from __future__ import annotations

from pathlib import Path

from labkit.base.errors import InvalidParameter, NotFound
from labkit.instructor.authoring.exercise.incident_mistakes import NAME
from labkit.instructor.authoring.exercise.new_edition import variants_table
from labkit.instructor.authoring.toml_text import toml_lines
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.incident import evidence_key
from labkit.practice.drills.variants import find_offer
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.incident_files import INCIDENTS_FILE, read_variant_lists
from labkit.records.course.notebook_file import notebook_cell, notebook_text

_EXAMPLES = {
    "compose": ("example_incidents.py", ["wrong-port", "renamed-file"]),
    "kubernetes": ("example_kubernetes_incidents.py", ["wrong-port", "forgotten-selector"]),
}
"""The file and the variants of each platform's example."""
_EXAMPLE_NAME = "example"
_LIMITS = "\n[limits]\ncell_s = 120\ntotal_s = 400\n"
_CHECKS = '''\
"""The points for the incident. Its goals decide whether it is repaired."""

from labkit.checks import check
from labkit.incidents import hints, judge_evidence, judge_repair


@check(
    title="Level 1: the incident is repaired",
    points=3,
    cell="incident-repair",
    level=1,
    hint=hints("{incident}"),
    wait_s=3,
)
def incident_repair(world):
    return judge_repair(world, "{incident}")


@check(
    title="Level 1: you found the evidence",
    points=1,
    cell="incident-evidence",
    level=1,
    hint=hints("{incident}", for_evidence=True),
)
def incident_evidence(world):
    return judge_evidence(world, "{incident}")
'''
_FIND = """\
from labkit.solutions import find_evidence, repair

answer("{key}", find_evidence("{incident}", seed))"""


def own_incident_files(name: str, incident: str, platform: str = "compose") -> dict[str, str]:
    """Return the files of the exercise `name`, with a new incident. Raises InvalidParameter."""
    if not NAME.fullmatch(incident):
        raise InvalidParameter(
            f"an incident cannot be named {incident!r}",
            hint="use lowercase letters, digits and hyphens",
        )
    if platform not in _EXAMPLES:
        raise InvalidParameter(
            f"there is no example for the platform {platform!r}",
            hint="give compose or kubernetes; for docker or swarm, change the one for compose",
        )
    file, variants = _EXAMPLES[platform]
    settings = toml_lines(title=name, minutes=20, images=["busybox"], files=[]) + _LIMITS
    source = Path(__file__).with_name(file).read_text("utf-8")
    source = source.replace(f'"{_EXAMPLE_NAME}"', f'"{incident}"')
    files = _files(name, incident, "evidence")
    files["exercise.toml"] = settings + variants_table({incident: variants})
    return {INCIDENTS_FILE: source, **files}


def borrowed_incident_files(name: str, incident: str) -> dict[str, str]:
    """Return the files of the exercise `name`, with one of labkit's incidents. Raises NotFound."""
    for folder in sorted((builtin_course() / "exercises").iterdir()):
        if incident in read_variant_lists(folder):
            break
    else:
        raise NotFound(
            f"labkit has no incident {incident!r}", hint=f"one of: {', '.join(INCIDENTS)}"
        )
    lender, offer = Exercise.load(folder), find_offer(incident, folder)
    files = _files(name, incident, evidence_key(offer.drill(0)))
    limits = lender.limits
    files["exercise.toml"] = (
        toml_lines(title=name, minutes=20, images=list(lender.images), needs=list(lender.needs))
        + toml_lines(files=[])
        + "\n[limits]\n"
        + toml_lines(cell_s=limits.cell_s, total_s=limits.total_s, pids=limits.pids)
        + toml_lines(memory=f"{limits.memory_bytes >> 20}m", disk=f"{limits.disk_bytes >> 20}m")
        + variants_table({incident: list(offer.names)})
    )
    return files


def _files(name: str, incident: str, key: str) -> dict[str, str]:
    find, repair = _FIND.format(key=key, incident=incident), f'repair("{incident}", seed)'
    return {
        "solution.ipynb": _notebook(name, incident, find, repair),
        "checks.py": _CHECKS.format(incident=incident),
    }


def _notebook(name: str, incident: str, evidence: str, repair: str) -> str:
    seed = "seed = 0  # Change this only if your instructor asks you to."
    intro = f"# {name}\n\nIn {name}, `%check` shows your points, and `%hint` helps."
    level = "## Level 1: an incident\n\nThis cell builds the scene, and shows a user's report."
    find = (
        "Find the cause before you change anything, and answer the question that ends the report."
    )
    setup = f"%load_ext labkit\n%lab begin {name}\nfrom labkit import answer"
    cells = [
        notebook_cell("markdown", "intro", intro),
        notebook_cell("code", "parameters", seed),
        notebook_cell("code", "setup", setup),
        notebook_cell("markdown", "incident-text", level, tag="level-1"),
        notebook_cell("code", "incident", f"%lab drill incident {incident} --seed {{seed}}"),
        notebook_cell("markdown", "incident-evidence-text", find),
        notebook_cell("code", "incident-evidence", evidence, is_solution=True),
        notebook_cell("markdown", "incident-repair-text", "Repair it. Add cells if you need more."),
        notebook_cell("code", "incident-repair", repair, is_solution=True),
        notebook_cell("code", "check", "%check"),
        notebook_cell("code", "handin", "%handin"),
    ]
    return notebook_text(cells)
