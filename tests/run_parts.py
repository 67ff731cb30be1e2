"""Run the parts of `make test-all` that have not passed with the files as they are now.

An interrupted part of pytest goes on where it stopped. A part with a failure starts again from its
beginning, so a pass never contains a retry.
"""

from __future__ import annotations

import argparse
import fcntl
import hashlib
import json
import os
import re
import shlex
import subprocess
import sys
import time
from collections import Counter
from dataclasses import asdict, dataclass
from pathlib import Path

from labkit.base.stored_file import replace_file
from tests.parts import PARTS, Part
from tests.scheduling import read_journal
from tests.seed import SEED

ROOT = Path(__file__).resolve().parents[1]
RESULTS = ROOT / "build/test-all"
PROGRAMS = Path("/var/cache/labkit-tests")  # an ordinary user may be unable to read this clone
LIMIT_MINUTES = 30


@dataclass
class Result:
    revision: str = ""
    state: str = "not run"
    seconds: float = 0

    @classmethod
    def read(cls, part: Part) -> Result:
        path = RESULTS / f"{part.name}.json"
        return cls(**json.loads(path.read_text())) if path.exists() else cls()

    def write(self, part: Part) -> None:
        replace_file(RESULTS / f"{part.name}.json", json.dumps(asdict(self)), mode=0o644)


def journal_of(part: Part) -> Path:
    return RESULTS / f"{part.name}.journal"


def current_revision() -> str:
    """Return the commit, with a hash of the uncommitted changes and a seed other than the usual."""

    def git(*arguments: str) -> bytes:
        return subprocess.check_output(["git", *arguments], cwd=ROOT)

    revision = git("rev-parse", "--short=8", "HEAD").decode().strip()
    changes = git("diff", "--binary", "HEAD")
    for name in git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0"):
        path = ROOT / os.fsdecode(name)
        if path.is_file():
            changes += name + path.read_bytes()
    if changes:
        revision += f"+{hashlib.sha256(changes).hexdigest()[:6]}"
    return revision if SEED == 1 else f"{revision} seed {SEED}"


def select(names: list[str]) -> list[Part]:
    """Return the parts with these names; `wire` stands for `wire-1`, `wire-2` and so on."""
    selected = []
    for name in names:
        matches = [part for part in PARTS if re.fullmatch(rf"{re.escape(name)}(-\d+)?", part.name)]
        if not matches:
            sys.exit(f"There is no part {name!r}. `make test-all PARTS=--list` lists them.")
        selected += matches
    return selected or PARTS


def execute(part: Part) -> bool:
    """Install what a part needs, run it, and return whether all of that succeeded."""
    programs = [str(PROGRAMS / name / "bin") for name in part.programs]
    path = [str(Path(sys.executable).parent), *programs, os.environ["PATH"]]
    environment = {**os.environ, "PATH": ":".join(path), "LABKIT_OFFLINE": "images"}
    if "docker" in part.programs:
        environment["DOCKER_CONFIG"] = str(PROGRAMS / "docker/config")
    if part.targets and subprocess.call(["make", *part.targets], cwd=ROOT):
        return False
    if subprocess.call([ROOT / "tests/install-programs", PROGRAMS, *part.programs]):
        return False
    command = shlex.split(part.command.format(programs=":".join(programs)))
    accepted = [0]
    if part.is_pytest:
        command.append(f"--journal={journal_of(part)}")
        if read_journal(journal_of(part)):
            accepted.append(5)  # no test is left
    process = subprocess.Popen(command, cwd=ROOT, env=environment)
    try:
        return process.wait() in accepted
    except KeyboardInterrupt:
        process.wait()  # it has received Ctrl-C too, and needs the time to stop its labs
        raise


def run(part: Part, revision: str) -> None:
    result = Result.read(part)
    if (result.revision, result.state) == (revision, "passed"):
        return
    is_interrupted = (result.revision, result.state) == (revision, "unfinished")
    outcomes = read_journal(journal_of(part)).values()
    if not is_interrupted or not outcomes or "failed" in outcomes:
        journal_of(part).unlink(missing_ok=True)
        result = Result(revision, "unfinished")
        result.write(part)
    print(f"\n== {part.name}", flush=True)
    start = time.monotonic()
    try:
        result.state = "passed" if execute(part) else "FAILED"
    finally:
        result.seconds += time.monotonic() - start
        result.write(part)


def describe(part: Part) -> str:
    result = Result.read(part)
    line = f"{part.name:20}{result.state:12}"
    if result.revision:
        counts = Counter(read_journal(journal_of(part)).values())
        line += f"{result.revision:17}{result.seconds / 60:5.1f} min  "
        line += ", ".join(f"{count} {outcome}" for outcome, count in counts.most_common())
    if result.seconds > LIMIT_MINUTES * 60:
        line += f" (over {LIMIT_MINUTES} minutes: divide it in tests/parts.py)"
    return line.rstrip()


def run_all(parts: list[Part]) -> None:
    RESULTS.mkdir(parents=True, exist_ok=True)
    with open(RESULTS / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit("`make test-all` is already running in this clone. Wait until it ends.")
        for part in parts:
            run(part, current_revision())


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="PART")
    parser.add_argument("--list", action="store_true", help="only show each part's latest result")
    args = parser.parse_args()
    parts = select(args.names)
    if args.list:
        print(*map(describe, parts), sep="\n")
        return 0
    if os.geteuid() != 0:
        sys.exit("`make test-all` needs root. `make test-full` runs what an ordinary user can.")
    try:
        run_all(parts)
    except KeyboardInterrupt:
        sys.exit("\nInterrupted. The same command goes on from here.")
    print("", *map(describe, parts), sep="\n")
    return 0 if all(Result.read(part).state == "passed" for part in parts) else 1


if __name__ == "__main__":
    sys.exit(main())
