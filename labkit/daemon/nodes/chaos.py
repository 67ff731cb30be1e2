"""The chaos actions: faults injected into nodes, control-plane messages and underlay packets.

Every action is logged with its time and targets (`labkit chaos ls`), so that strange behaviour of a
cluster can be traced to the faults.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
import os
import random
import re
import time
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, Unavailable
from labkit.base.tasks import supervise
from labkit.base.types import JsonDict
from labkit.daemon.common.machine import DEFAULT_NODE
from labkit.host.isolation.anchor import host_name

if TYPE_CHECKING:
    from labkit.daemon.controlplane.members.admin import MemberAdmin
    from labkit.daemon.controlplane.members.link_faults import LinkFaults
    from labkit.daemon.nodes.registry import Nodes


_DURATION = re.compile(r"([0-9]+(?:\.[0-9]+)?)(ms|s|m)?\Z")
_PERCENT = re.compile(r"([+-]?[0-9]+(?:\.[0-9]+)?)\s*%?\Z")
_FACTORS = {"ms": 1.0, "s": 1000.0, "m": 60_000.0, None: 1.0}


def milliseconds(text: str, *, what: str, most: float = 60_000.0) -> float:
    """Parse `200ms`, `1.5s`, `1m` or a bare number to milliseconds. Raises InvalidParameter."""
    match = _DURATION.match(text.strip())
    if match is None:
        raise InvalidParameter(
            f"{what}: {text!r} is not a duration", hint="for example 200ms or 5s"
        )
    duration_ms = float(match.group(1)) * _FACTORS[match.group(2)]
    if duration_ms > most:
        raise InvalidParameter(f"{what}: {text} is more than {most / 1000:g} s")
    return duration_ms


def parse_percentage(text: str, *, what: str, least: float = 0.0, most: float = 1.0) -> float:
    """Parse `30%` or `30` to 0.3. Raises InvalidParameter."""
    match = _PERCENT.match(text.strip())
    if match is None:
        raise InvalidParameter(f"{what}: {text!r} is not a percentage", hint="for example 30%")
    fraction = float(match.group(1)) / 100
    if not least <= fraction <= most:
        raise InvalidParameter(
            f"{what}: {text} is not between {least * 100:g}% and {most * 100:g}%"
        )
    return fraction


class ChaosTarget(Protocol):
    """The target of fault injection: a lab's nodes, their links and their managers."""

    nodes: Nodes
    link_faults: LinkFaults

    @property
    def has_members(self) -> bool: ...
    def steering(self) -> MemberAdmin: ...
    def names(self) -> list[str]: ...
    def notes_on_stop(self, name: str, /) -> list[str]: ...
    def conditions(self) -> tuple[list[str], list[str], list[str]]: ...
    async def apply_link_faults(self, notes: list[str], /) -> None: ...
    async def kill(self, name: str, /) -> None: ...
    async def restart(self, name: str, /) -> None: ...
    async def pause(self, name: str, /) -> None: ...
    async def resume(self, name: str, /) -> None: ...


_LOG = logging.getLogger("labkit.chaos")
_KEPT = 500
_SKEW_MAX = 9.0


