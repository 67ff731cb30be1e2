"""Control processes: started, found again, kept alive, ended."""

import asyncio
import os
import shutil
import signal
import stat
from pathlib import Path

import pytest

from labkit.base.errors import Conflict, NotFound, Unavailable
from labkit.daemon.controlplane.directory import ClusterDirectory
from labkit.daemon.controlplane.supervisor import ControlProcesses
from tests.unit.daemon.controlplane.member_group import until

pytestmark = pytest.mark.long

TOY = "tests.unit.daemon.controlplane.toy_cluster:serve"


@pytest.fixture(autouse=True)
def the_toy_is_found(monkeypatch):
    monkeypatch.setenv("PYTHONPATH", str(Path(__file__).parents[4]))


@pytest.fixture
async def controls(lab_paths):
    controls = ControlProcesses(lab_paths)
    controls.settle()
    yield controls
    await controls.stop()


async def tell(control, word="hello"):
    return await control.ask("one", "POST", "/tell", word)


async def until_it_answers(control):
    async with asyncio.timeout(60):
        while True:
            try:
                return await tell(control)
            except Unavailable:
                await asyncio.sleep(0.02)


async def test_a_cluster_runs_in_a_process_of_its_own(controls, lab_paths):
    toy = await controls.start("toy", TOY)
    answer = await tell(toy)
    assert answer["said"] == ["hello"]
    assert answer["pid"] == toy.pid != os.getpid()
    assert os.getsid(toy.pid) == toy.pid, "a signal to our terminal does not reach it"
    assert stat.S_IMODE(toy.folder.socket("one").stat().st_mode) == 0o600
    with pytest.raises(Conflict, match="has a toy cluster already"):
        await controls.start("toy", TOY)
    await controls.remove("toy")
    assert not (lab_paths.home / "toy").exists()
    with pytest.raises(NotFound):
        controls.get("toy")


async def test_a_restarted_daemon_reconnects_to_the_running_process(controls, lab_paths):
    toy = await controls.start("toy", TOY)
    await tell(toy)
    pid = toy.pid
    await controls.close()
    restarted = ControlProcesses(lab_paths)
    restarted.settle()
    await restarted.open()
    try:
        answer = await tell(restarted.get("toy"), "again")
        assert (answer["pid"], answer["said"]) == (pid, ["hello", "again"])
        while answer["away_s"]:
            await asyncio.sleep(0.01)
            answer = await tell(restarted.get("toy"))
    finally:
        await restarted.stop()
    assert (lab_paths.home / "toy" / "ended").read_text() == "in order"


async def test_a_killed_process_is_restarted(controls, lab_paths):
    toy = await controls.start("toy", TOY)
    first = toy.pid
    os.kill(first, signal.SIGKILL)
    answer = await until_it_answers(toy)
    assert answer["pid"] != first
    assert (lab_paths.home / "toy" / "starts").read_text() == "xx"


async def test_a_crash_looping_process_is_not_restarted(controls, monkeypatch):
    monkeypatch.setattr("labkit.daemon.controlplane.supervisor._MAX_RESTARTS", 1)
    toy = await controls.start("toy", TOY)
    with pytest.raises(Unavailable):
        await tell(toy, "die")
    await until_it_answers(toy)
    with pytest.raises(Unavailable):
        await tell(toy, "die")
    await until(lambda: controls.warnings())
    assert "ended 1 times within a minute" in controls.warnings()[0]


async def test_down_stops_the_process_and_up_restarts_it(controls, lab_paths):
    toy = await controls.start("toy", TOY)
    pid = toy.pid
    await controls.stop()
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)
    assert (lab_paths.home / "toy" / "control.lock").stat().st_size == 0
    await controls.open()
    assert (await tell(controls.get("toy")))["pid"] != pid


async def test_a_process_that_fails_at_lab_start_is_retried(controls, lab_paths):
    await controls.start("toy", TOY)
    await controls.stop()
    (lab_paths.home / "toy" / "not-yet").touch()
    await controls.open()
    assert "not up yet" in controls.warnings()[0]
    await until_it_answers(controls.get("toy"))
    async with asyncio.timeout(60):
        while controls.warnings():  # noqa: ASYNC110 - it answers before its keeper has heard so
            await asyncio.sleep(0.02)


async def test_a_failed_start_gives_its_reason_and_leaves_nothing(controls, lab_paths):
    with pytest.raises(Unavailable, match="cannot start toy: the toy is broken") as caught:
        await controls.start("toy", TOY, {"broken": True})
    assert caught.value.hint == "take another"
    with pytest.raises(Unavailable, match="no kind of cluster"):
        await controls.start("toy", "labkit.nothing:serve")
    assert not (lab_paths.home / "toy").exists()


async def test_stored_data_survives_a_failed_start(controls, lab_paths):
    await controls.start("toy", TOY)
    await controls.end("toy")
    with pytest.raises(Unavailable, match="the toy is broken"):
        await controls.start("toy", TOY, {"broken": True})
    assert (lab_paths.home / "toy/starts").read_text() == "x"
    assert not controls.all
    assert not ClusterDirectory.known(lab_paths)


async def test_a_process_can_be_prestarted_and_then_used_or_discarded(controls, lab_paths):
    await controls.warm_up("toy", TOY)
    toy = await controls.start("toy", TOY)
    assert (await tell(toy))["pid"] == toy.pid
    await controls.warm_up("other", TOY)
    await controls.cool_down("other")
    assert not (lab_paths.home / "other").exists()


async def test_a_control_process_exits_when_its_home_is_gone(controls, lab_paths):
    toy = await controls.start("toy", TOY)
    pid = toy.pid
    shutil.rmtree(lab_paths.home)
    async with asyncio.timeout(60):
        while not toy.failure:  # noqa: ASYNC110
            await asyncio.sleep(0.05)
    assert "was removed or moved" in toy.failure
    assert not Path(f"/proc/{pid}").exists()  # noqa: ASYNC240
    assert not lab_paths.home.exists()
