"""A lazy dataclass behaves like the standard one, and commands start without importing that."""

import copy
import dataclasses
import inspect
import pickle
import pprint
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.base.paths import LabPaths
from labkit.client.kubeconfig import KubeContext
from labkit.commands.grammar.flags import Flags
from labkit.commands.grammar.tree import Command

CONTEXT = KubeContext("https://127.0.0.1:1", token="hunter2", key=b"hunter2")


def test_the_functions_of_dataclasses_accept_it():
    assert dataclasses.replace(CONTEXT, namespace="shop").namespace == "shop"
    assert (
        getattr(copy, "replace", dataclasses.replace)(CONTEXT, namespace="shop").token == "hunter2"
    )
    assert dataclasses.asdict(Flags({"a": 1})) == {
        "values": {"a": 1},
        "changed": set(),
        "remarks": [],
    }
    assert [field.name for field in dataclasses.fields(LabPaths)] == ["home", "run"]


def test_equality_and_hash_follow_the_fields():
    assert {CONTEXT: 1}[dataclasses.replace(CONTEXT)] == 1
    assert dataclasses.replace(CONTEXT, token="other") != CONTEXT
    assert Flags() == Flags() != Flags({"a": 1})
    with pytest.raises(TypeError, match="unhashable"):
        hash(Flags())


def test_repr_omits_secrets():
    assert repr(CONTEXT).startswith("KubeContext(server='https://127.0.0.1:1', namespace=")
    assert "hunter2" not in repr(CONTEXT) + pprint.pformat(CONTEXT, width=10)


@pytest.mark.parametrize(
    "value", [CONTEXT, Command("ls", "", "List", "ls:ls", flags="--all | All")]
)
def test_frozen_instances_refuse_changes_and_can_be_copied(value):
    name = dataclasses.fields(value)[0].name
    with pytest.raises(dataclasses.FrozenInstanceError):
        setattr(value, name, "other")
    with pytest.raises(dataclasses.FrozenInstanceError):
        delattr(value, name)
    assert copy.deepcopy(value) == value == pickle.loads(pickle.dumps(value))


def test_the_constructor_has_the_fields_as_parameters():
    assert list(inspect.signature(LabPaths).parameters) == ["home", "run"]
    assert Flags().values is not Flags().values
    with pytest.raises(TypeError, match=r"LabPaths.__init__\(\) missing .* 'run'"):
        LabPaths(Path())


def test_kubectl_get_starts_without_the_slow_imports():
    script = """
import sys
import labkit.cli, labkit.commands.entry_points, labkit.commands.kubectl.cmd.get
print(*{"dataclasses", "inspect", "decimal", "yaml", "labkit.client.client"} & {*sys.modules})
assert labkit.client.spawn.ensure_daemon is labkit.client.ensure_daemon
"""
    assert subprocess.check_output([sys.executable, "-c", script], text=True).split() == []
