"""Every flag in a command table is read by that command's code, or its help says that it is not."""

from importlib import import_module

import pytest

from tests.unit.commands.flag_reads import unread_flags

pytestmark = pytest.mark.long

COMMANDS = "labkit.commands"
# The module of each table, and the package of its handlers.
TREES = {
    f"{COMMANDS}.docker.dispatch": f"{COMMANDS}.docker",
    f"{COMMANDS}.compose.tables": f"{COMMANDS}.compose",
    f"{COMMANDS}.kubectl.commands": f"{COMMANDS}.kubectl",
    **{f"{COMMANDS}.lab.{name}": f"{COMMANDS}.lab" for name in ("daemon", "images", "kube")},
    **{
        f"{COMMANDS}.swarm.{name}": f"{COMMANDS}.swarm"
        for name in ("chaos", "nodes", "raft", "swarm")
    },
    "labkit.instructor.authoring.course.cli": "labkit.instructor.authoring.course",
    "labkit.jupyter.lab_and_view_commands": "labkit.jupyter",
    "labkit.instructor.authoring.exercise.cli": "labkit.instructor.authoring.exercise",
    "labkit.instructor.gradebook.cli": "labkit.instructor.gradebook",
}
SINGLE_COMMANDS = [
    ("labkit.cli.completion", "main"),
    ("labkit.instructor.gradebook.grade_cli", "main"),
    ("labkit.grading.handin.rehearsal", "main"),
    ("labkit.grading.handin.hand_in", "main"),
    (f"{COMMANDS}.lab.capture", "run"),
    (f"{COMMANDS}.lab.logs", "main"),
    (f"{COMMANDS}.lab.load", "run"),
]
READ_BEFORE_THE_HANDLER = {"help", "disable-content-trust", "dry-run", "record", "template"}
FORWARDS_ALL_FLAGS = {"images:serve"}


def effective(table):
    return [
        flag.long
        for flag in table
        if not flag.old_name_of
        and not flag.help.startswith(("Ignored", "Without effect"))
        and flag.long not in READ_BEFORE_THE_HANDLER
    ]


@pytest.mark.parametrize(("module_name", "package"), TREES.items())
def test_every_flag_of_a_tree_is_read(module_name, package):
    module = import_module(module_name)
    if package.endswith("kubectl"):
        tree = module.command_tree()
    else:
        tree = getattr(module, "COMMANDS", None) or module.TABLE
    unread, handlers = [], []
    for command in tree.commands:
        handler_module, _, function = command.handler.partition(":")
        handlers.append((f"{package}.{handler_module}", function))
        if command.handler not in FORWARDS_ALL_FLAGS:
            flags = unread_flags(effective(command.table), handlers[-1])
            unread += [f"{command.path} --{flag}" for flag in flags]
    if tree.options:
        # Only compose hands its global options on to the handlers.
        readers = handlers if package.endswith("compose") else []
        main = (f"{COMMANDS}.docker_cli" if package.endswith("docker") else package, "main")
        unread += unread_flags(effective(tree.option_table), main, *readers)
    assert not unread


@pytest.mark.parametrize("entry_point", SINGLE_COMMANDS, ids=str)
def test_every_flag_of_a_single_command_is_read(entry_point):
    assert not unread_flags(effective(import_module(entry_point[0]).TABLE.table), entry_point)


def test_a_flag_that_only_another_command_reads_is_found():
    handler = (f"{COMMANDS}.docker.volume", "remove")
    assert unread_flags(["force", "driver"], handler) == ["driver"]
