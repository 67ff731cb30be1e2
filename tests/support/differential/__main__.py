"""Compare labkit with Docker Engine: python -m tests.support.differential --verbose

The same command lines go to both engines through the real client, the same requests to both APIs.
Compared are exit codes, output without what differs between any two runs (ids, times, sizes),
sentences on stderr, and of JSON answers the keys and the types. A difference is a failure unless
reasons.json explains it.
"""

from __future__ import annotations

import argparse
import json
import re
import shlex
import shutil
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from labkit.base.version import DOCKER_API_VERSION
from tests.support.differential.compare import plain, shape
from tests.support.differential.engines import Answer, Engine, engines, missing
from tests.support.differential.scenarios import API, SCENARIOS, SENTENCES

REASONS = Path(__file__).with_name("reasons.json")
_API_VERSION = f"v{DOCKER_API_VERSION}"


@dataclass(frozen=True)
class Difference:
    """One thing that is not the same. `key` is its name in reasons.json."""

    key: str
    theirs: str
    ours: str


def command_words(engine: Engine, line: str) -> list[str]:
    return [re.sub(r"(?<![^=])@", str(engine.folder), word) for word in shlex.split(line)]


def _tidy(engine: Engine) -> None:
    engine.docker("swarm", "leave", "--force")
    identifiers = engine.docker("ps", "-aq").out.split()
    if identifiers:
        engine.docker("rm", "-fv", *identifiers)
    names = engine.docker("volume", "ls", "-q").out.split()
    if names:
        engine.docker("volume", "rm", "-f", *names)
    engine.docker("network", "prune", "-f")


def _run_scenario(name: str, engine: Engine) -> list[Answer]:
    _tidy(engine)
    return [engine.docker(*command_words(engine, line)) for line in SCENARIOS[name]]


def compare_commands(name: str, theirs: Engine, ours: Engine) -> tuple[int, list[Difference]]:
    """Run one scenario on both; how much was compared and what differs."""
    differences, compared = [], 0
    # If the engines took turns, one's containers could exit while `logs -f` waits on the other.
    their_answers, our_answers = _run_scenario(name, theirs), _run_scenario(name, ours)
    for line, expected, other in zip(SCENARIOS[name], their_answers, our_answers, strict=True):
        for aspect, left, right in (
            ("exit code", str(expected.code), str(other.code)),
            ("stdout", plain(expected.out), plain(other.out)),
            ("stderr", plain(expected.err), plain(other.err)),
        ):
            compared += 1
            if left != right:
                differences.append(Difference(f"{name} | {line} | {aspect}", left, right))
    return compared, differences


def compare_sentences(theirs: Engine, ours: Engine) -> tuple[int, list[Difference]]:
    """Statuses and messages of requests that cannot be fulfilled."""
    differences = []
    for method, path, body in SENTENCES:
        expected, other = (engine.ask(method, path, body) for engine in (theirs, ours))
        left, right = (f"{status} {plain(json.dumps(text))}" for status, text in (expected, other))
        if left != right:
            key = f"sentence | {method} {path} {json.dumps(body) if body else ''}".strip()
            differences.append(Difference(key, left, right))
    return len(SENTENCES), differences


def compare_shapes(theirs: Engine, ours: Engine) -> tuple[int, list[Difference]]:
    """Keys and types of JSON answers."""
    differences, compared = [], 0
    # A scenario removes busybox's last tag, and the classic image store drops the digest with it.
    ours.docker("pull", "-q", "busybox")
    for engine in (theirs, ours):
        _tidy(engine)
        engine.docker("volume", "create", "v1")
        engine.docker(
            "run", "-d", "--name", "c1", "-v", "v1:/v", "-e", "A=b", "--label", "x=y",
            "-p", "127.0.0.1::80", "busybox", "sh", "-c", "touch /new; sleep 1d",
        )  # fmt: skip
    for path in API:
        prefix = "" if path == "/_ping" else f"/{_API_VERSION}"
        answers = [engine.ask("GET", prefix + path) for engine in (theirs, ours)]
        if path == "/networks":  # only the first item is compared, and Docker's order is random
            for _, networks in answers:
                networks.sort(key=lambda network: network["Name"])
        expected, other = (dict(shape(answer)) for _, answer in answers)
        for key in sorted(expected.keys() | other.keys()):
            compared += 1
            left, right = expected.get(key, "absent"), other.get(key, "absent")
            if left != right and {left, right} != {"null", "list"}:
                differences.append(Difference(f"shape | {path} | {key}", left, right))
    for engine in (theirs, ours):
        _tidy(engine)
    return compared, differences


def _entry(key: str, reasons: dict[str, str]) -> str:
    """The entry of reasons.json that explains a difference, "" for none; one may end in `*`."""
    if key in reasons:
        return key
    fitting = [name for name in reasons if name.endswith("*") and key.startswith(name[:-1])]
    return max(fitting, key=len, default="")


def run(only: str, *, verbose: bool) -> int:
    """Compare everything whose name contains `only`; how many differences have no reason."""
    reasons: dict[str, str] = json.loads(REASONS.read_text()) if REASONS.exists() else {}
    folder = Path(tempfile.mkdtemp(prefix="lkd"))
    tally: list[tuple[str, int, list[Difference]]] = []
    try:
        with engines(folder) as (theirs, ours):
            for name in SCENARIOS:
                if only in name:
                    tally.append((name, *compare_commands(name, theirs, ours)))
            if only in "sentences":
                tally.append(("sentences", *compare_sentences(theirs, ours)))
            if only in "shapes":
                tally.append(("shapes", *compare_shapes(theirs, ours)))
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    unexplained = 0
    for name, compared, differences in tally:
        explained = sum(1 for item in differences if _entry(item.key, reasons))
        unexplained += len(differences) - explained
        print(
            f"{name:24} {compared:5} compared  {compared - len(differences):5} the same  "
            f"{explained:4} with a reason  {len(differences) - explained:4} unexplained"
        )
        for item in differences:
            reason = reasons.get(_entry(item.key, reasons), "")
            if verbose or not reason:
                print(f"  {item.key}\n    dockerd: {item.theirs!r}\n    labkit:  {item.ours!r}")
                if reason:
                    print(f"    because {reason}")
    if not only:
        used = {_entry(item.key, reasons) for _, _, differences in tally for item in differences}
        for name in sorted(reasons.keys() - used):
            print(f"no difference any more: {name}")
    total = sum(compared for _, compared, _ in tally)
    differing = sum(len(differences) for _, _, differences in tally)
    print(
        f"{'all':24} {total:5} compared  {total - differing:5} the same  "
        f"{differing - unexplained:4} with a reason  {unexplained:4} unexplained"
    )
    return unexplained


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--only", default="", help="scenarios whose name contains this")
    parser.add_argument("--verbose", action="store_true", help="show the differences with reasons")
    options = parser.parse_args()
    reason = missing()
    if reason:
        print(f"left out: {reason}", file=sys.stderr)
        return 0
    return 1 if run(options.only, verbose=options.verbose) else 0


if __name__ == "__main__":
    sys.exit(main())
