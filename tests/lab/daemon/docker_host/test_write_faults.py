"""After a full disk or a kill at any write of an operation, the engine is truthful and works."""

import contextlib
import io
import tarfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import pytest

from labkit.base.errors import LabkitError
from labkit.base.polling import wait_until
from labkit.client.engine_api import EngineApi
from labkit.client.selection import Selection
from tests.lab.conftest import private_lab
from tests.support.seed import SEED
from tests.support.write_faults import FAULTS, check_each, chosen_writes

pytestmark = [pytest.mark.namespaces, pytest.mark.root]

TIMEOUT_S = 30
RETRY_S = 1.3
"""The engine stores a removal or an exit that did not fit within a second."""
SLEEPS = {"Image": "busybox", "Cmd": ["sleep", "1d"], "StopTimeout": 0}
MEMORY = 64 << 20


def archive(**files):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


class Engine:
    """A lab's engine, and what the kernel says about its containers."""

    def __init__(self, lab):
        self.lab = lab
        self.saved = b""

    def send(self, line, body=None):
        method, _, target = line.partition(" ")
        path, _, query = target.partition("?")
        content = {"body": body} if isinstance(body, bytes) else {"json": body}
        parameters = dict(pair.split("=", 1) for pair in query.split("&") if pair)
        api = EngineApi.of_lab(Selection(self.lab.paths), timeout_s=TIMEOUT_S)
        with contextlib.closing(api):
            response = api.request(method, path, query=parameters, **content)
        if b'"errorDetail"' in response.body and method == "POST":  # a stream has status 200
            raise LabkitError(response.body[-500:].decode())
        return response.body

    def get(self, path):
        status, value = self.lab.request("GET", path)
        assert status in (200, 404), value
        return value if status == 200 else None

    def create(self, name="app", **settings):
        self.send(f"POST /containers/create?name={name}", SLEEPS | settings)

    def run(self, **settings):
        self.create(**settings)
        self.send("POST /containers/app/start")

    def pause(self):
        self.run()
        self.send("POST /containers/app/pause")

    def network(self):
        self.send("POST /networks/create", {"Name": "n"})

    def save_image(self):
        self.send("POST /images/create?fromSrc=-&repo=made", archive(data=b"1"))
        self.saved = self.send("GET /images/made/get")
        self.send("DELETE /images/made")

    def container(self):
        return self.get("/containers/app/json") or {}

    def status(self):
        return self.container().get("State", {}).get("Status")

    def networks(self):
        return set(self.container()["NetworkSettings"]["Networks"])

    def has_image(self):
        return self.get("/images/made/json") is not None

    def containers(self):
        return [self.get(f"/containers/{c['Id']}/json") for c in self.get("/containers/json?all=1")]

    def lies(self):
        """Return what the engine says of its containers, and the kernel denies."""
        lies, pids = [], set()
        for container in self.containers():
            state, name = container["State"], container["Name"]
            if state["Status"] in ("removing", "restarting"):
                lies.append(f"{name} is still {state['Status']}")
            if not state["Running"]:
                continue
            pids.add(state["Pid"])
            said = {
                "frozen": state["Paused"],
                "limited": container["HostConfig"]["Memory"] == MEMORY,
                "interfaces": len(container["NetworkSettings"]["Networks"]),
            }
            if said != (real := kernel_state(state["Pid"])):
                lies.append(f"{name} is said to be {said}, and is {real}")
        if (real := self.sleepers()) != pids:
            lies.append(f"the processes {real} run, and not {pids}")
        return lies

    def sleepers(self):
        pids = set()
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                is_sleeper = (process / "cmdline").read_bytes() == b"sleep\x001d\0"
                if is_sleeper and self.lab.paths.instance in (process / "cgroup").read_text():
                    pids.add(int(process.name))
        return pids

    def summary(self):
        """Return what must be the same after a restart of the daemon."""
        containers = {
            c["Name"]: (
                c["State"]["Status"],
                c["HostConfig"],
                set(c["NetworkSettings"]["Networks"]),
            )
            for c in self.containers()
        }
        images = {tag for image in self.get("/images/json") for tag in image["RepoTags"] or ()}
        volumes = {volume["Name"] for volume in self.get("/volumes")["Volumes"] or ()}
        return containers, images, volumes, {network["Name"] for network in self.get("/networks")}

    def clear(self):
        for container in self.containers():
            self.send(f"DELETE /containers/{container['Id']}?force=1&v=1")
        if self.has_image():
            self.send("DELETE /images/made?force=1")
        for kind in ("networks", "images", "build"):
            self.send(f"POST /{kind}/prune")
        self.send('POST /volumes/prune?filters={"all":["true"]}')
        assert self.summary() == ({}, {"busybox:latest"}, set(), {"bridge", "host", "none"})


