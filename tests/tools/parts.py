"""The parts of `make test-release`, and the further ones with which they contain every test.

A part should take under 30 minutes on two cores. Give one that takes longer more shards.
`python3 -m tests.tools.parts release` (or `all`) prints their names, for the workflows' matrix.
"""

from __future__ import annotations

import argparse
import json
import shlex
from dataclasses import dataclass, replace

from tests.support.seed import SEED
from tests.tools.settings import SETTINGS, VARIABLE, WITH_MISTAKES

PYTEST = "python -m pytest -q -rfE --tb=short --dist loadfile --max-worker-restart=0 --listed-skips"
# Each worker has labs of its own to fill, so the rate limit is lifted.
BEHIND_MOCK_HUB = "python -m tests.support.online --pull-limit 10000"
AS_USER = "python -m tests.tools.rootless.as_user --path {programs}"
COURSE = "python -m tests.tools.rootless.course"

# Starts of paths.
MANUAL = ("docs/", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md")
WORKFLOWS = (".ci/", ".github/")
PROSE = (*MANUAL, *WORKFLOWS, "README.md")
OTHER_TESTS = ("tests/bench/", "tests/browser/", "tests/lab/", "tests/unit/")
NOT_FOR_LABS = (*PROSE, "tests/bench/", "tests/browser/")


@dataclass(frozen=True)
class Part:
    name: str
    command: str
    """In a command, {programs} stands for the directories of `programs`, as in PATH, and
    {journal} for the file with each test's outcome."""
    programs: tuple[str, ...] = ("clients", "kubernetes")
    """Names for tests/tools/install-programs, in the order of PATH."""
    packages: tuple[str, ...] = ()
    """Further lists of OS packages."""
    needs_kernel: bool = False
    unread: tuple[str, ...] = PROSE
    """Starts of the paths whose change leaves a pass valid. Every other file is an input."""
    is_per_lesson: bool = False
    """Whether each test is about one lesson, and has its name in its ID."""

    @property
    def is_pytest(self) -> bool:
        return PYTEST in self.command

    @property
    def can_record(self) -> bool:
        """`--record` needs workers, and this clone rather than an ordinary user's copy."""
        return self.is_pytest and AS_USER not in self.command and " -n 0 " not in self.command


def shards(count: int, part: Part) -> list[Part]:
    parts = []
    for number in range(1, count + 1):
        command = f"{part.command} --shard {number}/{count}"
        parts.append(replace(part, name=f"{part.name}-{number}", command=command))
    return parts


def pytest(tiers: str, paths: str, *, without: str = "", workers: int | str = "auto") -> str:
    """Return the command for paths below tests/, without the tests for the mock Docker Hub."""
    arguments = [f"tests/{path}" for path in paths.split()]
    arguments += [f"--ignore=tests/{path}" for path in without.split()]
    options = f"--journal={{journal}} -n {workers} --tier {tiers} -m 'not online'"
    return f"{PYTEST} {options} {shlex.join(arguments)}"


def online(tiers: str, paths: str) -> str:
    return f"{BEHIND_MOCK_HUB} {pytest(tiers, paths).replace('not online', 'online')}"


def course(options: str, items: str) -> str:
    return f"{AS_USER} {options} {COURSE} --listed-skips {items}"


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
        " -p no:cacheprovider --machine-network tests/course/in_a_setting.py"
    )
    if name == WITH_MISTAKES:
        command = online("long,release", "course")
    return Part(name, command, unread=PROSE + OTHER_TESTS, is_per_lesson=True)


def milestones(name: str, options: str, *, turn: int) -> Part:
    """Return a part with every second milestone. They all use the same images, so each runs either
    on stand-ins or behind the mock Docker Hub, as the seed decides."""
    share = f"milestone --shard {(SEED + turn) % 2 + 1}/2"
    return Part(name, course(options, share), unread=PROSE + OTHER_TESTS)


