"""Bodies are read as Go reads them: any case, no nulls, and a sentence for the wrong type."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.daemon.swarm.api.request_bodies import read_file, read_service


def test_keys_are_normalized_and_nulls_and_unknown_keys_dropped():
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


def test_read_file_keeps_the_data_field():
    assert read_file({"Name": "key", "Data": "eA=="}) == {
        "Name": "key",
        "Data": "eA==",
        "Labels": {},
    }
