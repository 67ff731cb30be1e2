"""Bodies are read as Go reads them: any case, no nulls, and a sentence for the wrong type."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.daemon.swarm.api.request_bodies import read_file, read_service


def test_keys_have_one_spelling_and_nulls_are_not_given():
    spec = read_service(
        {
            "name": "web",
            "Mode": {"replicated": {"replicas": 2}, "Global": None},
            "TaskTemplate": {"ContainerSpec": {"Image": "nginx", "Env": None, "tty": True}},
            "Labels": {"lower": "Case"},
            "Unheard": 1,
        }
    )
    assert spec["Name"] == "web"
    assert spec["Mode"] == {"Replicated": {"Replicas": 2}}
    assert spec["TaskTemplate"]["ContainerSpec"] == {"Image": "nginx", "TTY": True}
    assert spec["TaskTemplate"]["ForceUpdate"] == 0
    assert spec["Labels"] == {"lower": "Case"}
    assert "Unheard" not in spec


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ({"TaskTemplate": 7}, "cannot unmarshal"),
        ({"Labels": ["a"]}, "cannot unmarshal array into Go struct field ServiceSpec.Labels"),
        ({"Mode": {"Replicated": {"Replicas": "2"}}}, "ReplicatedService.Replicas of type int64"),
    ],
)
def test_a_wrong_type_is_named(body, message):
    with pytest.raises(InvalidParameter, match=message):
        read_service(body)


def test_a_file_keeps_its_data():
    assert read_file({"Name": "key", "Data": "eA=="}) == {
        "Name": "key",
        "Data": "eA==",
        "Labels": {},
    }
