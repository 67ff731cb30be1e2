import asyncio
import contextlib

import pytest

from labkit.base.tasks import failing_tasks
from tests.unit.daemon.kube.kubelet.fake_node import FakeNode


@pytest.fixture
def node(tmp_path, monkeypatch):
    """A node whose kubelet must end without failed tasks and leave none running."""
    monkeypatch.setenv("LABKIT_MEMORY_RESERVE", "192m")
    node = FakeNode(tmp_path, monkeypatch)
    with contextlib.closing(node.loop):
        yield node
        failures = [task for task in failing_tasks() if task.name.startswith("kubelet n1")]
        node.stop()
        node.loop.run_until_complete(node.loop.shutdown_asyncgens())
        assert not failures
        assert not asyncio.all_tasks(node.loop)
