"""The choice of nodes for a swarm's tasks."""

from itertools import permutations

import pytest

from labkit.cluster.scheduler import place
from labkit.cluster.swarm.objects import Node, Task
from labkit.cluster.swarm.placement import POLICY, node_info_of, requirements_of

HOSTNAMES = ["manager-1", "worker-1", "worker-2"]


@pytest.mark.parametrize("ids", list(permutations("abc")))
def test_tasks_go_to_the_same_hosts_whatever_the_node_ids(ids):
    nodes = {}
    for node_id, hostname in zip(ids, HOSTNAMES, strict=True):
        node = Node(node_id, {"Availability": "active"}, {"Hostname": hostname}, state="ready")
        nodes[node_id] = node_info_of(node, [], 0.0)
    placed = place(POLICY, requirements_of(Task("task", "service", "web", {}, 1)), 4, nodes)
    assert [nodes[node_id].node.hostname for node_id in placed.nodes] == [*HOSTNAMES, "manager-1"]
