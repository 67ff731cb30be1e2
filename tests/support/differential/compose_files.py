"""Compose files, and what `docker compose config` and `docker stack config` make of them.

The cases are the corpus of the unit tests and seeded mutations of it. An answer holds the verdict
and, for Compose, the values of the resolved project that the mutation changed.

Run as a module, this compares labkit with the client 29 and Compose 5, and
needs no engine. tests/unit/commands/compose_file/test_as_compose.py compares it with the recording.
"""

from __future__ import annotations

import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock

from tests.support.differential import recording
from tests.support.differential.engines import Answer, own_client
from tests.unit.commands.compose_file.file_corpus import CORPUS, ENVIRONMENT

RECORDED = Path(__file__).with_name("recorded_compose_files.json")
MUTATIONS = 300
Docker = Callable[[Path, list[str]], Answer]
"""Runs a client in a directory."""

_FILE_NAMES = ("compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml")
_VALUES = (
    "",
    "true",
    "no",
    "0",
    "-1",
    "1.5",
    "80",
    '"80"',
    "x",
    "[]",
    "[x]",
    "{}",
    "10s",
    "${N:-2}",
)
_INTENDED = {
    r"^stack .*accepted.*neither an image": "Docker refuses it later, in `stack deploy`",
    r"^compose .*accepted.*uses a provider": "the lab has no provider plugins",
    r"^compose \{('[^']*\.depends_on\.[^']*': \([^,]*, None\),? ?)+\}$": (
        "an optional dependency on a service of an inactive profile is not printed"
    ),
}
"""Why an answer may differ, by a pattern for the command and the difference."""


@dataclass(frozen=True)
class Case:
    """A project's main file, with the line `number` replaced by `text` (0 replaces none)."""

    name: str
    file: Path
    number: int = 0
    text: str = ""


def projects(root: Path) -> list[Case]:
    """Return a case for each Compose file below `root`."""
    files = sorted(file for name in _FILE_NAMES for file in root.rglob(name))
    if root == CORPUS:  # deeper files are included by the others
        files = [file for file in files if file.parent.parent == root]
    return [Case(str(file.relative_to(root)), file) for file in files]


def _mutate(rng: random.Random, line: str) -> str:
    """Return a line with one of the mistakes that people make in YAML."""
    match = re.fullmatch(r"(\s*(?:- )?)([\w.-]+:(?: |$))?(.*)", line)
    assert match is not None
    indent, key, value = match[1], match[2] or "", match[3]
    position = rng.randrange(len(line))
    return rng.choice(
        [
            *(f"{indent}{key.strip()} {rng.choice(_VALUES)}".rstrip() for _ in range(3)),
            "",
            f"  {line}",
            line.removeprefix("  "),
            f"{line}\n{line}",
            line[:position] + line[position + 1 :],
            f"{indent}{key}{value.strip(chr(34) + chr(39))}",
            f"{indent}{key}{json.dumps(value)}",
            f"{indent}{key}{value.upper()}",
            f"{indent}{key}[{value}]",
        ]
    )


def mutations(originals: list[Case], seed: int, count: int) -> list[Case]:
    """Return `count` cases that each change one line of an original."""
    rng = random.Random(seed)
    cases: dict[str, Case] = {}
    while len(cases) < count:
        original = rng.choice(originals)
        lines = original.file.read_text(encoding="utf-8").splitlines() or [""]
        number = rng.randrange(len(lines)) + 1
        line = lines[number - 1]
        if line.strip() and not line.lstrip().startswith("#"):
            text = _mutate(rng, line)
            if text != line:
                name = f"{original.name}:{number}: {text}"
                cases[name] = Case(name, original.file, number, text)
    return list(cases.values())


def all_cases() -> list[Case]:
    """Return the cases that are recorded."""
    return [*projects(CORPUS), *mutations(projects(CORPUS), 1, MUTATIONS)]