def kernel_state(pid):
    def cgroup_file(controller, v1_name, v2_name):
        lines = Path(f"/proc/{pid}/cgroup").read_text().splitlines()
        groups = dict(line.split(":", 2)[1:] for line in lines)
        if controller in groups:
            return Path(f"/sys/fs/cgroup/{controller}{groups[controller]}/{v1_name}").read_text()
        return Path(f"/sys/fs/cgroup{groups['']}/{v2_name}").read_text()

    try:
        return {
            "frozen": cgroup_file("freezer", "freezer.state", "cgroup.freeze")[0] in "F1",
            "limited": cgroup_file("memory", "memory.limit_in_bytes", "memory.max")
            == f"{MEMORY}\n",
            "interfaces": Path(f"/proc/{pid}/net/dev").read_text().count(" eth"),
        }
    except OSError:
        return "gone"


@dataclass
class Operation:
    prepare: Callable
    request: str
    is_done: Callable
    body: object = None
    root: str = ""
    """Where its writes go, if not to the home."""

    def run(self, engine):
        engine.send(self.request, self.body(engine) if callable(self.body) else self.body)


def nothing(engine):
    pass


def run_with_network(engine):
    engine.network()
    engine.run()


def run_on_two_networks(engine):
    run_with_network(engine)
    engine.send("POST /networks/n/connect", {"Container": "app"})


def has_working_image(engine):
    if not engine.has_image():
        return False
    engine.create("reader", Image="made")
    content = engine.send("GET /containers/reader/archive?path=/data")
    engine.send("DELETE /containers/reader")
    with tarfile.open(fileobj=io.BytesIO(content)) as tar:
        assert tar.extractfile("data").read() == b"1"
    return True


def run_with_data(engine):
    engine.run()
    engine.send("PUT /containers/app/archive?path=/", archive(data=b"1"))


def has_data(engine):
    file = Path(f"/proc/{engine.container()['State']['Pid']}/root/data")
    return file.exists() and file.read_bytes() == b"1"


def is_running(engine):
    return engine.status() == "running"


def is_gone(engine):
    return engine.status() is None


VOLUMES = {"Volumes": {"/anonymous": {}}, "HostConfig": {"Binds": ["data:/etc"]}}
BUILD = archive(Dockerfile=b"FROM busybox\nCOPY data /copied\nRUN cp /copied /data\n", data=b"1")
OPERATIONS = {
    "create": Operation(
        nothing, "POST /containers/create?name=app", Engine.status, SLEEPS | VOLUMES
    ),
    "start": Operation(lambda e: e.create(**VOLUMES), "POST /containers/app/start", is_running),
    "stop": Operation(Engine.run, "POST /containers/app/stop", lambda e: e.status() == "exited"),
    "restart": Operation(Engine.run, "POST /containers/app/restart", is_running),
    "pause": Operation(Engine.run, "POST /containers/app/pause", lambda e: e.status() == "paused"),
    "unpause": Operation(Engine.pause, "POST /containers/app/unpause", is_running),
    "kill-paused": Operation(
        Engine.pause, "POST /containers/app/kill", lambda e: e.status() == "exited"
    ),
    "rename": Operation(Engine.run, "POST /containers/app/rename?name=other", is_gone),
    "update": Operation(
        Engine.run,
        "POST /containers/app/update",
        lambda e: e.container()["HostConfig"]["Memory"] == MEMORY,
        {"Memory": MEMORY, "MemorySwap": MEMORY},
    ),
    "remove": Operation(lambda e: e.run(**VOLUMES), "DELETE /containers/app?force=1&v=1", is_gone),
    "cp": Operation(
        Engine.run, "PUT /containers/app/archive?path=/", has_data, archive(data=b"1"), "/"
    ),
    "commit": Operation(
        run_with_data,
        "POST /commit?container=app&repo=made",
        lambda e: has_working_image(e) and is_running(e),
    ),
    "build": Operation(nothing, "POST /build?t=made&forcerm=1", has_working_image, BUILD),
    "import": Operation(
        nothing, "POST /images/create?fromSrc=-&repo=made", has_working_image, archive(data=b"1")
    ),
    "load": Operation(Engine.save_image, "POST /images/load", has_working_image, lambda e: e.saved),
    "tag": Operation(nothing, "POST /images/busybox/tag?repo=made", Engine.has_image),
    "rmi": Operation(
        lambda e: e.send("POST /images/create?fromSrc=-&repo=made", archive(data=b"1")),
        "DELETE /images/made",
        lambda e: not has_working_image(e),
    ),
    "volume-create": Operation(
        nothing, "POST /volumes/create", lambda e: e.get("/volumes/data"), {"Name": "data"}
    ),
    "volume-remove": Operation(
        lambda e: e.send("POST /volumes/create", {"Name": "data"}),
        "DELETE /volumes/data",
        lambda e: not e.get("/volumes/data"),
    ),
    "network-create": Operation(
        nothing, "POST /networks/create", lambda e: e.get("/networks/n"), {"Name": "n"}
    ),
    "network-remove": Operation(
        Engine.network, "DELETE /networks/n", lambda e: not e.get("/networks/n")
    ),
    "connect": Operation(
        run_with_network,
        "POST /networks/n/connect",
        lambda e: "n" in e.networks(),
        {"Container": "app"},
    ),
    "disconnect": Operation(
        run_on_two_networks,
        "POST /networks/n/disconnect",
        lambda e: "n" not in e.networks(),
        {"Container": "app"},
    ),
}


