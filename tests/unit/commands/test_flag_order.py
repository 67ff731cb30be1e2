"""The course's command lines mean the same with their flags wherever the real clients take them.

Docker and Compose take their own options before the command, and the command's flags after it;
for `run` and its like, before the first operand. kubectl takes a flag anywhere before `--`, except
that a bare switch would take the next word of the command as its value.
"""

import contextlib
import functools
import itertools
import json
import random
import re
import shlex
from pathlib import Path
from unittest.mock import Mock

import pytest

from labkit.client.selection import Selection
from labkit.commands import compose, docker, docker_cli, kubectl
from labkit.commands.grammar.tree import Call
from labkit.commands.kubectl.commands import GLOBAL
from labkit.commands.kubectl.completion import complete
from labkit.commands.surface import BufferSurface
from tests.support.seed import SEED

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[3]
LINE = re.compile(r"(?m)^\s*(?:\w+ = )?[%!]*(?:docker )?(compose|docker|kubectl) (.*)")
ORDERS_PER_LINE = 6
FLAGS_END_AT_OPERAND = {"run", "exec", "container run", "container exec", "container create",
                        "container top", "image tag", "service create"}  # fmt: skip
OPTIONAL_VALUES = ("--dry-run", "--cascade", "--validate")
# Most lines have one flag or none, so each gets some of the program's own.
EXTRA = {
    "docker": ["-l", "warn", "-D"],
    "compose": ["--profile", "up", "--ansi=never"],
    "kubectl": ["-n", "secret", "--insecure-skip-tls-verify"],
}


class Parsed(BaseException):
    """What a command's handler would have received."""


@pytest.fixture
def parse(monkeypatch, tmp_path):
    """Return a function that runs a client up to its handler; a refused line gives None."""

    def run(call, _package):
        options = call.options.values if hasattr(call, "options") else None
        raise Parsed(call.command.path, call.flags.values, call.args, options)

    def kubectl_call(path, flags, args, after, *_):
        raise Parsed(path, flags.values, args, after)

    monkeypatch.setattr(Call, "run", run)
    monkeypatch.setattr("labkit.commands.kubectl.call.Call", kubectl_call)
    monkeypatch.setattr("labkit.commands.docker.dispatch.select_client", lambda *_: None)
    monkeypatch.setattr("labkit.commands.docker.dispatch.client_for", lambda *_: None)
    programs = {
        "docker": functools.partial(docker_cli.main, client=Mock()),
        "compose": functools.partial(compose.main, client=Mock()),
        "kubectl": functools.partial(kubectl.main, selection=None),
    }

    def parse(program, args):
        try:
            programs[program](args, surface=BufferSurface(), cwd=tmp_path)
        except Parsed as parsed:
            return parsed.args
        return None

    return parse


def course_lines(program):
    lines = set()
    for path in [*ROOT.glob("notebooks/*.ipynb"), *ROOT.glob("exercises/*/*.ipynb")]:
        for cell in json.loads(path.read_bytes())["cells"]:
            source = "".join(cell["source"]).replace("\\\n", " ")
            lines |= {text for name, text in LINE.findall(source) if name == program}
    for line in sorted(lines):
        with contextlib.suppress(ValueError):  # a quotation continues on the next line
            words = shlex.split(re.sub(r"\$\(.*?\)", "output", line), comments=True)
            yield list(itertools.takewhile(lambda word: not re.match(r"2?[|>&<]", word), words))


def take_flags(words, table, *, stop_at_operand):
    """Return the flags as (name, words), the operands among them, and the words that follow."""
    known = {name: flag for flag in table for name in (f"--{flag.long}", f"-{flag.short}")}
    flags, operands, rest = [], [], list(words)
    while rest and rest[0] != "--":
        if rest[0] == "-" or not rest[0].startswith("-"):
            if stop_at_operand:
                break
            operands.append(rest.pop(0))
            continue
        word = rest.pop(0)
        name, value = word.partition("=")[::2] if word[1] == "-" else (word[:2], word[2:])
        while word[1] != "-" and known[name].is_switch and value.isalpha():  # as in -it
            name, value = f"-{value[0]}", value[1:]
        is_whole = value or "=" in word or known[name].is_switch or word in OPTIONAL_VALUES
        flags.append((known[name].long, [word] if is_whole else [word, rest.pop(0)]))
    return flags, operands, rest


