"""Supervised tasks: restart with back-off, and how their failures reach /readyz and the status."""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import Callable
from pathlib import Path

import pytest
from aiohttp.test_utils import make_mocked_request

from labkit.base import tasks
from labkit.base.lab.paths import LabPaths
from labkit.base.tasks import TaskFailure, failing_tasks, supervise
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.directory import ClusterDirectory
from labkit.daemon.controlplane.supervisor import ControlProcess, ControlProcesses
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.health import check_health
from tests.support.memory_store import MemoryStore


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(30):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.001)


async def stop(task: asyncio.Task[None]) -> None:
    task.cancel()
    await asyncio.wait([task])


async def broken() -> None:
    raise ValueError("bad address\nsecond line")


async def readyz(suffix: str = "") -> tuple[int, str | None]:
    request = make_mocked_request("GET", f"/readyz{suffix}")
    response = await check_health(Cluster(MemoryStore()), request)
    return response.status, response.text


async def test_a_failing_task_is_logged_and_restarted_with_backoff(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    delays: list[float] = []

    async def sleep(delay_s: float) -> None:
        delays.append(delay_s)

    async def work() -> None:
        if len(delays) < 8:
            await broken()
        assert failing_tasks() == [TaskFailure("proxy", "ValueError: bad address", 8)]

    monkeypatch.setattr(asyncio, "sleep", sleep)
    await supervise("proxy", work)
    assert delays == [0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10]
    assert [bool(record.exc_info) for record in caplog.records] == [True] * 8
    assert not failing_tasks()


async def test_readyz_fails_until_the_task_has_recovered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tasks, "_STABLE_S", 0.01)
    attempts = iter([broken, asyncio.Event().wait])
    task = supervise("controllers", lambda: next(attempts)())
    await asyncio.sleep(0)
    passed = "[+]ping ok\n[+]etcd ok\n"
    failed = "[-]controllers failed: reason withheld\nreadyz check failed\n"
    assert await readyz() == (500, passed + failed)
    assert await readyz("/etcd") == await readyz("?exclude=controllers") == (200, "ok")
    await until(lambda: not failing_tasks())
    assert await readyz() == (200, "ok")
    assert await readyz("?verbose") == (
        200,
        f"{passed}[+]background-tasks ok\nreadyz check passed\n",
    )
    assert not task.done()
    await stop(task)


async def test_a_failure_during_cancellation_does_not_restart_the_task() -> None:
    async def work() -> None:
        try:
            await asyncio.Event().wait()
        finally:
            await broken()

    task = supervise("cleanup", work)
    await asyncio.sleep(0)
    task.cancel()
    await until(task.done)
    assert task.cancelled()
    assert not failing_tasks()


async def test_a_control_process_reports_its_failing_tasks_to_labkitd() -> None:
    with tempfile.TemporaryDirectory() as root:  # short enough for a socket
        paths = LabPaths(Path(root, "home"), Path(root, "run"))
        folder = ClusterDirectory(paths, "kube")
        folder.prepare()
        context = Context(folder, {}, lambda: None)
        await context.open()
        controls, settled = ControlProcesses(paths), asyncio.Event()
        settled.set()
        control = controls.all["kube"] = ControlProcess(folder, settled)
        heartbeat = asyncio.create_task(control._heartbeat_loop())
        store = supervise("store", broken, restart=False)
        await until(controls.warnings)
        assert controls.warnings() == [
            f'kube: task "store" failed once: ValueError: bad address (see {folder.log})'
        ]
        await stop(store)
        await until(lambda: not controls.warnings())
        await stop(heartbeat)
        await context.close()
