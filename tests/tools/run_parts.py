"""`make test-release`: run the parts that have not passed with their inputs as they are now.

An interrupted part of pytest goes on where it stopped. A part with a failure starts again from its
beginning, so a pass never contains a retry. A changed lesson repeats only its own runs.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections import Counter
from dataclasses import asdict, dataclass, field
from pathlib import Path

from labkit.base.files.stored_file import lock_file, replace_file
from tests.support.plugins.scheduling import read_journal
from tests.support.project import project_files
from tests.support.record import RECORD
from tests.support.seed import SEED
from tests.tools.parts import PARTS, RELEASE, Part
from tests.tools.run_tests import (
    NO_TESTS,
    PROGRAMS,
    ROOT,
    build_mock_images,
    call,
    install_packages,
    with_programs,
)
from tests.tools.settings import LESSONS

RESULTS = ROOT / "build/test-all"
LIMIT_MINUTES = 30


@dataclass
class Result:
    revision: str = ""
    state: str = "not run"
    seconds: float = 0
    inputs: dict[str, str] = field(default_factory=dict)

    @classmethod
    def read(cls, part: Part) -> Result:
        path = RESULTS / f"{part.name}.json"
        return cls(**json.loads(path.read_text())) if path.exists() else cls()

    def write(self, part: Part) -> None:
        replace_file(RESULTS / f"{part.name}.json", json.dumps(asdict(self)), mode=0o644)


def journal_of(part: Part) -> Path:
    return RESULTS / f"{part.name}.journal"


def current_revision() -> str:
    command = ["git", "describe", "--always", "--abbrev=8", "--dirty=+", "--exclude=*"]
    return subprocess.check_output(command, cwd=ROOT, text=True).strip()


def hash_files() -> dict[str, str]:
    names = [name for name in project_files(ROOT) if name != RECORD]
    return {name: hashlib.sha256((ROOT / name).read_bytes()).hexdigest() for name in names}


def inputs_of(part: Part, files: dict[str, str]) -> dict[str, str]:
    inputs = {"its command": part.command, "the seed": str(SEED)}
    for name, digest in files.items():
        if not name.startswith(part.unread):
            inputs[name] = digest
    return inputs


def changed_inputs(part: Part, files: dict[str, str]) -> list[str]:
    """Return the inputs that were added, removed or changed since the part's latest run."""
    difference = inputs_of(part, files).items() ^ Result.read(part).inputs.items()
    return sorted({name for name, _ in difference})


def lesson_of(path: str) -> str:
    """Return the name of the chapter or exercise that a file belongs to, or an empty text."""
    for lesson in LESSONS:
        if path.startswith((f"{lesson}.", f"{lesson}/")):
            return Path(lesson).name
    return ""


def valid_outcomes(part: Part, changes: list[str]) -> dict[str, str]:
    """Return the outcomes of the part's latest run that still count."""
    outcomes = read_journal(journal_of(part))
    for path in changes:
        lesson = lesson_of(path)
        if not (part.is_per_lesson and lesson):
            return {}
        outcomes = {test: outcome for test, outcome in outcomes.items() if lesson not in test}
    is_retry = Result.read(part).state == "FAILED" and not changes
    return {} if is_retry or "failed" in outcomes.values() else outcomes


def select(names: list[str]) -> list[Part]:
    """Return the parts with these names; `slow-lab` stands for `slow-lab-1` and so on."""
    selected = []
    for name in names:
        matches = [part for part in PARTS if re.fullmatch(rf"{re.escape(name)}(-\d+)?", part.name)]
        if not matches:
            sys.exit(
                f"There is no part {name!r}. `make test-release ARGS='--all --list'` lists them."
            )
        selected += matches
    return selected


