"""How fast a swarm's controllers find nodes for very many tasks: no store, no containers.

Time is this process's own, so that a busy machine does not count. Asserts nothing about it.

    python tests/bench/bench_scheduling.py [--nodes 1000] [--services 30] [--replicas 1000]
"""

from __future__ import annotations

import argparse
import resource
import time
from collections import Counter
from typing import Any

from labkit.cluster.control import View, WorkQueue
from labkit.cluster.swarm import controllers
from labkit.cluster.swarm.objects import Cluster, Node, Service
from labkit.cluster.swarm.states import TaskState

NOW = 1_700_000_000.0


class World:
    """A view that takes every write in at once, and the controllers on it."""

    def __init__(self) -> None:
        self.view = View()
        self.driver = WorkQueue(self.view, controllers())

    def put(self, key: str, value: Any) -> None:
        self.driver.on_update(self.view.put(key, value, self.view.revision + 1))

    def settle(self) -> None:
        """Carry out decisions until there are none."""
        decided = True
        while decided:
            decided = False
            for decision in self.driver.decide(NOW):
                decided = True
                for write in decision.writes:
                    self.put(write.key, write.value)
                self.driver.acknowledge(decision, self.view.revision)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, default=1000)
    parser.add_argument("--services", type=int, default=30)
    parser.add_argument("--replicas", type=int, default=1000)
    options = parser.parse_args()
    world = World()
    world.put("clusters/c", Cluster("c", {}))
    for number in range(options.nodes):
        name = f"n{number:04}"
        room = {"Resources": {"NanoCPUs": 8 * 10**9, "MemoryBytes": 2**35}}
        world.put(f"nodes/{name}", Node(name, {"Role": "worker"}, room, "ready"))
    for number in range(options.services):
        spec = {
            "Name": f"s{number}",
            "TaskTemplate": {"ContainerSpec": {"Image": "busybox"}},
            "Mode": {"Replicated": {"Replicas": options.replicas}},
        }
        world.put(f"services/s{number}", Service(f"s{number}", spec))
    begin = time.process_time()
    world.settle()
    wall = time.process_time() - begin
    tasks = [task.value for task in world.view.every("tasks")]
    placed = [task for task in tasks if task.status.state >= TaskState.ASSIGNED]
    on_node = Counter(task.node_id for task in placed)
    memory = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024
    print(
        f"{len(placed)} of {len(tasks)} tasks placed in {wall:.1f} s: {len(placed) / wall:,.0f}/s, "
        f"{min(on_node.values())} to {max(on_node.values())} on a node, {memory} MB"
    )


if __name__ == "__main__":
    main()
