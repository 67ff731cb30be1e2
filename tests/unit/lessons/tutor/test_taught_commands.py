"""Each command and flag that an incident's variant needs is taught before its exercise.

What a variant needs is read from its scripts. A chapter teaches what stands in the cells and the
quoted code of its required parts; a row in its summary is not enough.
"""

import re
import shlex
from functools import cache

import pytest

from labkit.commands.compose.tables import COMMANDS as COMPOSE
from labkit.commands.docker.dispatch import COMMANDS as DOCKER
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.scripts import command_lines
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import is_on_route, source_of
from tests.tools.incidents import EXERCISES, incidents_of

pytestmark = pytest.mark.long

COURSE = load_course(builtin_course())
PROGRAMS = ("docker", "compose", "kubectl", "helm", "ip", "bridge")
GROUPS = ("rollout", "set", "create", "auth", "config", "link", "fdb")
"""The words of kubectl and iproute2 that take a subcommand."""
GLOBAL_FLAGS = ("-n", "--context", "--project-directory")
SPELLINGS = {"--namespace": "-n", "--output": "-o", "--selector": "-l", "-d": "-details"}
ONLY_FOR_SCRIPTS = {
    *("--quiet", "--detach", "--no-resolve-image", "--project-directory"),
    *("--timeout", "--tail", "--format", "--types"),
}
"""These shorten an output or a wait. A student gets as far without them."""
NO_NETWORK = "--network none"
"""It only lets a script's temporary container start sooner."""


def split(line):
    try:
        return shlex.split(line)
    except ValueError:
        return line.split()


def docker_uses(program, words):
    """Return a command of Docker or Compose in its canonical spelling, and its long flags."""
    _, command, rest = (COMPOSE if program == "compose" else DOCKER).find(words)
    if not hasattr(command, "table"):
        return set()
    table = {f"--{flag.long}": flag for flag in command.table}
    table |= {f"-{flag.short}": flag for flag in command.table if flag.short}
    used = {f"{program} {command.path}"}
    while rest:
        word = rest.pop(0)
        if not word.startswith("-"):
            if not command.interspersed:
                return used | uses(rest)  # the container's own command
            continue
        name, equals, _ = word.partition("=")
        for spelling in [name] if name.startswith("--") else [f"-{letter}" for letter in name[1:]]:
            if flag := table.get(spelling):
                used.add(f"--{flag.long}")
                if not (flag.is_switch or equals):
                    rest = rest[1:]
    return used


def uses(words):
    """Return the commands and flags of a command line, such as `kubectl set env` and `--list`."""
    while words and (words[0] not in PROGRAMS or words[:2] == ["docker", "compose"]):
        words = words[1:]
    if not words:
        return set()
    program, *rest = words
    used = set()
    while rest and rest[0] in GLOBAL_FLAGS:
        used.add(rest[0])
        rest = rest[2:]
    if program in ("docker", "compose"):
        return used | docker_uses(program, rest)
    operands = []
    for position, word in enumerate(rest):
        if word in ("--", "|", "&&"):
            used |= uses(rest[position:])
            break
        if re.match(r"--?\w", word):
            flag = word.partition("=")[0]
            used.add(SPELLINGS.get(flag, flag))
        else:
            operands.append(word)
    length = 2 if operands and operands[0] in GROUPS else 1
    return used | {" ".join([program, *operands[:length]])}


@cache
def taught_up_to(number):
    lines, is_required = [], True
    for cell in chapter_document(number)["cells"]:
        source = source_of(cell).replace("\\\n", "")
        if cell["cell_type"] == "code":
            lines += source.replace("%swarm", "%docker").splitlines() if is_required else ()
        elif is_on_route(cell, ""):
            for line in source.splitlines():
                if line.startswith("## "):
                    is_required = "(optional)" not in line and "Summary" not in line
                lines += line.split("`")[1::2] if is_required else ()
    taught = set()
    for line in lines:
        taught |= uses([word.lstrip("%!") for word in split(line)])
        taught.update(re.findall(r"--[\w-]+|^-\w+", line))
    return taught.union(*map(taught_up_to, COURSE.prerequisites.get(number, ())))


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("docker ps -aq", {"docker container ls", "--all", "--quiet"}),
        ("docker exec -u 0 web ip route", {"docker container exec", "--user", "ip route"}),
        ("docker compose logs -t", {"compose logs", "--timestamps"}),
        ("kubectl -n a set env deployment/b --list", {"-n", "kubectl set env", "--list"}),
        ("labkit host --node a ip -d link show x", {"ip link show", "-details"}),
    ],
)
def test_a_line_is_read_as_its_command_and_flags(line, expected):
    assert uses(split(line)) == expected


@pytest.mark.parametrize("folder", EXERCISES, ids=lambda folder: folder.name)
def test_the_chapters_teach_what_every_variant_needs(folder):
    needed = {}
    for name in incidents_of(folder):
        for scene in INCIDENTS[name].scenes:
            for fault in scene.variants:
                # The incident's report gives the command that deploys edited files.
                script = f"{fault.diagnose}\n{fault.evidence.command}\n{fault.repair}"
                for line, _ in command_lines(script):
                    needed |= dict.fromkeys(
                        uses(split(line.replace(NO_NETWORK, ""))), f"{fault.name}: {line}"
                    )
    assert needed
    missing = needed.keys() - taught_up_to(folder.name[:2]) - ONLY_FOR_SCRIPTS
    assert not missing, "\n".join(f"{use}, in {needed[use]}" for use in sorted(missing))
