"""Nodes of a swarm tell each other about endpoints while managers cannot."""

from __future__ import annotations

import re
from collections.abc import Iterator

import pytest

from tests.lab.conftest import private_lab
from tests.lab.daemon.swarm.test_docker_services import FAST, until
from tests.lab.daemon.swarm.test_swarm_nodes import Cluster

pytestmark = pytest.mark.slow

SHAPE = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with private_lab() as lab:
        spec = {"managers": 1, "workers": 2, "clock": "fast"}
        status, answer = lab.request("POST", "/v1/swarm", spec, lab=True)
        assert status == 200, answer
        yield Cluster(lab)
        lab.request("DELETE", "/v1/swarm", lab=True)


def test_a_node_without_managers_learns_endpoints_by_gossip(cluster: Cluster) -> None:
    """worker-1 loses sight of the manager. Then worker-2's task dies, and has a successor."""
    cluster.at("manager-1", "network", "create", "-d", "overlay", "--attachable", "shop")
    cluster.at("manager-1", "service", "create", "-d", "--name", "talk", "--mode", "global",
               "--constraint", "node.role==worker", "--network", "shop",
               "--restart-condition", "none", *FAST, "busybox", "sleep", "1d")  # fmt: skip
    until(lambda: set(cluster.spread("manager-1", "talk")) == {"worker-1", "worker-2"})
    (asking,) = cluster.at("worker-1", "ps", "-q").split()

    def theirs() -> set[str]:
        """Addresses of worker-2's task; none while it has none."""
        running = cluster.at("worker-2", "ps", "-q").split()
        return {
            cluster.run("worker-2", "inspect", "-f", SHAPE, container)[1].strip()
            for container in running
        }

    def known() -> set[str]:
        output = cluster.run("worker-1", "exec", asking, "nslookup", "tasks.talk")[1]
        return set(re.findall(r"Address: (\S+)", output))

    until(lambda: len(theirs()) == 1 and theirs() < known())
    (address,) = theirs()
    body = {"action": "partition", "nodes": ["manager-1", "worker-1"]}
    status, answer = cluster.lab.request("POST", "/v1/chaos", body, lab=True)
    assert status == 200, answer
    cluster.at("worker-2", "kill", cluster.at("worker-2", "ps", "-q").strip())
    until(lambda: address not in known())
    cluster.at("manager-1", "service", "update", "-d", "--force", "talk")
    until(lambda: theirs() and theirs() < known())


def test_a_standalone_container_resolves_by_name_without_managers(
    cluster: Cluster,
) -> None:
    """worker-1 loses sight of the manager, and worker-2 starts a container, ends it, starts it."""
    cluster.at("manager-1", "network", "create", "-d", "overlay", "--attachable", "back")
    for node, name in (("worker-1", "asking"), ("worker-2", "old")):
        cluster.at(node, "run", "-d", "--name", name, "--network", "back", "busybox", "sleep", "1d")

    def answers(name: str) -> bool:
        output = cluster.run("worker-1", "exec", "asking", "ping", "-c", "1", "-w", "2", name)
        return output[0] == 0

    until(lambda: answers("old"))
    body = {"action": "partition", "nodes": ["manager-1", "worker-1"]}
    status, answer = cluster.lab.request("POST", "/v1/chaos", body, lab=True)
    assert status == 200, answer
    cluster.at("worker-2", "run", "-d", "--name", "letters", "--network", "back",
               "busybox", "sleep", "1d")  # fmt: skip
    until(lambda: answers("letters"))
    cluster.at("worker-2", "kill", "letters")
    until(lambda: "NXDOMAIN" in "".join(
        map(str, cluster.run("worker-1", "exec", "asking", "nslookup", "letters"))
    ))  # fmt: skip
    cluster.at("worker-2", "start", "letters")
    until(lambda: answers("letters"))
    for node, name in (("worker-1", "asking"), ("worker-2", "old"), ("worker-2", "letters")):
        cluster.run(node, "rm", "-f", name)