def labkit(directory: Path, args: list[str]) -> Answer:
    """Run labkit's client, without an engine and with the corpus' environment."""
    with mock.patch.dict(os.environ, ENVIRONMENT, clear=True):
        return own_client(directory / "no.sock", directory, *args)


def docker(directory: Path, args: list[str]) -> Answer:
    """Run the real client likewise."""
    settings = {key: os.environ[key] for key in ("PATH", "DOCKER_CONFIG") if key in os.environ}
    result = subprocess.run(
        ["docker", "-H", f"unix://{directory}/no.sock", *args],
        cwd=directory,
        env=ENVIRONMENT | settings,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    return Answer(result.returncode, result.stdout, result.stderr)


def _refusal(result: Answer, root: Path) -> dict[str, Any]:
    lines = [line for line in result.err.splitlines() if line and "level=warning" not in line]
    return {"error": " ".join(lines).replace(str(root), "")[-240:]}


def _values(project: str) -> dict[str, Any]:
    """Return a project's values, without the spellings that have no effect."""
    values = dict(recording.flatten(json.loads(project)))
    for path, value in list(values.items()):
        if path.endswith(".mem_swappiness"):
            values[path] = str(value)
        if path.endswith(".source") and value.startswith("/"):
            values[path] = os.path.normpath(value)
        is_default_target = re.search(r"\.build\.secrets\.\d+\.target$", path) and "/" in value
        if is_default_target or path.endswith(".bind.selinux"):  # the lab has no SELinux labels
            del values[path]
    return values


def _answers(run: Docker, root: Path, cases: list[Case]) -> Iterator[tuple[str, dict[str, Any]]]:
    originals: dict[Path, dict[str, Any]] = {}
    for case in cases:
        before = case.file.read_bytes()
        if case.number:
            lines = before.decode().splitlines()
            lines[case.number - 1] = case.text
            case.file.write_text("\n".join(lines) + "\n", encoding="utf-8")
        compose = run(case.file.parent, ["compose", "config", "--format", "json"])
        stack = run(case.file.parent, ["stack", "config", "-c", case.file.name])
        case.file.write_bytes(before)
        yield f"stack {case.name}", _refusal(stack, root) if stack.code else {}
        if compose.code:
            yield f"compose {case.name}", _refusal(compose, root)
            continue
        values = _values(compose.out.replace(str(root), ""))
        yield f"compose {case.name}", recording.changes(originals.get(case.file, {}), values)
        if not case.number:
            originals[case.file] = values


def answers(run: Docker, source: Path, cases: list[Case]) -> recording.Answers:
    """Run the cases in a copy of the directory `source`."""
    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory).resolve() / "projects"
        shutil.copytree(source, root, ignore=lambda d, names: _links(Path(d), names))
        copies = [Case(c.name, root / c.file.relative_to(source), c.number, c.text) for c in cases]
        return dict(_answers(run, root, copies))


def _links(directory: Path, names: list[str]) -> list[str]:
    return [name for name in names if (directory / name).is_symlink()]


def reason_of(name: str, pairs: dict[str, Any]) -> str:
    """Return why a case may differ, or "" if it must not."""
    text = f"{name.split()[0]} {pairs}"
    return next((reason for pattern, reason in _INTENDED.items() if re.search(pattern, text)), "")


def main() -> int:
    options = recording.parse_options(__doc__, count=MUTATIONS)
    source = options.public.resolve() if options.public else CORPUS
    cases = [*projects(source), *mutations(projects(source), options.seed, options.count)]
    expected = answers(docker, source, cases)
    if options.record:
        recording.write(RECORDED, expected)
    actual = answers(labkit, source, cases)
    unexplained = 0
    for command in ("compose", "stack"):
        selected = {name: answer for name, answer in expected.items() if name.startswith(command)}
        unexplained += recording.report(command, selected, actual, reason_of)
    return int(unexplained > 0)


if __name__ == "__main__":
    sys.exit(main())
