"""The index of kubectl commands finds each declaration and imports only that module."""

import ast
import pkgutil
import subprocess
import sys
from importlib import import_module
from pathlib import Path
from unittest.mock import Mock

import pytest

from labkit.base.errors import CommandError
from labkit.commands.grammar.tree import help_text
from labkit.commands.kubectl import cmd, commands, main
from labkit.commands.kubectl.patches import json_patched

MODULES = [module.name for module in pkgutil.iter_modules(cmd.__path__)]


@pytest.mark.parametrize("name", MODULES)
def test_every_spelling_is_found_without_the_whole_tree(name, monkeypatch):
    module = import_module(f"{cmd.__name__}.{name}")
    monkeypatch.delattr(commands, "command_tree")
    for command in module.COMMANDS:
        handler_module, _, function = command.handler.partition(":")
        assert handler_module == f"cmd.{name}"
        assert callable(getattr(module, function))
        for spelling in (command.path, *command.spellings):
            actual_command = commands.find_command([*spelling.split(), "web"])
            assert actual_command == (command.path, command, ["web"])
    imports = [
        node.module
        for node in ast.walk(ast.parse(Path(module.__file__).read_bytes()))
        if isinstance(node, ast.ImportFrom)
    ]
    assert not [imported for imported in imports if imported.startswith(cmd.__name__)]


def test_finding_a_command_imports_only_its_module():
    script = f"""
import sys
from labkit.commands.kubectl import find_command
find_command(["create", "cm", "web"])
print(*(name for name in sys.modules if name.startswith("{cmd.__name__}.")))
"""
    output = subprocess.check_output([sys.executable, "-c", script], text=True)
    assert output.split() == [f"{cmd.__name__}.create_config"]


def test_client_json_patch_keeps_negative_indexes_and_its_message():
    assert json_patched({"a": [1, 2]}, [{"op": "remove", "path": "/a/-1"}]) == {"a": [1]}
    with pytest.raises(CommandError, match=r"^error: remove operation .* missing path: /a/-3$"):
        json_patched({"a": [1, 2]}, [{"op": "remove", "path": "/a/-3"}])


@pytest.mark.parametrize("line", ["create {} --help", "create {}", "help create {}"])
@pytest.mark.parametrize(
    ("kind", "subcommand"), [("service", "externalname"), ("svc", "nodeport"), ("secret", "tls")]
)
def test_help_lists_the_types_that_can_be_created(line, kind, subcommand, tmp_path):
    surface = Mock(help_columns=100)
    assert main(line.format(kind).split(), surface=surface, cwd=tmp_path, selection=Mock()) == 0
    assert f"\n  {subcommand} " in surface.out.call_args.args[0]


def test_the_help_of_create_lists_what_it_can_create():
    text = help_text(commands.command_tree("create"), *commands.find_command(["create"])[:2], 80)
    kinds = {
        line.split()[0] for line in text.partition("Commands:\n")[2].split("\n\n")[0].split("\n")
    }
    assert {"deployment", "configmap", "secret", "service", "token"} <= kinds
    assert "cm" not in kinds


def test_a_first_word_has_the_same_commands_as_in_the_whole_tree():
    whole = commands.command_tree()
    for word, summary in whole.children(""):
        part = commands.command_tree(word)
        assert (word, summary) in part.children("")
        assert part.children(word) == whole.children(word)
