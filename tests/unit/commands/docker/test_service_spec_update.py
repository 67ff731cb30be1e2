"""`service update` changes a spec as the real client does; what it leaves was asked of that one."""

import shlex

import pytest

from labkit.base.errors import CommandError
from labkit.commands.docker.options.service import VALIDATORS
from labkit.commands.docker.swarm.spec_update import changed_spec
from labkit.commands.docker.tables.service_flags import UPDATE_FLAGS
from labkit.commands.grammar.flags import parse_flags, read_table

SPEC = {
    "Labels": {"x": "1"},
    "Mode": {"Replicated": {"Replicas": 1}},
    "EndpointSpec": {
        "Ports": [
            {"Protocol": "tcp", "TargetPort": 81, "PublishedPort": 8081, "PublishMode": "ingress"}
        ]
    },
    "TaskTemplate": {
        "ContainerSpec": {
            "Env": ["A=1", "B=2"],
            "Groups": ["5"],
            "Mounts": [{"Type": "volume", "Source": "v", "Target": "/v"}],
            "Secrets": [{"SecretID": "id-s1", "SecretName": "s1", "File": {"Name": "s1"}}],
        },
        "LogDriver": {"Name": "json-file", "Options": {"max-size": "1m"}},
        "Networks": [{"Target": "id-back", "Aliases": ["one"]}],
        "Placement": {"Constraints": ["node.role==worker"]},
    },
}


def update(line):
    flags, _ = parse_flags(read_table(UPDATE_FLAGS), shlex.split(line), validators=VALIDATORS)
    return changed_spec(SPEC, flags, lambda _kind, name: f"id-{name}")


@pytest.mark.parametrize(
    ("line", "aliases"),
    [
        ("--network-rm back --network-add name=back,alias=store", {"id-back": ["store"]}),
        ("--network-add name=front,alias=z", {"id-back": ["one"], "id-front": ["z"]}),
        ("--network-add apart", {"id-apart": None, "id-back": ["one"]}),
    ],
)
def test_network_add_sets_the_aliases(line, aliases):
    networks = update(line)["TaskTemplate"]["Networks"]
    assert {item["Target"]: item.get("Aliases") for item in networks} == aliases
    assert [item["Target"] for item in networks] == sorted(aliases)


def test_a_network_is_added_once():
    with pytest.raises(CommandError, match="already attached to network back"):
        update("--network-add name=back,alias=store")


@pytest.mark.parametrize(
    ("line", "path", "left"),
    [
        ("--env-rm A --env-add A=9", "TaskTemplate.ContainerSpec.Env", ["B=2", "A=9"]),
        ("--label-rm x --label-add x=7", "Labels", {"x": "7"}),
        ("--group-rm 5 --group-add 5", "TaskTemplate.ContainerSpec.Groups", None),
        ("--group-add 4", "TaskTemplate.ContainerSpec.Groups", ["4", "5"]),
        (
            "--constraint-rm node.role==worker --constraint-add node.role==worker",
            "TaskTemplate.Placement.Constraints",
            None,
        ),
        ("--publish-rm 8081:81", "EndpointSpec.Ports", None),
        ("--publish-rm published=8081,target=81", "EndpointSpec.Ports", None),
        ("--publish-rm target=81,mode=host", "EndpointSpec.Ports", SPEC["EndpointSpec"]["Ports"]),
        ("--publish-rm 81 --publish-add 8081:81", "EndpointSpec.Ports", None),
        (
            "--log-opt max-size=2m",
            "TaskTemplate.LogDriver",
            {"Name": "json-file", "Options": {"max-size": "1m"}},
        ),
    ],
)
def test_one_update_can_remove_and_add_the_same_key(line, path, left):
    updated = update(line)
    for name in path.split("."):
        updated = updated.get(name)
    assert updated == left


def test_adding_a_secret_with_the_same_target_keeps_the_first():
    """Two with one target are an error, which the managers tell."""
    secrets = update("--secret-add source=s2,target=s1")["TaskTemplate"]["ContainerSpec"]["Secrets"]
    assert [item["SecretName"] for item in secrets] == ["s1", "s2"]
