"""Containers that behave badly: each is contained, told apart by its status, and leaves nothing."""

from __future__ import annotations

import asyncio
import os
import signal
from pathlib import Path

import pytest

from labkit.base.linux.syscalls import pidfd_open
from labkit.host.isolation.exit_status import ExitStatus
from labkit.host.isolation.spec import IoSpec, ResourceLimits
from tests.lab.host.isolation.isolation_kit import Host, process_state


async def test_exceeding_the_memory_limit_is_reported_as_an_oom_kill(host: Host) -> None:
    host.need("memory")
    limits = ResourceLimits(memory_bytes=16 << 20, memory_swap_bytes=16 << 20, pids=20)
    shim = await host.start(host.spec("tail", "/dev/zero", limits=limits))
    status = await asyncio.wait_for(shim.wait(), 60)
    assert (status.code, status.oom_killed) == (137, True)


async def test_a_flood_of_output_stays_within_its_files(host: Host) -> None:
    # Ten times what the log may keep.
    spec = host.spec("sh", "-c", "yes 0123456789abcdef | head -c 20000000")
    folder = host.place(spec)
    io = IoSpec(log_path=folder / "log.json", log_max_bytes=1 << 20, log_max_files=2)
    shim = await host.runtime.start(spec, io, folder / "state")
    host.shims.append(shim)
    assert (await asyncio.wait_for(shim.wait(), 120)).code == 0
    logs = [folder / name for name in os.listdir(folder) if name.startswith("log.json")]
    assert len(logs) == 2
    # One record may pass the bound.
    assert all(path.stat().st_size <= (1 << 20) + 65_536 for path in logs)


async def test_a_process_that_ignores_sigterm_dies_of_sigkill(host: Host) -> None:
    shim = await host.start(host.spec("sh", "-c", "trap '' TERM; while :; do sleep 1; done"))
    await shim.signal(signal.SIGTERM)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(shim.wait(), 0.3)
    await shim.signal(signal.SIGKILL)
    assert (await asyncio.wait_for(shim.wait(), 60)).code == 137


@pytest.mark.parametrize("init", [False, True])
async def test_a_zombie_factory_ends_with_its_container(host: Host, init: bool) -> None:
    """`sh` that became `sleep` waits for nobody; with --init somebody does."""
    script = (
        "for i in 1 2 3 4 5 6 7 8; do (sleep 0.01 &) ; done; sleep 0.5; ps | grep -c '\\[sleep'"
    )
    result = await host.sh(f"({script}); exec true", init=init)
    assert result.code == 0
    assert result.shim.pids() == []


async def test_killing_pid_1_kills_every_process_of_the_container(host: Host) -> None:
    shim = await host.start(host.spec("sh", "-c", "sleep 100 & sleep 100 & wait"))
    async with asyncio.timeout(60):
        for _ in range(1000):
            if len(pids := shim.pids()) == 3:
                break
            await asyncio.sleep(0.01)
    os.kill(shim.init_pid, signal.SIGKILL)
    assert (await asyncio.wait_for(shim.wait(), 60)).code == 137
    await shim.cleanup()
    assert [pid for pid in pids if process_state(pid) not in ("", "Z")] == []


async def test_an_exit_code_survives_the_shim_and_the_daemon(host: Host) -> None:
    """The daemon goes before the end, the shim right after it."""
    shim = await host.start(host.spec("sh", "-c", "sleep 0.3; exit 41"))
    host.shims.remove(shim)
    handle = pidfd_open(shim.pid)
    shim.detach()
    loop, gone = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(handle, gone.set)
    await asyncio.wait_for(gone.wait(), 30)
    loop.remove_reader(handle)
    os.close(handle)
    recovered = await host.runtime.recover(shim.directory)
    assert isinstance(recovered, ExitStatus)
    assert recovered.code == 41


async def test_a_nursery_that_is_killed_is_replaced(host: Host, short_tmp: Path) -> None:
    first = await host.start(host.spec("sleep", "100"))
    for pid in host.runtime.helpers:
        os.kill(pid, signal.SIGKILL)
    next_run = await host.run("echo", "well")
    assert next_run.stdout == "well\n"
    assert not first.has_exited
    assert process_state(first.init_pid)


async def test_many_starts_at_once_all_get_a_shim(host: Host) -> None:
    results = await asyncio.gather(*(host.run("echo", str(number)) for number in range(20)))
    assert [entry.stdout for entry in results] == [f"{number}\n" for number in range(20)]
