"""The written scenarios, and seeded ones."""

from __future__ import annotations

import random
import re
from pathlib import Path

Scenarios = dict[str, list[str]]
_REPAIRS = {"partition": "heal", "kill": "restart {}", "pause": "resume {}"}
_COMMANDS = (
    "service scale -d web=5",
    "service update -d --env-add VERSION=2 --update-parallelism 0 agent",
    "service rm agent",
    "node update --availability drain {}",
    "node update --availability pause {}",
    "node rm {}",
    "node demote {}",
)


def _with_full_names(text: str) -> list[str]:
    text = re.sub(r"\bm(\d)\b", r"manager-\1", text)
    return re.sub(r"\bw(\d)\b", r"worker-\1", text).strip().splitlines()


def written() -> Scenarios:
    text = Path(__file__).with_suffix(".txt").read_text(encoding="utf-8")
    sections = (section.partition("]\n") for section in text.split("\n[")[1:])
    return {name: _with_full_names(body) for name, _, body in sections}


def seeded(seeds: range) -> Scenarios:
    """Return scenarios in which one or two nodes fail, a command is tried, and they return."""
    scenarios = {}
    for seed in seeds:
        rng = random.Random(seed)
        nodes = rng.sample(["m1", "m2", "m3", "w1", "w2"], rng.choice([1, 2, 2]))
        faults = {node: rng.choice(list(_REPAIRS)) for node in nodes}
        survivors = [node for node in ("m1", "m2", "m3") if node not in faults]
        lines = [f"{fault} {node}" for node, fault in faults.items()]
        lines.append("look" if len(survivors) > 1 else "look leaderless")
        lines.append(f"{rng.choice(survivors)}: {rng.choice(_COMMANDS).format(nodes[0])}")
        lines += [_REPAIRS[fault].format(node) for node, fault in faults.items()]
        scenarios[f"seed {seed}"] = _with_full_names("\n".join([*lines, "look"]))
    return scenarios


def recorded() -> Scenarios:
    return written() | seeded(range(1, 7))
