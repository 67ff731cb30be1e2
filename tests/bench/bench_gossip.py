"""How long until everybody knows, from 3 nodes to 1,000? In virtual time, 1 % of messages lost."""

from __future__ import annotations

import sys
import time

from tests.support.gossip_simulation import measure

SIZES = (3, 10, 30, 100, 300, 1000)


def seconds(value: float | None) -> str:
    return "never" if value is None else f"{value:.1f} s"


def main(sizes: tuple[int, ...] = SIZES) -> None:
    head = (
        "nodes",
        "endpoint known",
        "death noticed",
        "death known",
        "newcomer",
        "msg/node/s",
        "CPU",
    )
    print("".join(f"{word:>16}" for word in head))
    for size in sizes:
        started_at = time.process_time()
        measurement = measure(size, seed=size)
        row = (
            str(size),
            seconds(measurement.endpoint_everywhere_s),
            seconds(measurement.death_noticed_s),
            seconds(measurement.death_everywhere_s),
            seconds(measurement.newcomer_everywhere_s),
            f"{measurement.messages_per_node_second:.1f}",
            f"{time.process_time() - started_at:.1f} s",
        )
        print("".join(f"{word:>16}" for word in row), flush=True)


if __name__ == "__main__":
    main(tuple(map(int, sys.argv[1:])) or SIZES)