BROWSER = ("tests/browser/apt.txt",)
# Outside tests/unit, only these run commands that they read from README or the manual.
DOCUMENTED = "course/docs"
HUB = "browser/jupyter/test_jupyterhub.py"
OWN_KERNEL = " ".join(f"lab/daemon/uml/test_{name}.py" for name in ("moving", "own_kernel", "pod"))
SHORT_DOCKER = " ".join(f"chapter:{number:02}" for number in (0, 2, 5, 7, 8, 9, 10, 25))
CONFINED_ITEMS = "chapter:08 chapter:13 chapter:17 rehearsal:25 rehearsal:build-runtime"
OFFLINE_ITEMS = "chapter:03 solution drill:in_a_terminal"
USER_TESTS = (
    "-p no:cacheprovider -k an_ordinary_users "
    "tests/lab/host/isolation/machine/test_outbound.py tests/lab/daemon/uml/test_moving.py"
)
WITH_A_LAB = pytest("quick,long", "lab course external", without=DOCUMENTED)

RELEASE = [
    Part("check", "make check WERROR=ON", programs=(), unread=()),
    Part("unit", pytest("quick,long,release", f"unit {DOCUMENTED}"), unread=()),
    Part("labs", WITH_A_LAB, unread=NOT_FOR_LABS),
    Part("walks", pytest("quick,long,release", "browser"), packages=BROWSER),
    *map(lessons, SETTINGS),
    Part(
        "readme", pytest("release", "external", workers=2), unread=MANUAL + WORKFLOWS + OTHER_TESTS
    ),
    milestones("milestones", "--downloads", turn=0),
    milestones("milestones-online", "--online", turn=1),
    Part(
        "release-lab",
        pytest("release", "lab"),
        programs=("clients", "kubernetes", "docker"),  # the last for buildx and Compose
        unread=NOT_FOR_LABS,
    ),
    Part("release-online", online("release", "lab"), unread=NOT_FOR_LABS),
    Part("release-course", pytest("release", "course", without=DOCUMENTED), unread=NOT_FOR_LABS),
]
PARTS = [
    *RELEASE,
    Part("slow-unit", pytest("slow", "unit external/native"), unread=()),
    *shards(14, Part("slow-lab", pytest("slow", "lab", without=OWN_KERNEL))),
    *shards(12, Part("slow-course", pytest("slow", "course"), unread=())),
    *shards(
        4, Part("slow-browser", pytest("slow", "browser", without=HUB), packages=BROWSER, unread=())
    ),
    Part("site", "make site CHAPTERS=01", programs=(), unread=()),
    Part("dist", "make dist", programs=(), unread=()),
    Part("hub", pytest("slow", HUB, workers=0), programs=("hub",), packages=BROWSER),
    *shards(
        2,
        Part(
            "real-tools",
            pytest("slow", "external/daemon external/notebooks"),
            programs=("docker", "clients", "kubernetes"),
        ),
    ),
    *shards(5, Part("rootless", course("--online", "chapter rehearsal"))),
    *shards(2, Part("rootless-offline", course("--downloads", OFFLINE_ITEMS))),
    Part("one-id", f"{AS_USER} --one-id --online {COURSE} {SHORT_DOCKER}"),
    Part("rootless-containers", course("--downloads", "containers")),
    Part("rootless-outbound", f"{AS_USER} --mock-network python -m tests.tools.rootless.outbound"),
    Part("late-network", f"{AS_USER} --online sh tests/tools/rootless/late_network.sh"),
    Part("as-user", f"{AS_USER} --mock-network python -m pytest -q --listed-skips {USER_TESTS}"),
    Part("cgroup-v2", course("--cgroup-v2 --downloads", "containers rehearsal:03")),
    Part("confined", course("--confined --one-id --online", CONFINED_ITEMS)),
    Part("debian-13", ".ci/debian-13", programs=(), unread=()),
    *shards(
        3,
        Part(
            "platforms",
            pytest("slow", "external/setup external/docs", workers=0),
            packages=("tests/external/setup/apt.txt",),
        ),
    ),
    Part("vm", "python tests/tools/vm/run.py", programs=(), packages=("tests/tools/vm/apt.txt",)),
    # These come last, because later tests would find the built kernel instead of Debian's.
    *shards(5, Part("own-kernel", pytest("quick,long,slow", OWN_KERNEL), needs_kernel=True)),
]
SELECTIONS = {"release": RELEASE, "all": PARTS}

if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Print the names of parts as a JSON list.")
    parser.add_argument("selection", choices=SELECTIONS)
    print(json.dumps([part.name for part in SELECTIONS[parser.parse_args().selection]]))
