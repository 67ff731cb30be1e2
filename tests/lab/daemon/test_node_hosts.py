"""A control process and its nodes: one that was stopped is missed at once."""

import asyncio
import os
import signal

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.node_host import NodeHost
from labkit.host.isolation.anchor import restart_anchor, start_anchor, stop_anchor

pytestmark = pytest.mark.root


@pytest.fixture
def paths(short_tmp):
    return LabPaths(short_tmp / "home", short_tmp / "run")


async def test_a_node_stop_is_noticed_at_once_but_a_restarted_anchor_is_no_stop(paths, monkeypatch):
    monkeypatch.setattr("labkit.daemon.controlplane.node_host._GRACE_S", 1e6)
    started = start_anchor(paths, "kube-1")
    try:
        with NodeHost(paths, "kube-1") as host:
            ending = asyncio.create_task(host.ended())
            os.kill(started.anchor_pid, signal.SIGKILL)  # by accident: somebody puts it back
            await asyncio.to_thread(os.waitpid, started.anchor_pid, 0)
            await asyncio.to_thread(restart_anchor, paths, "kube-1", started)
            done, _ = await asyncio.wait([ending], timeout=0.5)
            assert not done
            await asyncio.to_thread(stop_anchor, paths, "kube-1")
            await asyncio.wait_for(ending, 60)
    finally:
        stop_anchor(paths, "kube-1")
        os.close(started.mnt)
        os.close(started.net)