@pytest.fixture
def engine(faults):
    with private_lab(**faults.environment, LABKIT_OFFLINE="images") as lab:
        engine = Engine(lab)
        engine.send("POST /images/create?fromImage=busybox&tag=latest")
        try:
            yield engine
        finally:
            for pid in engine.sleepers():  # a frozen one would outlast a failed test
                thaw(pid)


def thaw(pid):
    for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
        _, controller, group = line.split(":", 2)
        if controller == "freezer":
            Path(f"/sys/fs/cgroup/freezer{group}/freezer.state").write_text("THAWED")


def restart(engine):
    engine.lab.kill()
    engine.lab.start()


def check_fault(engine, faults, operation, fault, number):
    operation.prepare(engine)
    was_paused, error = engine.status() == "paused", None
    with faults.injected(operation.root or engine.lab.paths.home, fault, number):
        try:
            operation.run(engine)
        except LabkitError as raised:
            error = str(raised)
    assert "did not answer" not in (error or ""), "it hangs"
    if fault == "kill":
        restart(engine)
    elif error:
        assert "no space left" in error.lower(), f"the error does not name the disk: {error}"
    assert wait_until(lambda: not engine.lies(), 5), engine.lies()
    may_be_paused = was_paused or operation is OPERATIONS["pause"]
    assert may_be_paused or engine.status() != "paused", "it stays paused"
    if not operation.is_done(engine):
        assert error, "it reported success, and did nothing"
        operation.run(engine)
        assert operation.is_done(engine), "the next attempt did nothing"
    assert not engine.lies()
    if fault == "full-disk":
        before = engine.summary()
        if faults.failed_write:
            time.sleep(RETRY_S)
        restart(engine)
        assert engine.summary() == before, "a restart changes what the engine says"
        assert not engine.lies()


def check_operation(engine, faults, name, fault, sample):
    operation = OPERATIONS[name]
    for _ in range(2):  # the first use of an image writes more
        operation.prepare(engine)
        with faults.injected(operation.root or engine.lab.paths.home):
            operation.run(engine)
        count = faults.count
        assert operation.is_done(engine)
        engine.clear()

    def check(number):
        try:
            check_fault(engine, faults, operation, fault, number)
        except LabkitError as error:
            raise AssertionError(f"a later request failed: {error}") from None
        finally:
            for pid in engine.sleepers():
                thaw(pid)
            engine.clear()

    check_each(chosen_writes(count, sample, name + fault), check, faults)


def test_a_few_faults_that_the_seed_draws(engine, faults):
    names = sorted(OPERATIONS)
    for name in ("commit", names[SEED % len(names)]):
        for fault in FAULTS:
            check_operation(engine, faults, name, fault, sample=1)


@pytest.mark.release
@pytest.mark.parametrize("name", OPERATIONS)
def test_a_few_faults_in_each_operation(engine, faults, name):
    for fault in FAULTS:
        check_operation(engine, faults, name, fault, sample=2)


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("name", OPERATIONS)
def test_a_fault_at_each_write(engine, faults, name, fault):
    check_operation(engine, faults, name, fault, sample=None)
