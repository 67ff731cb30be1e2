"""The kubectl lines of lines.txt, seeded mutations of them, and what a client prints for each."""

from __future__ import annotations

import json
import random
import re
import shlex
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeAlias

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.commands import kubectl
from labkit.commands.surface import BufferSurface
from tests.support.differential.kubernetes.answers import stable
from tests.support.differential.kubernetes.cases import differs_on_purpose, mutations

Client: TypeAlias = Callable[[list[str]], tuple[int, str, str]]
"""A kubectl for one server, which returns the exit code, the output and the error output."""

_LINES = Path(__file__).with_name("lines.txt").read_text().splitlines()
_MUTATIONS_PER_LINE = 6
_VALUE = re.compile(r"[^=,:/]+")
_CELLS = r"\b(\d+[smh])+\b|\d{4}-\d\d-\d\dT\S+Z|\b10\.[\d.]+|(?<=:)3\d{4}(?=/)"
"""The ages, times, cluster IPs and node ports in a table."""


def real_client(program: str, kubeconfig: Path, directory: Path) -> Client:
    """Return the real kubectl, with `directory` as its home and so as its discovery cache."""

    def run(args: list[str]) -> tuple[int, str, str]:
        process = subprocess.run(
            [program, f"--kubeconfig={kubeconfig.resolve()}", *args],
            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False,
            cwd=directory, env={"HOME": str(directory)},
        )  # fmt: skip
        return process.returncode, process.stdout, process.stderr

    return run


def lab_client(kubeconfig: Path, directory: Path) -> Client:
    """Return labkit's kubectl."""

    def run(args: list[str]) -> tuple[int, str, str]:
        surface, paths = BufferSurface(), LabPaths(directory / "home", directory / "run")
        argv = [f"--kubeconfig={kubeconfig}", *args]
        code = kubectl.main(argv, surface=surface, cwd=directory, selection=Selection(paths))
        return code, surface.stdout, surface.stderr

    return run


def create_objects(client: Client) -> None:
    """Create the objects that the lines refer to, unless they exist."""
    for line in _LINES:
        if line.startswith("+"):
            code, _, errors = client(["--namespace=lines", *shlex.split(line[1:])])
            assert code == 0 or "already exists" in errors, (line, errors)


def _mistakes(token: str) -> Iterator[str]:
    """Yield an argument with each of its values mistyped. A flag keeps its name."""
    flag = token[: token.find("=") + 1 or None] if token.startswith("-") else ""
    text = token.removeprefix(flag)
    if flag == "--patch=":
        yield from (flag + json.dumps(patch) for _, patch in mutations(json.loads(text)))
        return
    for match in _VALUE.finditer(text):
        numbers = ("0", "-1", "70000") if match[0].isdecimal() else (match[0].swapcase(), "1")
        for mistake in ("", "Not_valid!", *numbers):
            yield flag + text[: match.start()] + mistake + text[match.end() :]


def line_cases(seed: int) -> list[str]:
    """Return each line, and a sample of it with one argument after the command lost or mistyped."""
    cases, rng = [], random.Random(seed)
    for args in (shlex.split(line) for line in _LINES if line[:1].isalpha()):
        has_subcommand = args[0] in ("create", "set")
        command_length = 1 + has_subcommand + (has_subcommand and args[1] in ("secret", "service"))
        mutated = [
            shlex.join([*args[:index], *replacement, *args[index + 1 :]])
            for index in range(command_length, len(args))
            for replacement in ((), *zip(_mistakes(args[index])))
        ]
        cases += [shlex.join(args), *rng.sample(mutated, min(len(mutated), _MUTATIONS_PER_LINE))]
    return [line for line in dict.fromkeys(cases) if not differs_on_purpose(line)]


def answer_to_line(client: Client, line: str) -> dict[str, Any]:
    """Return the exit code, the messages, and the table or the object with its defaults."""
    args = shlex.split(line)
    if args[0] != "get":
        end = args.index("--") if "--" in args else len(args)
        is_silent = args[0] in ("delete", "scale")  # these print no object from the server
        args[end:end] = ["--dry-run=server", *(() if is_silent else ["--output=json"])]
    code, output, errors = client(["--namespace=lines", *args])
    answer = {"status": code, "errors": sorted(stable(errors.splitlines()))}
    try:
        obj = json.loads(output)
        metadata = obj["metadata"]
    except (ValueError, TypeError, KeyError):
        rows = [re.sub(_CELLS, "GENERATED", row).split() for row in output.splitlines()]
        return {**answer, "output": rows}
    # Only the real cluster runs controllers here.
    obj.pop("status", None)
    metadata.get("annotations", {}).pop("deployment.kubernetes.io/revision", None)
    return {**answer, "object": stable(obj)}
