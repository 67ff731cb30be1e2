"""A command that advice holds is one command, whatever the thing is called that it names.

The source itself is read: each f-string that spells a command line quotes what it fills in, or
fills in something that cannot hold more than a word.
"""

from __future__ import annotations

import ast
import re
import shlex
from pathlib import Path

import pytest

from labkit.client.diagnosis.docker_messages import ADVICE, advise
from labkit.commands.advice.remarks import remark
from labkit.views.packets.state import no_capture_error

pytestmark = pytest.mark.long

PACKAGE = Path(__file__).resolve().parents[2] / "labkit"
_COMMAND = re.compile(
    r"(?:^|[`:(] ?|, or )%?(?:docker|labkit|lab|groupadd|usermod|apt-get|mknod) [a-z%-][^.;]*$"
)
_QUOTES = {"quote", "join", "paste_line", "short_id"}

# Names of containers, nodes and volumes, platforms, and references of images are checked when they
# are made; the rest are words of our own tables.
_ONE_WORD = re.compile(
    r".*(container|other|found|self|node|parsed|reference|call|command)"
    r"\.(name|domain|familiar|program|path|usage)\Z"
)
_TAKES_CHECKED_NAMES = re.compile(
    r"(docker (rm|start|stop|restart|logs)|labkit (nodes|chaos) .*|%lab view \w*|"
    r"apt-get install|usermod --add-sub) ?\Z"
)


def _fields(tree: ast.AST):
    """Each filled-in expression of an f-string with the text before it."""
    for node in ast.walk(tree):
        if not isinstance(node, ast.JoinedStr):
            continue
        before = ""
        for part in node.values:
            if isinstance(part, ast.Constant):
                before += part.value
            else:
                yield node.lineno, before, part.value
                before += "X"


def _quoted(nodes: list[ast.AST]):
    """Variables that hold a quoted word."""
    for node in nodes:
        if isinstance(node, ast.Assign) and ast.unparse(node.value).startswith("quote("):
            yield ast.unparse(node.targets[0])


def test_every_command_line_in_a_hint_quotes_what_it_fills_in():
    loose = []
    for path in sorted(PACKAGE.rglob("*.py")):
        target = str(path.relative_to(PACKAGE.parent))
        text = path.read_text()
        if "hint=" not in text:
            continue
        nodes = list(ast.walk(ast.parse(text)))
        quoted = set(_quoted(nodes)) if "quote(" in text else set()
        hints = [
            keyword.value
            for node in nodes
            if isinstance(node, ast.Call)
            for keyword in node.keywords
            if keyword.arg == "hint"
        ]
        for hint in hints:
            for line, before, value in _fields(hint):
                called = value.func if isinstance(value, ast.Call) else None
                name = getattr(called, "id", getattr(called, "attr", ""))
                text = ast.unparse(value)
                if (
                    _COMMAND.search(before)
                    and name not in _QUOTES
                    and not _TAKES_CHECKED_NAMES.search(before)
                    and not _ONE_WORD.match(text)
                    and text not in quoted
                ):
                    loose.append(f"{target}:{line}: {before!r} {{{text}}}")
    assert not loose, "\n".join(loose)


_NAMES = ["x;echo${IFS}HIT", "$(HIT)", "a&b", "x>y", "'", "a|b"]


def commands_in(advice: str) -> list[str]:
    return [part for part in advice.split("`")[1::2] if part]


@pytest.mark.parametrize("name", _NAMES)
@pytest.mark.parametrize(
    "sentence",
    [
        "Error response from daemon: network {} has active endpoints (name:…)",
        'docker: Error response from daemon: The container name "/{}" is already in use',
        "Error response from daemon: remove {}: volume is in use",
        'Error response from daemon: cannot remove container "/{}": container is running',
        "Error response from daemon: Container {} is paused",
    ],
)
def test_a_name_stays_one_word_in_the_advice_of_a_cell(sentence, name):
    advice = advise(sentence.format(name))
    args = [word for line in commands_in(advice) for word in shlex.split(line.replace("%", ""))]
    assert any(name in arg for arg in args)
    assert any(re.search(pattern, sentence.format(name)) for pattern, _, _ in ADVICE)


@pytest.mark.parametrize("name", _NAMES)
def test_a_name_stays_one_word_in_other_advice(name):
    [_, setting] = shlex.split(commands_in(remark(["run", "-e", f"A:{name}", "i"], "", {}))[0])
    assert setting == f"A={name}"
    line = no_capture_error(name).hint
    assert shlex.split(line)[2] == name
