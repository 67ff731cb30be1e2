"""The commands and flags that advice and findings name exist, by labkit's own grammars.

The source is read, so that a sentence is covered although no test provokes it.
"""

import ast
import re
from pathlib import Path

import pytest

import labkit
from labkit.commands.compose import COMMANDS as COMPOSE
from labkit.commands.docker import COMMANDS as DOCKER
from labkit.commands.grammar.flags import FlagError, parse_flags
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.commands import command_tree

PACKAGES = ("client/diagnosis", "commands/advice", "commands/explain", "commands/unapplied")
KUBECTL = command_tree()
VALUE = "VALUE"
DOCKER_FIELD = re.compile(r"(.+\.)?(docker|manager)|docker_command\(.*\)")
BARE_FLAG = re.compile(r"`(?:(?:service \w+|up|run) )?--([a-z][a-z-]*)[` =]")
HARMFUL = re.compile(r"--privileged|chmod (-R )?(777|a\+w)|docker\.sock|--cap-add.ALL|unconfined")


def strings(node):
    """Yield the texts below a node, without docstrings, and with a word for each field."""
    if isinstance(node, ast.JoinedStr):
        yield "".join(map(text_of, node.values))
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from strings(child)


def text_of(part):
    if isinstance(part, ast.Constant):
        return part.value
    return "docker" if DOCKER_FIELD.fullmatch(ast.unparse(part.value)) else VALUE


@pytest.fixture(scope="module")
def texts():
    root = Path(labkit.__file__).parent
    files = [file for package in PACKAGES for file in (root / package).glob("*.py")]
    return [text for file in files for text in strings(ast.parse(file.read_text()))]


def commands_in(text):
    """Yield the words after `docker` of each command that a text is, or has in backticks."""
    is_command = re.match(r"docker [a-z-]+[ ;]", text) and not re.search(r"[`’]|: ", text)
    for line in [text] if is_command else re.findall(r"`([^`]+)`", text):
        line = re.sub(r"\$\(.*?\)|'.*?'|\{\d\}", VALUE, line)
        for command in line.replace("%compose", "docker compose").split(";"):
            program, *words = command.split() or [""]
            if program in ("docker", "%docker"):
                yield words


def problem_of(words, tree=DOCKER):
    """Return the unknown command or flag in a line, or ""."""

    def parse(table, args, *, interspersed):
        # A placeholder is no valid number or duration.
        table = [flag if flag.kind == "bool" else flag._replace(kind="string") for flag in table]
        args = [arg for arg in args if arg != "--help" and not re.match(f"-.*{VALUE}-", arg)]
        return parse_flags(table, args, interspersed=interspersed)[1]

    try:
        words = parse(tree.option_table, words, interspersed=False)
        if tree is DOCKER and words[:1] == ["compose"]:
            return problem_of(words[1:], COMPOSE)
        _, command, args = tree.find(words)
        if isinstance(command, Command):
            parse(command.table, args, interspersed=command.interspersed)
        elif args and args[0] not in (VALUE, "…"):
            return f"unknown command: {args[0]}"
    except FlagError as error:
        return "" if "needs an argument" in str(error) else str(error)
    return ""


def test_every_docker_command_can_be_parsed(texts):
    commands = [words for text in texts for words in commands_in(text)]
    assert len(commands) > 150
    assert {" ".join(words): problem_of(words) for words in commands if problem_of(words)} == {}


@pytest.mark.parametrize(
    "text",
    [
        "write `%docker rename --name a`",
        "`%docker --context NODE node update --env-add A=1 NODE`",
        "`%compose -p shop up --detached`",
        "`%docker service restart web`",
        "docker ps; docker logs --last 3 web",
    ],
)
def test_an_unknown_flag_or_command_is_noticed(text):
    assert any(map(problem_of, commands_in(text)))


def test_a_flag_that_is_named_without_its_program_exists(texts):
    commands = [*DOCKER.commands, *COMPOSE.commands, *KUBECTL.commands]
    tables = [DOCKER.option_table, COMPOSE.option_table, KUBECTL.option_table]
    tables += [command.table for command in commands]
    known = {flag.long for table in tables for flag in table} | {"help"}
    named = {name for text in texts for name in re.findall(BARE_FLAG, text)}
    assert len(named) > 20
    assert named - known == set()


def test_no_remedy_gives_up_isolation(texts):
    assert [text for text in texts if HARMFUL.search(text)] == []
