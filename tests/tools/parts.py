"""The parts of `make test-every-part`, which together contain every test, and those of a release.

A part should take under 30 minutes on two cores. Give one that takes longer more shards.
`python3 -m tests.tools.parts release` (or `all`) prints their names, for the workflows' matrix.
"""

from __future__ import annotations

import argparse
import json
import shlex
from dataclasses import dataclass, replace

from tests.tools.settings import SETTINGS, VARIABLE, WITH_MISTAKES

PYTEST = "python -m pytest -q -rfE --tb=short --dist loadfile --max-worker-restart=0 --listed-skips"
# Each worker has labs of its own to fill, so the rate limit is lifted.
BEHIND_MOCK_HUB = "python -m tests.online --pull-limit 10000"
SHORT_DOCKER = " ".join(f"chapter:{number:02}" for number in (0, 2, 5, 7, 8, 9, 10, 25))
AS_USER = "python tests/rootless/as_user.py --path {programs}"
COURSE = "python -m tests.rootless.course --listed-skips"

# Starts of paths.
MANUAL = ("docs/", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md")
PROSE = (*MANUAL, "README.md")
OTHER_TESTS = tuple(
    f"tests/{name}/" for name in ("bench", "browser", "differential", "system", "unit", "wire")
)


@dataclass(frozen=True)
class Part:
    name: str
    command: str
    """In a command, {programs} stands for the directories of `programs`, as in PATH, and
    {journal} for the file with each test's outcome."""
    programs: tuple[str, ...] = ("clients", "kubernetes")
    """Names for tests/install-programs, in the order of PATH."""
    targets: tuple[str, ...] = ()
    """Further targets of the Makefile that install what it needs."""
    unread: tuple[str, ...] = PROSE
    """Starts of the paths whose change leaves a pass valid. Every other file is an input."""
    is_per_lesson: bool = False
    """Whether each test is about one lesson, and has its name in its ID."""

    @property
    def is_pytest(self) -> bool:
        return PYTEST in self.command


def shards(count: int, part: Part) -> list[Part]:
    parts = []
    for number in range(1, count + 1):
        command = f"{part.command} --shard {number}/{count}"
        parts.append(replace(part, name=f"{part.name}-{number}", command=command))
    return parts


def pytest(paths: str, *, without: str = "", workers: int | str = "auto") -> str:
    """Return the command for paths below tests/."""
    arguments = [f"tests/{path}" for path in paths.split()]
    arguments += [f"--ignore=tests/{path}" for path in without.split()]
    return f"{PYTEST} --journal={{journal}} -n {workers} {shlex.join(arguments)}"


def course(options: str, items: str) -> str:
    return f"{AS_USER} {options} {COURSE} {items}"


def lessons(name: str) -> Part:
    """Return the part that runs the lessons of one setting."""
    setting = SETTINGS[name]
    options = ["--journal={journal}", "--online" if setting.images == "hub" else "--router"]
    if setting.user == "root":
        options.append("--root")
    if setting.kernel == "own":
        options += ["--confined", "--one-id"]
    if setting.client == "labkit":
        options.append("--no-clients")
    command = (
        f"{AS_USER} {' '.join(options)} env {VARIABLE}={name} {PYTEST} -n auto"
        " -p no:cacheprovider --machine-network tests/notebooks/in_a_setting.py"
    )
    if name == WITH_MISTAKES:
        command = f"{BEHIND_MOCK_HUB} {pytest('notebooks')} -m online"
    return Part(name, command, unread=PROSE + OTHER_TESTS, is_per_lesson=True)


DRILLS = "wire/test_drills.py wire/test_drills_across_a_stop.py"
PROJECT, HUB = "wire/test_project.py", "browser/test_jupyterhub.py"
OWN_KERNEL = "wire/test_moving.py wire/test_own_kernel.py wire/test_pod.py"
REAL_TOOLS = "differential real_tools"
REAL_PROGRAMS = ("docker", "clients", "kubernetes")
USER_TESTS = (
    "-p no:cacheprovider -k an_ordinary_users "
    "tests/system/host/machine/test_outbound.py tests/wire/test_moving.py"
)
CONFINED_ITEMS = "chapter:08 chapter:13 chapter:17 rehearsal:25 rehearsal:build-runtime"
BROWSER = ("packages-browser", ".venv/.site")
# A directory that no other part names belongs to the part "system".
NOT_SYSTEM = f"unit sim faults wire notebooks browser platforms readme {REAL_TOOLS}"
# Outside tests/unit, only these run commands that they read from README or the manual.
DOCUMENTED = "notebooks/test_documented_commands.py"
UPGRADE = "notebooks/test_upgrade.py"
# What guards a mark: each variant in a lab, each variant in the grader, and the recorded answers.
VARIANTS = "wire/test_incidents.py wire/test_lazy_repairs.py"
VARIANTS_ONLINE = f"{BEHIND_MOCK_HUB} {pytest('wire/test_incidents.py')}"
VARIANT_MARKS = "notebooks/test_incident_levels.py"
ANSWERS = "notebooks/test_exercise_answers.py notebooks/test_task_answers.py"
LOST_WRITES = "wire/test_lost_write_matrix.py"
ENTRY_POINTS = "wire/test_entry_points.py"
NOT_WIRE = f"{DRILLS} {PROJECT} {OWN_KERNEL} {VARIANTS} {LOST_WRITES} {ENTRY_POINTS}"
NOT_NOTEBOOKS = f"{DOCUMENTED} {UPGRADE} {VARIANT_MARKS} {ANSWERS}"
# The other comparisons with recorded answers need no lab, and are among the unit tests.
RECORDED = (
    "wire/test_buildkit.py::test_dockerfiles_build_as_docker_engine_was_recorded_building_them "
    "wire/test_swarm_failures.py::test_every_difference_from_the_recording_has_a_reason "
    "wire/test_kube_real_nodes.py::test_every_difference_from_the_recording_has_a_reason "
    "wire/test_swarm_recorded.py"
)
NOT_FOR_LABS = (*PROSE, "tests/bench/", "tests/browser/")
WITH_A_LAB = pytest(".", without=f"unit sim browser {DOCUMENTED}")

# The first four contain the quick and long tiers, apart from the lessons.
RELEASE = [
    Part("check", "make check WERROR=ON", programs=(), unread=()),
    Part("unit", pytest(f"unit sim {DOCUMENTED}"), unread=()),
    Part("labs", f"{WITH_A_LAB} --tier quick,long -m 'not online'", unread=NOT_FOR_LABS),
    Part("walks", f"{pytest('browser')} --tier long", targets=("packages-browser",)),
    *map(lessons, SETTINGS),
    Part("readme", pytest("readme", workers=0), unread=MANUAL + OTHER_TESTS),
    Part("recorded", pytest(RECORDED)),
    Part("entry-points", pytest(ENTRY_POINTS), unread=NOT_FOR_LABS),
    *shards(4, Part("upgrade", pytest(UPGRADE), unread=PROSE + OTHER_TESTS)),
    *shards(3, Part("variants", pytest(VARIANTS), unread=NOT_FOR_LABS)),
    *shards(2, Part("variants-online", VARIANTS_ONLINE, unread=NOT_FOR_LABS)),
    Part("milestones", course("--downloads", "milestone"), unread=PROSE + OTHER_TESTS),
    Part("milestones-online", course("--online", "milestone"), unread=PROSE + OTHER_TESTS),
    *shards(4, Part("variant-marks", pytest(VARIANT_MARKS), unread=PROSE + OTHER_TESTS)),
    *shards(2, Part("answers", pytest(ANSWERS), unread=PROSE + OTHER_TESTS)),
    *shards(2, Part("lost-writes", pytest(LOST_WRITES), unread=NOT_FOR_LABS)),
    *shards(5, Part("faults", pytest("faults"), unread=NOT_FOR_LABS)),
]
PARTS = [
    *RELEASE,
    *shards(3, Part("system", pytest(".", without=NOT_SYSTEM))),
    *shards(4, Part("wire", pytest("wire", without=NOT_WIRE))),
    *shards(5, Part("drills", pytest(DRILLS))),
    *shards(2, Part("project", pytest(PROJECT))),
    *shards(8, Part("notebooks", f"{pytest('notebooks', without=NOT_NOTEBOOKS)} -m 'not online'")),
    *shards(4, Part("browser", pytest("browser", without=HUB), targets=BROWSER, unread=())),
    Part("site", "make site CHAPTERS=01", programs=(), unread=()),
    Part("dist", "make dist", programs=(), unread=()),
    Part("hub", pytest(HUB, workers=0), programs=("hub",), targets=("packages-browser",)),
    *shards(2, Part("real-tools", pytest(REAL_TOOLS), programs=REAL_PROGRAMS)),
    *shards(5, Part("rootless", course("--online", "chapter rehearsal"))),
    *shards(
        2,
        Part("rootless-offline", course("--downloads", "chapter:03 solution drill:in_a_terminal")),
    ),
    Part("one-id", f"{AS_USER} --one-id --online python -m tests.rootless.course {SHORT_DOCKER}"),
    Part("rootless-network", "make test-rootless ITEMS='--listed-skips containers'", programs=()),
    Part("as-user", f"{AS_USER} --mock-network python -m pytest -q --listed-skips {USER_TESTS}"),
    Part("cgroup-v2", course("--cgroup-v2 --downloads", "containers rehearsal:03")),
    Part("confined", course("--confined --one-id --online", CONFINED_ITEMS)),
    Part("debian-13", ".ci/debian-13", programs=(), unread=()),
    *shards(3, Part("platforms", pytest("platforms", workers=0), targets=("packages-platforms",))),
    Part("vm", "make test-vm", programs=()),
    # These come last, because later tests would find the built kernel instead of Debian's.
    Part("kernel", "make kernel", programs=()),
    *shards(5, Part("own-kernel", pytest(OWN_KERNEL), targets=("kernel",))),
]
SELECTIONS = {"release": RELEASE, "all": PARTS}

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Print the names of parts as a JSON list.")
    parser.add_argument("selection", choices=SELECTIONS)
    print(json.dumps([part.name for part in SELECTIONS[parser.parse_args().selection]]))
