"""Limits on memory and processes on a host that has no cgroups."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.host.isolation.cgroups.driver import PARENT_PREFIX
from labkit.host.isolation.spec import ResourceLimits
from tests.lab.host.engine.engine_lab import Lab, open_lab

HOG = "x=0123456789; for i in $(seq 22); do x=$x$x; done; sleep 30; echo ${#x}"
"""A script that holds 40 MiB."""
LIMIT = {"Memory": 16 << 20}


@pytest.fixture(autouse=True)
def without_cgroups(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "no-cgroups").mkdir()
    monkeypatch.setenv("LABKIT_CGROUP_ROOT", str(tmp_path / "no-cgroups"))


def is_watching() -> bool:
    return any(task.get_name() == "watch memory limits" for task in asyncio.all_tasks())


async def state_of(lab: Lab, name: str) -> tuple[str, bool]:
    state = (await lab.engine.containers.inspect(name))["State"]
    return state["Status"], state["OOMKilled"]


async def test_a_container_beyond_its_limit_is_killed_without_a_warning(lab: Lab) -> None:
    assert not lab.runtime.cgroups.controllers
    created = await lab.engine.containers.create({"Image": "busybox", "HostConfig": LIMIT})
    assert not created["Warnings"]
    assert await lab.run("sh", "-c", HOG, name="hog", HostConfig=LIMIT) == (137, "", "")
    assert await state_of(lab, "hog") == ("exited", True)


async def test_an_exec_counts_and_only_the_largest_process_dies(lab: Lab) -> None:
    await lab.start("sleep", "100", name="box", HostConfig=LIMIT)
    assert (await lab.exec("box", "sh", "-c", HOG))[0] == 137
    assert await state_of(lab, "box") == ("running", True)


async def test_pages_that_forked_processes_share_count_once(lab: Lab) -> None:
    script = "x=$(seq 400000); for i in $(seq 20); do (sleep 1; :) & done; wait; echo done"
    assert await lab.run("sh", "-c", script, HostConfig={"Memory": 32 << 20}) == (0, "done\n", "")


async def test_nothing_is_watched_until_an_update_sets_a_limit(lab: Lab) -> None:
    await lab.start("sh", "-c", HOG, name="hog")
    assert not is_watching()
    exited = await lab.engine.containers.wait("hog")
    await lab.engine.containers.update("hog", {**LIMIT, "MemorySwap": 16 << 20})
    assert (await exited)["StatusCode"] == 137
    assert not is_watching()


async def test_a_limit_outlasts_the_daemon(
    lab: Lab, lab_paths: LabPaths, image_store: Path
) -> None:
    script = f"until [ -e /go ]; do sleep 0.05; done; {HOG}"
    await lab.start("sh", "-c", script, name="hog", HostConfig=LIMIT)
    await lab.close()
    restarted = await open_lab(lab_paths, image_store)
    try:
        exited = await restarted.engine.containers.wait("hog")
        await restarted.exec("hog", "touch", "/go")
        assert (await exited)["StatusCode"] == 137
    finally:
        await restarted.close()


async def test_a_limit_on_the_sum_of_a_pod_outlasts_the_daemon(
    lab: Lab, lab_paths: LabPaths, image_store: Path
) -> None:
    pod = f"{PARENT_PREFIX}shop"
    lab.runtime.cgroups.ensure_parent(pod, ResourceLimits(memory_bytes=160 << 20))
    script = f"until [ -e /go ]; do sleep 0.05; done; {HOG}"
    names = [f"hog-{number}" for number in range(5)]
    for name in names:
        await lab.start("sh", "-c", script, name=name, HostConfig={"CgroupParent": pod})
    await lab.close()
    restarted = await open_lab(lab_paths, image_store)
    try:
        exits = [await restarted.engine.containers.wait(name) for name in names]
        for name in names:
            await restarted.exec(name, "touch", "/go")
        assert (await next(asyncio.as_completed(exits)))["StatusCode"] == 137
    finally:
        await restarted.close()


async def test_processes_are_counted_against_a_default_limit(lab: Lab) -> None:
    await lab.start("sleep", "100", name="box")
    limit = int((await lab.exec("box", "sh", "-c", "ulimit -u"))[1])
    stats = await lab.engine.containers.stats("box")
    assert stats["pids_stats"] == {"current": 1, "limit": limit}
    assert limit <= 8192