def execute(part: Part, *, record: bool) -> bool:
    """Install what a part needs, run it, and return whether all of that succeeded."""
    install_packages(*part.packages)
    if part.needs_kernel and call(["make", "kernel"]):
        return False
    programs = with_programs(*part.programs)
    path = [str(Path(sys.executable).parent), programs, os.environ["PATH"]]
    environment = {**os.environ, "PATH": ":".join(filter(None, path)), "LABKIT_OFFLINE": "images"}
    if "docker" in part.programs:
        environment["DOCKER_CONFIG"] = str(PROGRAMS / "docker/config")
    values = {"programs": programs, "journal": journal_of(part)}
    command = [word.format(**values) for word in shlex.split(part.command)]
    if record and part.can_record:
        command.append("--record")
    accepted = [0, NO_TESTS] if read_journal(journal_of(part)) else [0]
    return call(command, environment) in accepted


def has_passed(part: Part, files: dict[str, str]) -> bool:
    return Result.read(part).state == "passed" and not changed_inputs(part, files)


def run(part: Part, revision: str, files: dict[str, str], *, record: bool = False) -> None:
    if has_passed(part, files):
        return
    outcomes = valid_outcomes(part, changed_inputs(part, files))
    lines = [f"{outcome} {test}\n" for test, outcome in outcomes.items()]
    journal_of(part).write_text("".join(lines))
    seconds = Result.read(part).seconds if outcomes else 0
    result = Result(revision, "unfinished", seconds, inputs_of(part, files))
    result.write(part)
    print(f"\n== {part.name}", flush=True)
    start = time.monotonic()
    try:
        result.state = "passed" if execute(part, record=record) else "FAILED"
    finally:
        result.seconds += time.monotonic() - start
        result.write(part)


def describe(part: Part, files: dict[str, str]) -> str:
    result = Result.read(part)
    line = f"{part.name:20}{result.state:12}"
    if result.revision:
        counts = Counter(read_journal(journal_of(part)).values())
        line += f"{result.revision:11}{result.seconds / 60:5.1f} min  "
        line += ", ".join(f"{count} {outcome}" for outcome, count in counts.most_common())
        if changes := changed_inputs(part, files):
            line += f" (outdated: {len(changes)} of its inputs changed, such as {changes[0]})"
    if result.seconds > LIMIT_MINUTES * 60:
        line += f" (over {LIMIT_MINUTES} minutes: divide it in tests/tools/parts.py)"
    return line.rstrip()


def prepare() -> None:
    """Install what most parts need."""
    install_packages("tests/apt.txt", "tests/apt-long.txt")
    pip = [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    peers = ["--constraint=constraints.txt", "distributed", "nbgrader"]
    subprocess.run([*pip, *peers], cwd=ROOT, check=True)
    build_mock_images()


def run_all(parts: list[Part], *, record: bool) -> None:
    RESULTS.mkdir(parents=True, exist_ok=True)
    with open(RESULTS / "lock", "w") as lock:
        if not lock_file(lock, timeout_s=0):
            sys.exit("`make test-release` is already running in this clone. Wait until it ends.")
        prepare()
        for part in parts:
            run(part, current_revision(), hash_files(), record=record)


def report(parts: list[Part]) -> bool:
    """Print each part's latest result, and return whether all have passed."""
    files = hash_files()
    for part in parts:
        print(describe(part, files))
    passed = sum(has_passed(part, files) for part in parts)
    minutes = sum(Result.read(part).seconds for part in parts) / 60
    print(f"{passed} of {len(parts)} parts pass at {current_revision()}; {minutes:.0f} min in all")
    return passed == len(parts)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="PART")
    parser.add_argument("--list", action="store_true", help="only show each part's latest result")
    parser.add_argument("--all", action="store_true", help="also the parts of the nightly run")
    parser.add_argument("--record", action="store_true", help="renew what `make verify` selects by")
    args = parser.parse_args()
    parts = select(args.names) or (PARTS if args.all else RELEASE)
    if args.list:
        report(parts)
        return 0
    if os.geteuid() != 0:
        sys.exit("This needs root. An ordinary user can run `make test TIER=quick,long,release`.")
    try:
        run_all(parts, record=args.record)
    except KeyboardInterrupt:
        sys.exit("\nInterrupted. The same command goes on from here.")
    except subprocess.CalledProcessError:
        sys.exit("Cannot install what the tests need; the reason is above.")
    print()
    return 0 if report(parts) else 1


if __name__ == "__main__":
    sys.exit(main())
