"""Label filters of `docker node ls` match as dockerd's do."""

import pytest

from labkit.cluster.control import View
from labkit.cluster.swarm.objects import Node
from labkit.daemon.swarm.api import nodes
from labkit.daemon.swarm.api.lookup import filter_objects


@pytest.mark.parametrize(
    ("filters", "expected"),
    [
        ({"label": ["disk"]}, ["engine"]),
        ({"label": ["disk=ssd"]}, ["engine"]),
        ({"label": ["disk=hdd"]}, []),
        ({"engine.label": ["disk=ssd"]}, ["engine"]),
        ({"node.label": ["disk=ssd"]}, ["node"]),
    ],
)
def test_label_matches_engine_labels_and_node_label_matches_node_labels(filters, expected):
    view, labels = View(), {"Labels": {"disk": "ssd"}}
    view.put("nodes/engine", Node("engine", {}, {"Engine": labels}), 1)
    view.put("nodes/node", Node("node", labels), 2)
    assert [
        node.value.id for node in filter_objects(view, "nodes", filters, nodes._FILTERS)
    ] == expected
