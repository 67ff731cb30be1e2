"""Swarm mode on one host, as the real docker client uses it."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterator

import pytest

from tests.lab.conftest import Lab

FAST = ("--stop-grace-period", "200ms", "--restart-delay", "0s")


def until(holds: Callable[[], bool], seconds: float = 60) -> None:
    """Wait until it is so; a command that fails meanwhile is asked again."""
    end = time.monotonic() + seconds
    while True:
        problem = "it does not come to that"
        try:
            if holds():
                return
        except (AssertionError, LookupError) as error:  # a row may still be missing
            problem = repr(error)
        assert time.monotonic() < end, problem
        time.sleep(0.1)


@pytest.fixture
def swarm(lab: Lab) -> Iterator[Lab]:
    lab.ok("swarm", "init")
    yield lab
    lab.ok("swarm", "leave", "--force")
    assert lab.ok("ps", "-aq", "--filter", "label=com.docker.swarm.task") == ""


def create(lab: Lab, name: str, *args: str, replicas: int = 1) -> None:
    lab.ok("service", "create", "-d", "--name", name, "--replicas", str(replicas), *FAST, *args)
    until(lambda: f"{replicas}/{replicas}" in lab.ok("service", "ls", "-f", f"name={name}"))


def names(lab: Lab, service: str) -> list[str]:
    label = f"label=com.docker.swarm.service.name={service}"
    return sorted(lab.ok("ps", "--format", "{{.Names}}", "--filter", label).split())


def test_a_service_is_created_scaled_healed_and_removed(swarm: Lab) -> None:
    assert re.search(r" Ready +Active +Leader ", swarm.ok("node", "ls"))
    output = swarm.ok("service", "create", "--name", "web", "--replicas", "3", *FAST,
                    "busybox", "sleep", "1d")  # fmt: skip
    assert "overall progress: 3 out of 3 tasks" in output
    assert output.rstrip().endswith("converged")
    assert [name.rpartition(".")[0] for name in names(swarm, "web")] == ["web.1", "web.2", "web.3"]
    assert swarm.ok("service", "ps", "-q", "web").count("\n") == 3

    assert "5 out of 5" in swarm.ok("service", "scale", "web=5")
    assert len(names(swarm, "web")) == 5

    before = names(swarm, "web")
    swarm.ok("kill", before[0])
    until(lambda: len(names(swarm, "web")) == 5 and names(swarm, "web") != before)
    assert '"task: non-zero exit (137)"' in swarm.ok("service", "ps", "--no-trunc", "web")

    swarm.ok("service", "rm", "web")
    until(lambda: not names(swarm, "web"))
    assert swarm.ok("service", "ls", "-q") == ""


def test_tasks_outlive_the_daemon_and_its_managers(swarm: Lab) -> None:
    create(swarm, "web", "busybox", "sleep", "1d", replicas=2)
    before = names(swarm, "web")
    swarm.kill()
    swarm.start()
    assert names(swarm, "web") == before
    swarm.ok("service", "scale", "-d", "web=3")
    until(lambda: len(names(swarm, "web")) == 3)
    assert set(before) < set(names(swarm, "web"))


def test_task_logs_come_from_their_nodes(swarm: Lab) -> None:
    template = "{{.Service.Name}}-{{.Task.Slot}}"
    create(swarm, "say", "--hostname", template, "busybox", "sh", "-c", "hostname; sleep 1d")
    until(lambda: swarm.ok("service", "logs", "--raw", "say") == "say-1\n")
    assert re.match(r"say\.1\.\w{12}@\S+ +\| say-1\n", swarm.ok("service", "logs", "say"))


def test_a_task_that_cannot_run_gives_the_reason(swarm: Lab) -> None:
    swarm.ok("service", "create", "-d", "--name", "ssd", "--constraint", "node.labels.disk==ssd",
             "busybox", "sleep", "1d")  # fmt: skip
    reason = "no suitable node (scheduling constraints not satisfied on 1 node)"
    until(lambda: reason in swarm.ok("service", "ps", "--no-trunc", "ssd"))
    node = swarm.ok("info", "-f", "{{.Swarm.NodeID}}").strip()
    swarm.ok("node", "update", "--label-add", "disk=ssd", node)
    until(lambda: len(names(swarm, "ssd")) == 1)


def test_a_host_without_a_swarm_says_so(lab: Lab) -> None:
    for args in (("node", "ls"), ("service", "ls"), ("secret", "ls")):
        assert "This node is not a swarm manager" in lab.docker(*args).stderr
    assert "This node is not part of a swarm" in lab.docker("swarm", "leave").stderr


def test_secrets_and_configs_are_files_in_memory(swarm: Lab) -> None:
    swarm.ok("secret", "create", "word", "-", given="s3cret-on-no-disk")
    swarm.ok("config", "create", "motd", "-", given="hello")
    create(swarm, "reader", "--secret", "source=word,target=pw,uid=7,mode=0400", "--config",
           "source=motd,target=/etc/motd", "busybox", "sleep", "1d")  # fmt: skip
    (task,) = names(swarm, "reader")
    assert swarm.ok("exec", task, "cat", "/run/secrets/pw", "/etc/motd") == "s3cret-on-no-diskhello"
    assert swarm.ok("exec", task, "stat", "-c", "%u %a", "/run/secrets/pw") == "7 400\n"
    stderr = swarm.docker("secret", "rm", "word").stderr
    assert "in use by the following service: reader" in stderr
    for file in swarm.paths.home.rglob("*"):
        if file.is_file() and not file.is_symlink():
            assert b"s3cret-on-no-disk" not in file.read_bytes(), file
    swarm.ok("service", "rm", "reader")
    until(lambda: swarm.docker("secret", "rm", "word").returncode == 0)


def test_a_host_that_leaves_keeps_nothing_of_the_swarm_s_networks(lab: Lab) -> None:
    lab.ok("swarm", "init")
    lab.ok("network", "create", "-d", "overlay", "back")
    create(lab, "api", "--network", "name=back,alias=service", "-p", "80", "busybox", "sleep", "1d")
    (task,) = names(lab, "api")
    output = lab.ok("exec", task, "nslookup", "tasks.service")
    assert re.search(r"Address: 10\.0\.1\.\d+", output)
    shape = "{{range .Endpoint.VirtualIPs}}{{.Addr}} {{end}}"
    assert len(lab.ok("service", "inspect", "-f", shape, "api").split()) == 2
    lab.ok("service", "rm", "api")
    lab.ok("network", "rm", "back")  # while its task still ends
    lab.ok("swarm", "leave", "--force")
    assert lab.ok("network", "ls", "-q", "-f", "driver=overlay") == ""


def test_a_load_test_records_a_rolling_update(swarm: Lab) -> None:
    page = "mkdir /w; echo $V > /w/index.html; exec httpd -f -h /w"
    health = ("--health-cmd", "wget -qO- 127.0.0.1", "--health-interval", "300ms")
    gently = ("--update-order", "start-first", "--update-monitor", "500ms")
    create(swarm, "web", "-p", "80", "--env", "V=one", *gently, *health, "busybox", "sh", "-c",
           page, replicas=2)  # fmt: skip
    code, load = swarm.request(
        "POST", "/v1/loads", {"service": "web", "rate": 20, "seconds": 600}, lab=True
    )
    assert code == 201, load
    path = f"/v1/loads/{load['id']}"

    def answers() -> set[str]:
        return set(swarm.request("GET", path, lab=True)[1]["answers"])

    until(lambda: answers() == {"one"}, 60)
    swarm.ok("service", "update", "-q", "--env-add", "V=two", "web")
    until(lambda: answers() == {"one", "two"}, 60)
    assert swarm.request("POST", f"{path}/stop", {}, lab=True)[0] == 200
    course = swarm.request("GET", path, lab=True)[1]
    assert not course["running"]
    # On a machine that is very busy a node may hear too late that a task has ended.
    assert course["failed"] <= course["answered"] // 5
    versions = [replica["versions"] for replica in course["replicas"]]
    assert {"busybox:latest": 2} in versions
    assert {"busybox:latest #2": 2} in versions
    assert "updating" in [phase["phase"] for phase in course["phases"]]
    response = swarm.request("POST", "/v1/loads", {"service": "nobody"}, lab=True)
    assert response[0] == 404
