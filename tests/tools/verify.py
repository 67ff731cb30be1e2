"""`make verify`: run `make check`, and the tests that the difference to main can affect.

Other arguments go to pytest.
"""

from __future__ import annotations

import argparse
import math
import subprocess
import sys
import time
from collections import Counter, defaultdict
from pathlib import Path, PurePosixPath

from tests.support.plugins.scheduling import unit_of
from tests.support.plugins.workers import usable_cores, workers_for
from tests.support.project import Project, find_imports
from tests.support.record import read_record
from tests.tools.run_tests import NO_TESTS, ROOT, run
from tests.tools.selection import Choice, Selector, within_budget

UNCHECKED = (".md", ".ipynb", ".png", ".gif")
CHECK_S = 30
"""With warm caches. The first run of mypy takes minutes."""
START_S = 15
"""For a run of pytest to start its workers and import the tests."""
LISTED = 6


def changed_files(root: Path, base: str) -> list[str]:
    """Return what differs from the commit at which this branch left `base`, committed or not."""
    names = set()
    for command in (
        ["diff", "--name-only", "--no-renames", "--merge-base", "-z", base, "--"],
        ["ls-files", "--others", "--exclude-standard", "-z"],
    ):
        process = subprocess.run(["git", *command], cwd=root, capture_output=True, check=False)
        if process.returncode:
            sys.exit(
                f"Cannot compare with {base}: {process.stderr.decode().strip()}\n"
                'Name another commit: make verify ARGS="--base HEAD~1"'
            )
        names.update(process.stdout.decode().split("\0"))
    return sorted(names - {""})


def default_base(root: Path) -> str:
    """Commits on the local main have not landed yet, if there is a remote one."""
    command = ["git", "rev-parse", "--quiet", "--verify", "origin/main"]
    has_remote = subprocess.run(command, cwd=root, capture_output=True, check=False).returncode == 0
    return "origin/main" if has_remote else "main"


def in_turn(choices: list[Choice]) -> list[list[Choice]]:
    """The unit tests and the near ones run first, because a mistake most likely shows there."""
    first, second = [], []
    for choice in choices:
        is_likely = choice.nearness or choice.is_own or choice.file.startswith("tests/unit/")
        (first if is_likely else second).append(choice)
    return [turn for turn in (first, second) if turn]


def expected_seconds(choices: list[Choice]) -> float:
    """The workers share the tests, but cannot share a file whose tests need one lab."""
    total_s = 0
    for has_browser in (False, True):
        seconds = Counter()
        for choice in choices:
            if choice.file.startswith("tests/browser/") == has_browser:
                seconds[choice.file] += choice.seconds
        if seconds:
            workers = workers_for(is_busy=has_browser)
            whole = [seconds[file] for file in seconds if unit_of(f"{file}::test") == file]
            total_s += START_S + max([seconds.total() / workers, *whole])
    return total_s


def minutes(seconds: float) -> str:
    return f"{math.ceil(seconds / 60)} min"


def places(choices: list[Choice]) -> str:
    """Name a few files, or else their directories."""
    files = sorted({choice.file.removeprefix("tests/") for choice in choices})
    if len(files) <= LISTED // 2:
        return ", ".join(files)
    counts = Counter("/".join(PurePosixPath(file).parent.parts[:2]) for file in files)
    names = [f"{directory} ({count})" for directory, count in counts.most_common(LISTED)]
    return ", ".join(names) + (" and others" if len(counts) > LISTED else "")


def describe(taken: list[Choice], left: list[Choice]) -> list[str]:
    by_reason = defaultdict(list)
    for choice in taken:
        by_reason[choice.reason].append(choice)
    lines = []
    for reason, choices in sorted(by_reason.items(), key=lambda item: -len(item[1])):
        count = len({choice.file for choice in choices})
        lines += [f"{count:5} of the test files {reason}", f"        {places(choices)}"]
    if left:
        cost = minutes(expected_seconds(left))
        lines.append(
            f"Left to a release or the nightly run, unless you give ARGS=--all: about {cost}"
        )
        lines.append(f"        {places(left)}")
    return lines


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, allow_abbrev=False)
    parser.add_argument("--base", default=default_base(ROOT), help="compare with this commit")
    parser.add_argument("--list", action="store_true", help="name each test file, and run nothing")
    parser.add_argument("--all", action="store_true", help="leave out no costly test")
    args, pytest_arguments = parser.parse_known_args()
    start = time.monotonic()
    changes = changed_files(ROOT, args.base)
    if not changes:
        print(f'Nothing differs from {args.base}. For the last commit: ARGS="--base HEAD~1"')
        return 0
    choices = Selector(Project(ROOT, find_imports(ROOT)), read_record(ROOT)).choose(changes)
    taken, left = (choices, []) if args.all else within_budget(choices, workers_for(is_busy=False))
    is_checked = not all(changed.endswith(UNCHECKED) for changed in changes)
    more = f" and {len(changes) - LISTED} more" if len(changes) > LISTED else ""
    print(f"Changed since {args.base}: {', '.join(changes[:LISTED])}{more}")
    print(*describe(taken, left), sep="\n")
    expected = minutes(sum(map(expected_seconds, in_turn(taken))) + CHECK_S * is_checked)
    print(f"Expected: {expected} on {usable_cores()} cores{', with make check' * is_checked}.")
    if args.list:
        for choice in sorted(taken, key=lambda choice: choice.file):
            print(choice.file, choice.tier, choice.lesson or "")
        return 0
    sys.stdout.flush()
    if is_checked and subprocess.call([ROOT / "tests/tools/check"]):
        return 1
    plans = [[(c.file, c.tier, c.lesson) for c in choices] for choices in in_turn(taken)]
    has_passed = all(run(plan, pytest_arguments) in (0, NO_TESTS) for plan in plans)
    print(f"{'Passed' if has_passed else 'FAILED'} after {minutes(time.monotonic() - start)}.")
    return 0 if has_passed else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
