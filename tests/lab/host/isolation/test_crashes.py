"""kill -9 at random moments: what is found afterwards is consistent, and nothing leaks."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import random
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.base.errors import LabkitError
from labkit.host.isolation.exit_status import ExitStatus
from labkit.host.isolation.runtime import Runtime
from labkit.host.isolation.shim import Shim
from tests.lab.host.isolation.isolation_kit import Host, process_state
from tests.support.seed import SEED

HERE = Path(__file__).parent


def seeded() -> random.Random:
    seed = SEED
    print(f"LABKIT_TEST_SEED={seed}")
    return random.Random(seed)


def run_until_killed(folder: Path, rootfs: Path, instance: str, delay_s: float) -> None:
    folder.mkdir()
    program = [sys.executable, HERE / "crashing_daemon.py", folder, rootfs, instance]
    environment = {**os.environ, "PYTHONPATH": str(HERE.parents[3])}
    daemon = subprocess.Popen(program, stdout=subprocess.PIPE, env=environment)
    assert daemon.stdout is not None
    assert daemon.stdout.readline() == b"ready\n"
    with pytest.raises(subprocess.TimeoutExpired):
        daemon.wait(delay_s)
    daemon.kill()
    daemon.wait()
    daemon.stdout.close()


async def settle(recovered: Shim | ExitStatus) -> ExitStatus:
    """The end of a recovered process, brought about if it still runs."""
    if isinstance(recovered, ExitStatus):
        return recovered
    await recovered.release()
    with contextlib.suppress(ProcessLookupError):  # it may come to its end by itself meanwhile
        recovered.signal_now(signal.SIGKILL)
    status = await asyncio.wait_for(recovered.wait(), 10)
    await recovered.cleanup()
    return status


@pytest.mark.parametrize(
    "rounds", [6, pytest.param(200, marks=[pytest.mark.slow, pytest.mark.timeout(2400)])]
)
async def test_a_daemon_killed_at_any_moment_leaves_nothing_it_cannot_find(
    host: Host, short_tmp: Path, rounds: int
) -> None:
    randomness = seeded()
    for round_number in range(rounds):
        instance = f"crash-{short_tmp.name}-{round_number}"
        folder = short_tmp / f"crash{round_number}"
        await asyncio.to_thread(
            run_until_killed, folder, host.rootfs, instance, randomness.uniform(0.01, 0.4)
        )
        runtime = Runtime(host=None, instance=instance, probe=None)
        for path in sorted(folder.iterdir()):
            async with asyncio.timeout(60):
                status = await settle(await runtime.recover(path / "state"))
            assert status.code in (5, 137)
        # A group made just before the kill has no record; the sweep at the daemon's start takes it.
        runtime.cgroups.clean()
        assert runtime.cgroups.close()
        runtime.close()


STARTS_SLOWLY = """
import asyncio, sys
from pathlib import Path
from tests.lab.host.isolation.isolation_kit import Host
from labkit.host.isolation.runtime import Runtime
from labkit.host.isolation.spec import Mount

async def main(folder, rootfs, instance):
    host = Host(folder, rootfs, Runtime(host=None, instance=instance, probe=None))
    mounts = tuple(Mount("tmpfs", f"/tmp/{number}") for number in range(2000))
    await host.start(host.spec("sleep", "60", extra_mounts=mounts), hold=True)

asyncio.run(main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3]))
"""


async def test_a_held_start_is_aborted_if_the_daemon_died_during_it(
    host: Host, short_tmp: Path
) -> None:
    folder, instance = short_tmp / "slow", f"slow-{short_tmp.name}"
    folder.mkdir()
    environment = {**os.environ, "PYTHONPATH": f"{HERE.parents[3]}:{HERE}"}
    args = [sys.executable, "-c", STARTS_SLOWLY, folder, host.rootfs, instance]
    daemon = await asyncio.create_subprocess_exec(*args, env=environment)
    while not (records := list(folder.glob("*/state/shim.json"))):
        assert daemon.returncode is None
        await asyncio.sleep(0.002)
    daemon.kill()
    await daemon.wait()
    shim = int(json.loads(records[0].read_bytes())["pid"])
    async with asyncio.timeout(60):
        while process_state(shim) not in ("", "Z"):  # noqa: ASYNC110
            await asyncio.sleep(0.02)
    runtime = Runtime(host=None, instance=instance, probe=None)
    assert isinstance(await runtime.recover(records[0].parent), ExitStatus)
    runtime.cgroups.clean()
    assert runtime.cgroups.close()
    runtime.close()


async def test_a_shim_killed_while_it_starts_leaves_nothing(host: Host) -> None:
    randomness = seeded()
    for _ in range(10):
        spec = host.spec("sleep", "60")
        start = asyncio.ensure_future(host.start(spec))
        await asyncio.sleep(randomness.uniform(0, 0.012))
        for pid in shims_of_ours():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        await asyncio.wait([start], timeout=60)
        if start.exception() is not None:
            assert isinstance(start.exception(), LabkitError)
            continue
        shim = start.result()
        status = await asyncio.wait_for(shim.wait(), 60) if not process_state(shim.pid) else None
        assert status is None or status.code == 137
        await shim.cleanup()


def shims_of_ours() -> list[int]:
    """Our nursery and its shims, by their names."""
    me, parents = os.getpid(), {}
    for entry in os.listdir("/proc"):
        if not entry.isdigit():
            continue
        try:
            text = Path(f"/proc/{entry}/stat").read_text()
        except OSError:
            continue
        name, _, rest = text.partition("(")[2].rpartition(")")
        if name == "labkit-shim":
            parents[int(entry)] = int(rest.split()[1])
    return [pid for pid, parent in parents.items() if me in (parent, parents.get(parent))]
