"""Swarm's tasks as real containers, and an agent that is killed and comes back."""

from __future__ import annotations

import asyncio

import pytest

from labkit.cluster.control.executor import Logs, SetVersion
from labkit.cluster.swarm.objects import Assignment, TaskStatus
from labkit.cluster.swarm.states import TaskState
from labkit.daemon.swarm.agent.task_manager import Tasks
from labkit.daemon.workloads.containers import Containers
from labkit.daemon.workloads.images import Images, SharedImageCache

NODE = "node1"


def task(name, *argv, desired=TaskState.RUNNING, status=TaskState.ASSIGNED, **spec):
    spec = {"Image": "busybox", "Args": list(argv), "StopGracePeriod": 0, **spec}
    labels = {"com.docker.swarm.node.id": NODE, "com.docker.swarm.task.id": name}
    return Assignment(
        name,
        f"web.1.{name}",
        "s",
        "web",
        NODE,
        1,
        desired,
        {"ContainerSpec": spec},
        labels,
        status=TaskStatus(status),
    )


class Agent:
    """Tasks of one node, with what was reported of them."""

    def __init__(self, lab, revision=0):
        self.lab, self.revision = lab, revision
        self.status: dict[str, TaskStatus] = {}
        self.history: dict[str, list[TaskState]] = {}

    async def open(self):
        shelf = SharedImageCache(self.lab.images, self.lab.engine, tuple)
        containers = Containers(self.lab.engine, asyncio.Semaphore(2))
        images = Images(self.lab.images, shelf)
        self.tasks = Tasks(NODE, containers, images, self.lab.paths.host_data() / "swarm")
        await self.tasks.open()
        self.listening = asyncio.create_task(self.listen())
        return self

    async def listen(self):
        async for reports in self.tasks.reports():
            self.status |= reports
            for name, status in reports.items():
                self.history.setdefault(name, []).append(status.state)

    def assign(self, *tasks):
        self.revision += 1
        self.tasks.assign(SetVersion("c", 1, self.revision), {task.id: task for task in tasks})

    async def until(self, name, state):
        try:
            async with asyncio.timeout(60):
                while (status := self.status.get(name)) is None or status.state != state:  # noqa: ASYNC110
                    await asyncio.sleep(0.01)
        except TimeoutError:
            observed = self.lab.engine.containers.look(f"web.1.{name}")["State"]
            pytest.fail(
                f"{name} went through {self.history.get(name)}, its container is {observed}"
            )
        return status

    async def close(self):
        self.listening.cancel()
        await self.tasks.close()


@pytest.fixture
async def agent(lab):
    opened = await Agent(lab).open()
    yield opened
    await opened.tasks.leave()
    await opened.close()


async def names(lab):
    rows = await lab.engine.containers.list(all=True)
    return {row["Names"][0]: row["State"] for row in rows}


async def test_assigned_tasks_run_report_their_exit_and_are_removed(lab, agent):
    agent.assign(task("a", "sleep", "1000"), task("b", "sh", "-c", "echo hello; exit 3"))
    running = await agent.until("a", TaskState.RUNNING)
    assert (await lab.engine.containers.inspect("web.1.a"))["State"]["Pid"] == running.pid
    failed = await agent.until("b", TaskState.FAILED)
    assert failed.err == "task: non-zero exit (3)"
    stream = await agent.tasks.open_stream("b", Logs())
    assert await stream.read() == (1, b"hello\n")
    assert await stream.read() is None
    agent.assign(task("a", desired=TaskState.SHUTDOWN))
    await agent.until("a", TaskState.SHUTDOWN)
    async with asyncio.timeout(60):
        while await names(lab) != {"/web.1.a": "exited"}:  # noqa: ASYNC110
            await asyncio.sleep(0.01)


async def test_a_missing_image_rejects_the_task(agent):
    agent.assign(task("a", Image="127.0.0.1:9/nobody/has:this"))
    status = await agent.until("a", TaskState.REJECTED)
    assert status.err == "No such image: 127.0.0.1:9/nobody/has:this"


# A check runs in the container's mount namespace, where this one looks for a file.
@pytest.mark.mounted_root
async def test_health_decides_when_a_task_has_started(agent):
    check = {"Test": ["CMD", "test", "-e", "/ready"], "Interval": 50_000_000, "Retries": 1000}
    late = ("sh", "-c", "sleep 0.3; touch /ready; sleep 1000")
    agent.assign(task("a", *late, Healthcheck=check))
    await agent.until("a", TaskState.RUNNING)
    assert TaskState.STARTING in agent.history["a"]
    ill = {"Test": ["CMD", "false"], "Interval": 50_000_000, "Retries": 1}
    agent.assign(task("b", "sleep", "1000", Healthcheck=ill))
    status = await agent.until("b", TaskState.FAILED)
    assert status.err == "task: non-zero exit (137): dockerexec: unhealthy container"


async def test_a_restarted_agent_recovers_its_tasks_and_leaves_other_containers_alone(lab):
    first = await Agent(lab).open()
    container = await lab.start("sleep", "1000", name="mine")
    gone = task("gone", "sleep", "1000")
    first.assign(task("a", "sleep", "1000"), task("b", "sleep", "1000"), gone)
    for name in ("a", "b", "gone"):
        await first.until(name, TaskState.RUNNING)
    before = await names(lab)
    pid = first.status["a"].pid
    await first.close()
    await lab.engine.containers.kill("web.1.b")

    second = await Agent(lab, first.revision).open()
    await asyncio.sleep(0.1)
    assert set(await names(lab)) == set(before)
    second.tasks.assign(SetVersion("c", 1, 0), {})  # from before the restart
    second.assign(
        task("a", "sleep", "1000", status=TaskState.RUNNING),
        task("b", "sleep", "1000", status=TaskState.RUNNING),
    )
    assert (await second.until("a", TaskState.RUNNING)).pid == pid
    assert (await second.until("b", TaskState.FAILED)).err == "task: non-zero exit (137)"
    async with asyncio.timeout(60):
        while "/web.1.gone" in await names(lab):  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    await second.tasks.leave()
    assert await names(lab) == {"/mine": "running"}
    assert (await lab.engine.containers.inspect(container))["State"]["Running"]
    await second.close()
