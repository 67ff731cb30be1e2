"""The parts of `make test-all`, which together contain every test.

A part should take under 30 minutes on two cores. Give one that takes longer more shards.
"""

from __future__ import annotations

import shlex
from dataclasses import dataclass, replace

PYTEST = "python -m pytest -q -rfE --dist loadfile --max-worker-restart=0 --listed-skips"
# Each worker has labs of its own to fill, so the rate limit is lifted.
BEHIND_MOCK_HUB = "python -m tests.online --pull-limit 10000"
SHORT_DOCKER = " ".join(f"chapter:{number:02}" for number in (0, 2, 5, 7, 8, 9, 10, 25))
AS_USER = "python tests/rootless/as_user.py --path {programs}"
COURSE = "python -m tests.rootless.course --listed-skips"


@dataclass(frozen=True)
class Part:
    name: str
    command: str
    """In a command, {programs} stands for the directories of `programs`, as in PATH."""
    programs: tuple[str, ...] = ("clients", "kubernetes")
    """Names for tests/install-programs, in the order of PATH."""
    targets: tuple[str, ...] = ()
    """Further targets of the Makefile that install what it needs."""

    @property
    def is_pytest(self) -> bool:
        return PYTEST in self.command


def shards(count: int, part: Part) -> list[Part]:
    parts = []
    for number in range(1, count + 1):
        command = f"{part.command} --shard {number}/{count}"
        parts.append(replace(part, name=f"{part.name}-{number}", command=command))
    return parts


def pytest(paths: str, *, without: str = "", workers: int = 3) -> str:
    """Return the command for paths below tests/."""
    arguments = [f"tests/{path}" for path in paths.split()]
    arguments += [f"--ignore=tests/{path}" for path in without.split()]
    return f"{PYTEST} -n {workers} {shlex.join(arguments)}"


def course(options: str, items: str) -> str:
    return f"{AS_USER} {options} {COURSE} {items}"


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
NOT_SYSTEM = f"unit sim wire notebooks browser platforms readme {REAL_TOOLS}"

PARTS = [
    Part("check", "make check WERROR=ON", programs=()),
    Part("unit", pytest("unit sim", workers=2)),
    *shards(3, Part("system", pytest(".", without=NOT_SYSTEM))),
    *shards(4, Part("wire", pytest("wire", without=f"{DRILLS} {PROJECT} {OWN_KERNEL}"))),
    *shards(5, Part("drills", pytest(DRILLS, workers=4))),
    *shards(2, Part("project", pytest(PROJECT, workers=4))),
    *shards(2, Part("lessons", f"{BEHIND_MOCK_HUB} {pytest('notebooks', workers=4)} -m online")),
    *shards(10, Part("notebooks", f"{pytest('notebooks', workers=4)} -m 'not online'")),
    *shards(4, Part("browser", pytest("browser", without=HUB, workers=2), targets=BROWSER)),
    Part("site", "make site CHAPTERS=01", programs=()),
    Part("hub", pytest(HUB, workers=0), programs=("hub",), targets=("packages-browser",)),
    *shards(2, Part("real-tools", pytest(REAL_TOOLS), programs=REAL_PROGRAMS)),
    *shards(5, Part("rootless", course("--online", "chapter rehearsal milestone"))),
    *shards(
        2,
        Part("rootless-offline", course("--downloads", "chapter:03 solution drill:in_a_terminal")),
    ),
    Part("one-id", f"{AS_USER} --one-id --online python -m tests.rootless.course {SHORT_DOCKER}"),
    Part("rootless-network", "make test-rootless ITEMS='--listed-skips containers'", programs=()),
    Part("as-user", f"{AS_USER} --mock-network python -m pytest -q --listed-skips {USER_TESTS}"),
    Part("cgroup-v2", course("--cgroup-v2 --downloads", "containers rehearsal:03")),
    *shards(2, Part("readme", pytest("readme", workers=0))),
    Part("confined", course("--confined --one-id --online", CONFINED_ITEMS)),
    Part("debian-13", ".ci/debian-13", programs=()),
    *shards(3, Part("platforms", pytest("platforms", workers=0), targets=("packages-platforms",))),
    Part("vm", "make test-vm", programs=()),
    # These come last, because later tests would find the built kernel instead of Debian's.
    Part("kernel", "make kernel", programs=()),
    *shards(5, Part("own-kernel", pytest(OWN_KERNEL, workers=2), targets=("kernel",))),
]
