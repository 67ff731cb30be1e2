"""Compare the lab's API server and kubectl with those of a real Kubernetes.

    python -m tests.support.differential.kubernetes KUBECONFIG
        [--manifests DIRECTORY | --kubectl PROGRAM] [--seed N] [--record]

KUBECONFIG names a throw-away cluster: it gets three namespaces, some objects and three classes.
Each manifest goes to both servers as a dry run, and the verdict, messages, warnings, defaults and
table are compared. `--manifests` uses a course's files instead of cases.py, and `--seed` adds a
random mutation to each case. `--kubectl` compares the lines of lines.txt instead: that program
against the real server, then it and labkit's kubectl against the lab's server. `--record` rewrites
the sample of real answers that tests/unit/cluster/kube/test_recorded_differential.py reads.
"""

from __future__ import annotations

import argparse
import asyncio
import random
import shutil
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any, TypeAlias

import aiohttp

from tests.support.differential.kubernetes import lines
from tests.support.differential.kubernetes.answers import (
    answer_of,
    digest_of,
    is_accepted,
    lab_session,
    prepare,
    session_of,
)
from tests.support.differential.kubernetes.cases import own_cases, public_cases, seeded_cases
from tests.unit.commands.kubectl.kubectl_kit import api_server

Answers: TypeAlias = dict[str, dict[str, Any]]
"""The answer to each case, by the name of the case."""
_RECORDED_MANIFESTS = 800
_SAME_VERDICT, _SAME_ANSWER = 0.995, 0.95


def _differences(theirs: Any, ours: Any, path: str = "") -> Iterator[str]:
    if isinstance(theirs, dict) and isinstance(ours, dict):
        for key in sorted(theirs.keys() | ours.keys()):
            yield from _differences(theirs.get(key), ours.get(key), f"{path}.{key}")
    elif theirs == ours:
        return
    elif path.startswith(".object") and theirs and ours and type(theirs) is type(ours) is list:
        yield from _differences(dict(enumerate(theirs)), dict(enumerate(ours)), path)
    else:
        yield f"    {path}\n      real: {theirs}\n      lab:  {ours}"


def _report(title: str, real: Answers, lab: Answers) -> bool:
    """Print each difference and the totals, and return whether the targets are met."""
    other_verdict, refused_valid, different = 0, 0, 0
    for name, theirs in real.items():
        if theirs == (ours := lab[name]):
            continue
        different += 1
        if is_accepted(theirs) == is_accepted(ours):
            print(f"ANSWER {name}", *_differences(theirs, ours), sep="\n")
            continue
        other_verdict += 1
        refused_valid += is_accepted(theirs)
        verdict, refusal = ("REFUSED", ours) if is_accepted(theirs) else ("ACCEPTED", theirs)
        print(verdict, name, refusal["errors"])
    same_verdict, same_answer = 1 - other_verdict / len(real), 1 - different / len(real)
    print(
        f"{len(real)} {title}: {same_verdict:.2%} the same verdict, {refused_valid} valid ones "
        f"refused, {same_answer:.2%} the same answer"
    )
    return same_verdict >= _SAME_VERDICT and same_answer >= _SAME_ANSWER and not refused_valid


def _record(file_name: str, names: list[str], real: Answers, lab: Answers) -> None:
    rows = [f"{'=' if real[n] == lab[n] else '!'} {digest_of(real[n])} {n}\n" for n in names]
    Path(__file__).with_name(file_name).write_text("".join(rows))


async def compare_manifests(kubeconfig: Path, cases: dict[str, Any], *, record: bool) -> bool:
    """Send each manifest to both servers, and return whether the targets are met."""
    real, lab = {}, {}
    async with session_of(kubeconfig) as real_server, lab_session() as lab_server:
        await prepare(real_server)
        for name, manifest in cases.items():
            try:
                real[name] = await answer_of(real_server, name, manifest)
            except aiohttp.ServerDisconnectedError:
                print("NO ANSWER", name)  # kube-apiserver panics on a few
                continue
            lab[name] = await answer_of(lab_server, name, manifest)
    if record:
        sample = random.Random(1).sample(sorted(real), _RECORDED_MANIFESTS)
        _record("recorded.txt", sorted(sample), real, lab)
    return _report("manifests", real, lab)


def compare_lines(kubeconfig: Path, program: str, cases: list[str], *, record: bool) -> bool:
    """Run each line with both clients, and return whether the lab's server meets the targets."""

    def answers_of(client: lines.Client) -> Answers:
        lines.create_objects(client)
        return {line: lines.answer_to_line(client, line) for line in cases}

    with tempfile.TemporaryDirectory() as name, api_server(directory := Path(name)) as lab_config:
        real = answers_of(lines.real_client(program, kubeconfig, directory))
        server = answers_of(lines.real_client(program, lab_config, directory))
        both = answers_of(lines.lab_client(lab_config, directory))
    if record:
        _record("recorded_lines.txt", cases, real, both)
    _report("lines with labkit's kubectl", real, both)  # which words many errors in its own way
    return _report("lines with the real kubectl", real, server)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("kubeconfig", type=Path)
    parser.add_argument("--seed", type=int, default=0)
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--manifests", type=Path)
    source.add_argument("--kubectl", metavar="PROGRAM")
    selection = parser.add_mutually_exclusive_group()
    selection.add_argument("--record", action="store_true")
    selection.add_argument("--only", default="", help="the start of the names of the cases")
    options = parser.parse_args()
    if options.record and (options.manifests or options.seed):
        parser.error("--record takes neither --manifests nor --seed")
    cases: dict[str, Any]
    if options.kubectl:
        cases = dict.fromkeys(lines.line_cases(options.seed))
    else:
        cases = public_cases(options.manifests) if options.manifests else own_cases()
        cases = seeded_cases(cases, options.seed) if cases and options.seed else cases
    cases = {name: manifest for name, manifest in cases.items() if name.startswith(options.only)}
    if not cases:
        parser.error("there are no cases to compare")
    if not options.kubectl:
        is_met = asyncio.run(compare_manifests(options.kubeconfig, cases, record=options.record))
    elif program := shutil.which(options.kubectl):
        program = str(Path(program).absolute())
        is_met = compare_lines(options.kubeconfig, program, [*cases], record=options.record)
    else:
        parser.error(f"there is no program {options.kubectl}")
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