def mix(rng, flags, words):
    """Put flags among words. The repetitions of a flag keep their order, which has a meaning."""
    queues = {None: [[word] for word in words]}
    for name, group in flags:
        queues.setdefault(name, []).append(group)
    turns = [name for name, queue in queues.items() for _ in queue]
    rng.shuffle(turns)
    return [queues[name].pop(0) for name in turns]


def reorder_docker(rng, tree, words):
    options, _, rest = take_flags(words, tree.option_table, stop_at_operand=True)
    _, command, args = tree.find(rest)
    table = [*tree.option_table, *command.table]
    flags, operands, tail = take_flags(
        args, table, stop_at_operand=command.path in FLAGS_END_AT_OPERAND
    )
    groups = [*mix(rng, options, []), rest[: len(rest) - len(args)], *mix(rng, flags, operands)]
    return list(itertools.chain(*groups, tail))


def reorder_kubectl(rng, path, words):
    table = [*GLOBAL, *kubectl.command_tree().index[path].table]
    flags, operands, tail = take_flags(words, table, stop_at_operand=False)
    line, postponed, missing_words = [], [], len(path.split())
    for group in mix(rng, flags, operands):
        is_bare = len(group) == 1 and re.fullmatch(r"-\w|--[\w-]+", group[0])
        if missing_words > 0 and is_bare and group[0] not in EXTRA["kubectl"]:
            postponed += group
        else:
            line += group
        missing_words -= not group[0].startswith("-")
    return [*line, *postponed, *tail]


@pytest.mark.parametrize("program", EXTRA)
def test_the_flags_of_the_courses_lines_work_in_any_order(program, parse):
    rng = random.Random(SEED)
    lines = [[*EXTRA[program], *words] for words in course_lines(program)]
    refused = []
    for words in lines:
        expected = parse(program, words)
        if expected is None:  # a gap to fill in, a Python value, or a mistake that is taught
            refused.append(shlex.join(words))
            continue
        for _ in range(ORDERS_PER_LINE):
            if program == "kubectl":
                other = reorder_kubectl(rng, expected[0], words)
            else:
                tree = docker.COMMANDS if program == "docker" else compose.COMMANDS
                other = reorder_docker(rng, tree, words)
            assert parse(program, other) == expected, f"seed {SEED}: {shlex.join(other)}"
    assert len(refused) < len(lines) / 20, "\n".join(refused)


@pytest.mark.parametrize(
    ("line", "path", "operands"),
    [
        ("apply -f - -n shop", "apply", []),
        ("-f - apply --namespace=shop", "apply", []),
        ("-n other apply -f - -n shop", "apply", []),
        ("create -f job -n shop", "create", []),
        (
            "create -o yaml secret -nshop generic tls",
            "create secret generic",
            ["tls"],
        ),
        ("create --dry-run -n shop cm settings", "create configmap", ["settings"]),
        ("create --save-config cm -n shop settings", "create configmap", ["settings"]),
        ("certificate -n shop approve ada", "certificate approve", ["ada"]),
    ],
)
def test_kubectl_finds_the_command_among_flags(line, path, operands, parse):
    actual_path, flags, args, _ = parse("kubectl", line.split())
    assert (actual_path, flags["namespace"], args) == (path, "shop", operands)


def test_help_and_completion_find_the_command_after_a_flag(lab_paths):
    words, surface = ["-n", "shop", "rollout"], BufferSurface()
    assert kubectl.main(words, surface=surface, cwd=ROOT, selection=Selection(lab_paths)) == 0
    assert "undo" in surface.stdout
    assert [entry.text for entry in complete(words, "un", selection=Selection(lab_paths))] == [
        "undo"
    ]
    flags = complete([*words, "undo"], "--to-", selection=Selection(lab_paths))
    assert [entry.text for entry in flags] == ["--to-revision"]
