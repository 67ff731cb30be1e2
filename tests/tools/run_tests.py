"""`make test`: run the tests of some tiers, and provide what they need.

make test                                    the quick tier
make test TIER=long                          what CI runs after that
make test TIER=slow ARGS="tests/lab/load -x" other arguments go to pytest
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from tests.support.plugins.tiers import possible_tiers, tier_list
from tests.tools.selection import is_test

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = Path("/var/cache/labkit-tests")  # an ordinary user may be unable to read this clone
PYTEST = ("-m", "pytest", "-q", "-rfE")
# Each worker has labs of its own to fill, so the rate limit is lifted.
BEHIND_MOCK_HUB = ("-m", "tests.support.online", "--pull-limit", "10000")
NO_TESTS = 5


@dataclass(frozen=True)
class Stage:
    """One run of pytest. The browser and the mock Docker Hub need their own."""

    name: str
    files: list[str]
    arguments: tuple[str, ...]
    launcher: tuple[str, ...] = ()


def stages_of(files: list[str], tiers: set[str]) -> list[Stage]:
    """Return the stages that together run the tests of these files."""
    in_browser = [file for file in files if file.startswith("tests/browser/")]
    others = [file for file in files if file not in in_browser]
    stages = [Stage("tests", others, ("--ignore=tests/browser",))]
    # The mock needs root; other users test with stand-ins.
    if os.geteuid() == 0 and tiers != {"quick"}:
        online = [file for file in others if "mark.online" in (ROOT / file).read_text()]
        stages = [
            Stage("tests", others, ("--ignore=tests/browser", "-m", "not online")),
            Stage("mock Docker Hub", online, (*online, "-m", "online"), BEHIND_MOCK_HUB),
        ]
    stages.append(Stage("browser", in_browser, ("tests/browser",)))
    return [stage for stage in stages if stage.files]


def install_packages(*lists: str) -> None:
    """As root, install what these files list. Another user is shown the command."""
    for path in lists:
        subprocess.run([sys.executable, "-m", "labkit.setup.packages", path], cwd=ROOT, check=True)


def with_programs(*names: str) -> str:
    """Install programs of tests/tools/install-programs, and return their part of PATH."""
    subprocess.run([ROOT / "tests/tools/install-programs", PROGRAMS, *names], check=True)
    return ":".join(str(PROGRAMS / name / "bin") for name in names)


def build_mock_images() -> None:
    """The mock Docker Hub builds them at its first start, which would use up a test's time."""
    subprocess.run([sys.executable, *BEHIND_MOCK_HUB, "true"], cwd=ROOT, check=True)


def provide(files: list[str], tiers: set[str]) -> None:
    """Install what these tests need. Without it, they would be skipped."""
    install_packages("tests/apt.txt")
    directories = {file.split("/")[1] for file in files}
    if tiers == {"quick"} or directories <= {"unit"}:
        return
    install_packages("tests/apt-long.txt", *["tests/browser/apt.txt"] * ("browser" in directories))
    if os.geteuid() != 0 or not shutil.which("micromamba"):
        return
    # Debian's own clients are too old.
    programs = ["clients"] if tiers <= {"quick", "long"} else ["clients", "kubernetes"]
    os.environ["PATH"] = f"{with_programs(*programs)}:{os.environ['PATH']}"
    if any(re.search(r"(mark|support)\.online", (ROOT / file).read_text()) for file in files):
        build_mock_images()


def call(command: list[str], environment: dict[str, str] | None = None) -> int:
    process = subprocess.Popen(command, cwd=ROOT, env=environment)
    try:
        return process.wait()
    except KeyboardInterrupt:
        process.wait()  # it has received Ctrl-C too, and needs the time to stop its labs
        raise


def _pytest(stage: Stage, arguments: list[str]) -> int:
    launcher = [sys.executable, *stage.launcher] if stage.launcher else []
    command = [*launcher, sys.executable, *PYTEST, *stage.arguments, *arguments]
    return call(command)


def run(
    plan: list[tuple[str, str, str | None]], arguments: list[str], *, retry: bool = False
) -> int:
    """Run each file, tier and lesson of the plan, and return a status of pytest."""
    files, tiers = sorted({file for file, _, _ in plan}), {tier for _, tier, _ in plan}
    provide(files, tiers)
    statuses = []
    with tempfile.NamedTemporaryFile("w", prefix="plan-", suffix=".json") as plan_file:
        json.dump(plan, plan_file)
        plan_file.flush()
        selection = [f"--plan={plan_file.name}", f"--tier={','.join(sorted(tiers))}"]
        for stage in stages_of(files, tiers):
            parallel = ["-n", "auto", "--dist", "loadfile", *["--cache-clear"] * retry]
            status = _pytest(stage, [*selection, *parallel, *arguments])
            if retry and status == 1:
                print("Retrying the failed tests, one at a time.", flush=True)
                again = [
                    "--retry",
                    "--maxfail=3",
                    "--last-failed",
                    "--last-failed-no-failures=none",
                ]
                status = _pytest(stage, [*selection, *again])
            statuses.append(status)
            if status not in (0, NO_TESTS):
                return status
    return 0 if 0 in statuses else NO_TESTS


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawTextHelpFormatter, allow_abbrev=False
    )
    parser.add_argument("--tier", type=tier_list, default=["quick"])
    parser.add_argument("--retry", action="store_true", help="run failed tests once more")
    args, others = parser.parse_known_args()
    paths = [word for word in others if word.startswith("tests/")]
    for path in paths:
        if not (ROOT / path).exists():
            parser.error(f"there is no {path}. To run a single test, use .venv/bin/pytest.")
    plan = []
    # Not from Git: a downloaded archive has no repository.
    files = (str(path.relative_to(ROOT)) for path in ROOT.glob("tests/**/test_*.py"))
    for file in filter(is_test, files):
        if any(map(Path(file).is_relative_to, paths or ["tests"])):
            plan += [(file, tier, None) for tier in possible_tiers(ROOT, file) & set(args.tier)]
    arguments = [word for word in others if word not in paths]
    status = run(plan, arguments, retry=args.retry)
    if status == NO_TESTS:
        print(f"No test of the tier {','.join(args.tier)} is selected. TIER= names another.")
    elif args.tier == ["quick"]:
        print("Not run: the linters and the longer tests. `make verify` selects them for a change.")
    return status


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
