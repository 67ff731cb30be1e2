"""Recorded answers of Docker, and how the comparisons report their agreement.

An answer is a flat mapping from an aspect to its value, so that a difference names its aspect.
The aspect `error` holds a refusal's message, which may be worded differently.
"""

from __future__ import annotations

import argparse
import json
import socket
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

Answers = dict[str, dict[str, Any]]


def flatten(value: Any, path: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the path and value of each scalar in a JSON value."""
    if isinstance(value, dict | list):
        for key, child in value.items() if isinstance(value, dict) else enumerate(value):
            yield from flatten(child, f"{path}.{key}" if path else str(key))
    else:
        yield path, value


def changes(before: Mapping[str, Any], after: Mapping[str, Any]) -> dict[str, Any]:
    """Return the aspects that are new or changed, and "(removed)" for those that are gone."""
    changed = {key: value for key, value in after.items() if before.get(key, ()) != value}
    return changed | dict.fromkeys(sorted(before.keys() - after.keys()), "(removed)")


def difference(expected: Mapping[str, Any], actual: Mapping[str, Any]) -> dict[str, Any]:
    """Return the aspects that differ, each as (expected, actual). A verdict hides all others."""
    if ("error" in expected) != ("error" in actual):
        return {"verdict": (expected.get("error", "accepted"), actual.get("error", "accepted"))}
    keys = sorted((expected.keys() | actual.keys()) - {"error"})
    pairs = {key: (expected.get(key), actual.get(key)) for key in keys}
    return {key: pair for key, pair in pairs.items() if pair[0] != pair[1]}


def differences(expected: Answers, actual: Answers) -> Answers:
    """Return the difference of each case that has one."""
    return {name: pairs for name in expected if (pairs := difference(expected[name], actual[name]))}


def report(
    title: str, expected: Answers, actual: Answers, reason_of: Callable[[str, dict[str, Any]], str]
) -> int:
    """Print the agreement and the unexplained differences, and return how many those are."""
    different = differences(expected, actual)
    unexplained = {name: pairs for name, pairs in different.items() if not reason_of(name, pairs)}
    for name, pairs in unexplained.items():
        print(name)
        for aspect, (theirs, ours) in pairs.items():
            print(f"  {aspect}\n    docker: {theirs!r}\n    labkit: {ours!r}")
    verdicts = sum("verdict" in pairs for pairs in different.values())
    print(
        f"{title}: {len(expected)} cases, {len(expected) - verdicts} with the same verdict, "
        f"{len(expected) - len(different)} with the same result, {len(unexplained)} unexplained"
    )
    return len(unexplained)


def read(path: Path) -> Answers:
    """Return the recorded answers by the name of their case."""
    return dict(json.loads(path.read_text(encoding="utf-8")))


def write(path: Path, answers: Answers) -> None:
    """Store answers, one case on each line."""
    rows = ",\n".join(f"{json.dumps(name)}: {json.dumps(value)}" for name, value in answers.items())
    path.write_text(f"{{\n{rows}\n}}\n", encoding="utf-8")


def parse_options(description: str | None, *, count: int) -> argparse.Namespace:
    """Parse the flags that all comparisons share. `count` mutations of seed 1 are recorded."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--seed", type=int, default=1, help="another seed runs only its mutations")
    parser.add_argument("--count", type=int, default=count, help="the number of mutations")
    parser.add_argument(
        "--public", type=Path, metavar="DIR", help="run the files below DIR instead"
    )
    parser.add_argument(
        "--record", action="store_true", help="store Docker's answers for the tests"
    )
    options = parser.parse_args()
    if options.record and (options.public or (options.seed, options.count) != (1, count)):
        parser.error("--record takes no other flag")
    if options.public and [name for _, name in socket.if_nameindex()] != ["lo"]:
        parser.error("other people's files may name any host: run this under `unshare --net`")
    return options
