"""kill -9 of the engine at any moment: what was answered holds, nothing leaks, no code is lost."""

from __future__ import annotations

import asyncio
import os
import random
import signal
import sys
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.host.engine.model.container import Container
from tests.lab.host.engine.engine_lab import Lab, open_lab
from tests.support.seed import SEED

VICTIM = Path(__file__).parent / "engine_victim.py"


@dataclass
class Acknowledged:
    """What the killed engine had answered, by container name."""

    auto_remove: dict[str, bool] = field(default_factory=dict)
    started: dict[str, tuple[int, str]] = field(default_factory=dict)
    ended: dict[str, int] = field(default_factory=dict)
    removed: set[str] = field(default_factory=set)

    def take(self, line: str) -> None:
        match line.split():
            case ["created", name, auto]:
                self.auto_remove[name] = auto == "1"
            case ["started", name, code, kind]:
                self.started[name] = (int(code), kind)
            case ["ended", name, code]:
                self.ended[name] = int(code)
            case ["removed", name]:
                self.removed.add(name)
            case ["failed", *words]:
                raise AssertionError(f"the engine failed by itself: {' '.join(words)}")


async def kill_at_random(paths: LabPaths, shared: Path, seed: int) -> Acknowledged:
    rng = random.Random(seed)
    victim = await asyncio.create_subprocess_exec(
        sys.executable,
        str(VICTIM),
        *map(str, (paths.home, paths.run, shared, seed)),
        stdout=asyncio.subprocess.PIPE,
    )
    assert victim.stdout is not None
    acknowledged = Acknowledged()
    assert await victim.stdout.readline() == b"ready\n"
    end = asyncio.get_running_loop().time() + rng.uniform(0.05, 1.5)
    while (left := end - asyncio.get_running_loop().time()) > 0:
        try:
            async with asyncio.timeout(left):
                line = await victim.stdout.readline()
        except TimeoutError:
            break
        acknowledged.take(line.decode())
    os.kill(victim.pid, signal.SIGKILL)
    while line := await victim.stdout.readline():
        # The last one may be cut in the middle, and then it was not said.
        if line.endswith(b"\n"):
            acknowledged.take(line.decode())
    await victim.wait()
    return acknowledged


def check(lab: Lab, acknowledged: Acknowledged) -> None:
    by_name = {container.name: container for container in lab.engine.table.by_id.values()}
    for name, auto in acknowledged.auto_remove.items():
        if name in acknowledged.removed:
            assert name not in by_name, f"{name} was removed and is back"
            continue
        if name not in by_name:
            # It removes itself, or its removal was under way when the engine died.
            assert auto or name in acknowledged.ended, f"{name} is lost"
            continue
        container = by_name[name]
        assert container.state.status in ("created", "running", "exited"), name
        if name in acknowledged.ended:
            assert (container.state.status, container.state.exit_code) == (
                "exited",
                acknowledged.ended[name],
            )
        elif name in acknowledged.started:
            code, kind = acknowledged.started[name]
            if kind == "long":
                assert container.state.status == "running", name
            elif container.state.status == "exited":
                assert container.state.exit_code == code, name
    folders = {entry.name for entry in (lab.paths.host_data() / "containers").iterdir()}
    assert folders == set(lab.engine.table.by_id)
    assert set(lab.engine.ports.snapshots.containers()) == folders


@pytest.mark.parametrize("attempt", range(3))
async def test_a_killed_engine_recovers_every_acknowledged_operation(
    lab: Lab, image_store: Path, attempt: int
) -> None:
    seed = SEED + attempt
    print(f"LABKIT_TEST_SEED={seed - attempt}")
    await lab.close()
    acknowledged = await kill_at_random(lab.paths, image_store, seed)
    reopened = await open_lab(lab.paths, image_store)
    try:
        await settle(reopened, acknowledged)
        check(reopened, acknowledged)
    finally:
        await reopened.close()


async def settle(lab: Lab, acknowledged: Acknowledged) -> None:
    """Short ones that were running end by themselves, and those that remove themselves go."""
    containers = lab.engine.table.by_id
    async with asyncio.timeout(60):
        for name, (_, kind) in acknowledged.started.items():
            if kind == "short" and name in lab.engine.table.by_name:
                await (await lab.engine.containers.wait(name))
        while any(leaves_by_itself(item) for item in containers.values()):  # noqa: ASYNC110
            await asyncio.sleep(0.02)


def leaves_by_itself(container: Container) -> bool:
    """Whether it is an AutoRemove container that has run and is about to go."""
    if not container.host.auto_remove or container.definition.path == "sleep":
        return False
    return container.removing or container.state.status in ("running", "exited", "removing")