class Chaos:
    """The fault injector for the nodes and managers of one fleet."""

    def __init__(self, fleet: ChaosTarget, path: Path) -> None:
        """Load the action log from `path`, which holds one JSON object per line."""
        self._fleet = fleet
        self._path = path
        self._monkey: asyncio.Task[None] | None = None
        self._monkey_description = ""
        self.log: list[JsonDict] = []
        if path.exists():
            for line in path.read_text().splitlines()[-_KEPT:]:
                with contextlib.suppress(ValueError):
                    self.log.append(json.loads(line))

    async def do(
        self, action: str, targets: Sequence[str], amount: str = "", *, by: str = "user"
    ) -> JsonDict:
        """Run one action and return its log entry. Raises LabkitError, which is logged too."""
        definition = ACTIONS.get(action)
        if definition is None:
            raise InvalidParameter(
                f"unknown chaos action {action!r}", hint=f"one of: {', '.join(ACTIONS)}"
            )
        run, arity, needs_amount = definition
        if not arity[0] <= len(targets) <= arity[1]:
            usage = "1 node" if arity == (1, 1) else f"{arity[0]} to {arity[1]} nodes"
            raise InvalidParameter(f"chaos {action} takes {usage}, not {len(targets)}")
        if needs_amount and not amount:
            raise InvalidParameter(f"chaos {action} needs an amount", hint="for example 200ms, 30%")
        entry: JsonDict = {
            "at": time.time(),
            "action": action,
            "nodes": [await self._resolve_target(target) for target in targets],
            "amount": amount,
            "by": by,
            "notes": [],
            "error": "",
        }
        try:
            await run(self, entry["nodes"], amount, entry["notes"])
        except LabkitError as error:
            entry["error"] = error.message
            await self._record_action(entry)
            raise
        await self._record_action(entry)
        return entry

    async def _resolve_target(self, target: str) -> str:
        if target == host_name(DEFAULT_NODE) and target not in self._fleet.names():
            return DEFAULT_NODE
        if target != "leader":
            return target
        status = await self._fleet.steering().status() if self._fleet.has_members else {}
        if not status.get("leader"):
            raise Unavailable("there is no leader at the moment", hint="%lab raft")
        return str(status["leader"])

    async def _record_action(self, entry: JsonDict) -> None:
        self.log.append(entry)
        del self.log[:-_KEPT]
        self._append(json.dumps(entry, separators=(",", ":")) + "\n")
        command = " ".join([entry["action"], *entry["nodes"], entry["amount"]]).strip()
        if self._fleet.has_members:
            text = f"labkit chaos {command}" + (f": {entry['error']}" if entry["error"] else "")
            # The action succeeded even if the view is not updated.
            with contextlib.suppress(LabkitError):
                await self._fleet.steering().tell("chaos", {"text": text})
                await self._notify_raft_view(entry)

    def _append(self, line: str) -> None:
        flags = os.O_WRONLY | os.O_CREAT | os.O_APPEND
        with contextlib.suppress(OSError), open(os.open(self._path, flags, 0o600), "a") as file:
            file.write(line)

    async def _notify_raft_view(self, entry: JsonDict) -> None:
        admin = self._fleet.steering()
        if entry["error"] or entry["action"] not in ("heal", "partition"):
            return
        member_ids = {row["name"]: row["id"] for row in await admin.table()}
        if entry["action"] == "heal":
            remaining = [
                {"from": [member_ids[wire["from"]]], "to": [member_ids[wire["to"]]]}
                for wire in self._fleet.link_faults.bad()
                if wire["cut"] and {wire["from"], wire["to"]} <= member_ids.keys()
            ]
            await admin.tell("heal", {"remaining": remaining} if remaining else {})
        else:
            side_a, side_b = await self._sides(entry["nodes"])
            detail = {
                "from": sorted(member_ids[name] for name in side_a if name in member_ids),
                "to": sorted(member_ids[name] for name in side_b if name in member_ids),
                "both": True,
            }
            await admin.tell("cut", detail)

    def status(self) -> JsonDict:
        """Return the body of GET /v1/chaos: the log, the faulty links and the monkey's state."""
        return {
            "log": self.log,
            "wires": self._fleet.link_faults.bad(),
            "monkey": self._monkey_description if self._monkey is not None else "",
        }

    async def close(self) -> None:
        """Stop the chaos monkey."""
        task, self._monkey = self._monkey, None
        if task is not None:
            task.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await task

    # -- actions -----------------------------------------------------------------------------------

    async def _sides(self, nodes: Sequence[str]) -> tuple[list[str], list[str]]:
        """Parse `A B` or `A,B C,D` into two sides. A single side is opposed to all other nodes."""
        all_nodes = self._fleet.names()
        sides = [[name for name in side.split(",") if name] for side in nodes]
        for side in sides:
            for index, name in enumerate(side):
                side[index] = await self._resolve_target(name)
                if side[index] not in all_nodes:
                    self._fleet.nodes.get(name)  # raises NotFound with a hint
        side_a = sides[0]
        side_b = sides[1] if len(sides) > 1 else [name for name in all_nodes if name not in side_a]
        if not side_a or not side_b or set(side_a) & set(side_b):
            raise InvalidParameter(
                "a partition needs two sides without a node in common",
                hint="labkit chaos partition manager-1 manager-2,manager-3",
            )
        return side_a, side_b

    async def _partition(self, nodes: list[str], _amount: str, notes: list[str]) -> None:
        self._fleet.link_faults.cut(*await self._sides(nodes))
        await self._fleet.apply_link_faults(notes)

    async def _heal(self, nodes: list[str], _amount: str, notes: list[str]) -> None:
        if nodes:
            self._fleet.link_faults.mend(await self._pairs(nodes))
        else:
            self._fleet.link_faults.heal()
        await self._fleet.apply_link_faults(notes)

    async def _slow(self, nodes: list[str], amount: str, notes: list[str]) -> None:
        delay = milliseconds(amount, what="slow")
        for source, target in await self._pairs(nodes):
            self._fleet.link_faults.wire(source, target).delay_ms = delay
        await self._fleet.apply_link_faults(notes)

    async def _lose(self, nodes: list[str], amount: str, notes: list[str]) -> None:
        loss = parse_percentage(amount, what="lose")
        for source, target in await self._pairs(nodes):
            self._fleet.link_faults.wire(source, target).loss = loss
        await self._fleet.apply_link_faults(notes)

    async def _pairs(self, nodes: list[str]) -> list[tuple[str, str]]:
        side_a, side_b = await self._sides(nodes)
        return [pair for a in side_a for b in side_b for pair in ((a, b), (b, a))]

    async def _kill(self, nodes: list[str], _amount: str, notes: list[str]) -> None:
        await self._fleet.kill(nodes[0])
        notes += self._fleet.notes_on_stop(nodes[0])

    async def _restart(self, nodes: list[str], _amount: str, _notes: list[str]) -> None:
        await self._fleet.restart(nodes[0])

    async def _pause(self, nodes: list[str], _amount: str, notes: list[str]) -> None:
        await self._fleet.pause(nodes[0])
        notes += self._fleet.notes_on_stop(nodes[0])

    async def _resume(self, nodes: list[str], _amount: str, _notes: list[str]) -> None:
        await self._fleet.resume(nodes[0])

    async def _skew(self, nodes: list[str], amount: str, notes: list[str]) -> None:
        skew = parse_percentage(amount, what="clock-skew", least=-0.9, most=_SKEW_MAX)
        if not self._fleet.has_members:
            raise Conflict("only a manager's clock can be skewed, and no swarm is up")
        await self._fleet.steering().skew(nodes[0], 1.0 + skew)
        notes.append(f"the clock of {nodes[0]} runs at {1 + skew:g} times its speed")

    # -- the chaos monkey --------------------------------------------------------------------------

    async def _toggle_monkey(self, nodes: list[str], amount: str, notes: list[str]) -> None:
        if nodes == ["stop"]:
            if self._monkey is None:
                raise Conflict("there is no monkey to stop")
            await self.close()
            return
        if nodes:
            raise InvalidParameter(
                f"chaos monkey: unknown argument {nodes[0]!r}", hint="monkey stop"
            )
        interval_ms = milliseconds(amount or "5s", what="monkey", most=3_600_000)
        if interval_ms < 100:
            raise InvalidParameter("the chaos monkey's interval must be at least 100 ms")
        await self.close()
        seed = random.SystemRandom().randrange(1 << 32)
        self._monkey_description = f"every {interval_ms / 1000:g} s, seed {seed}"
        notes.append(f"the monkey strikes {self._monkey_description}")
        rng = random.Random(seed)  # noqa: S311
        self._monkey = supervise("chaos monkey", partial(self._run_monkey, interval_ms / 1000, rng))

    async def _run_monkey(self, every_s: float, rng: random.Random) -> None:
        while True:
            await asyncio.sleep(every_s)
            action, targets = self._choose_action(rng)
            if not action:
                continue
            try:
                await self.do(action, targets, _MONKEY_AMOUNTS.get(action, ""), by="monkey")
            except LabkitError as error:
                _LOG.info("the chaos monkey could not %s %s: %s", action, targets, error)

    def _choose_action(self, rng: random.Random) -> tuple[str, list[str]]:
        """Choose a random action that is possible now. Repairs are as likely as new faults."""
        up, down, paused = self._fleet.conditions()
        candidates: list[tuple[str, list[str]]] = []
        if up:
            candidates += [("kill", [rng.choice(up)]), ("pause", [rng.choice(up)])]
            candidates += [("partition", [rng.choice(up)])] if len(up) > 1 else []
            candidates += (
                [("lose", rng.sample(up, 2)), ("slow", rng.sample(up, 2))] if up[1:] else []
            )
        candidates += [("restart", [name]) for name in down]
        candidates += [("resume", [name]) for name in paused]
        if self._fleet.link_faults.bad():
            candidates += [("heal", [])] * 2
        return rng.choice(candidates) if candidates else ("", [])


_MONKEY_AMOUNTS = {"lose": "30%", "slow": "200ms"}
_Run = Callable[[Chaos, list[str], str, list[str]], Awaitable[None]]

ACTIONS: dict[str, tuple[_Run, tuple[int, int], bool]] = {
    "partition": (Chaos._partition, (1, 2), False),
    "heal": (Chaos._heal, (0, 2), False),
    "kill": (Chaos._kill, (1, 1), False),
    "restart": (Chaos._restart, (1, 1), False),
    "pause": (Chaos._pause, (1, 1), False),
    "resume": (Chaos._resume, (1, 1), False),
    "slow": (Chaos._slow, (1, 2), True),
    "lose": (Chaos._lose, (1, 2), True),
    "clock-skew": (Chaos._skew, (1, 1), True),
    "monkey": (Chaos._toggle_monkey, (0, 1), False),
}
"""By action name: its handler, its range of target counts, and whether it needs an amount."""
