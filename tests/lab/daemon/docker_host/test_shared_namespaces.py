"""`--ipc`, `--uts`, `--network container:`: what comes with a namespace of somebody else."""

from __future__ import annotations

import os

import pytest

from tests.lab.conftest import Lab


@pytest.fixture
def donor(clean_lab: Lab) -> str:
    """A container that lets others in."""
    args = ("--ipc", "shareable", "--hostname", "donor", "--shm-size", "3m")
    script = "echo shared > /dev/shm/note; sleep 1000"
    clean_lab.ok("run", "-d", "--name", "donor", *args, "busybox", "sh", "-c", script)
    clean_lab.ok("exec", "donor", "sh", "-c", "until cat /dev/shm/note; do sleep 0.01; done")
    return "donor"


def test_shared_memory_comes_with_the_ipc_namespace(clean_lab: Lab, donor: str) -> None:
    script = "cat /dev/shm/note && echo back > /dev/shm/answer && ls -d /dev/mqueue"
    result = clean_lab.ok("run", "--rm", f"--ipc=container:{donor}", "busybox", "sh", "-c", script)
    assert result.split() == ["shared", "/dev/mqueue"]
    assert clean_lab.ok("exec", donor, "cat", "/dev/shm/answer") == "back\n"


def test_a_private_ipc_namespace_is_not_joined(clean_lab: Lab) -> None:
    clean_lab.ok("run", "-d", "--name", "closed", "busybox", "sleep", "1000")
    refused = clean_lab.docker("run", "--rm", "--ipc=container:closed", "busybox", "true")
    assert refused.returncode == 125
    assert "non-shareable IPC (hint: use IpcMode:shareable" in refused.stderr


def test_ipc_none_has_no_dev_shm(clean_lab: Lab) -> None:
    script = "test ! -e /dev/shm && test -d /dev/mqueue"
    clean_lab.ok("run", "--rm", "--ipc=none", "busybox", "sh", "-c", script)


def test_a_joined_network_namespace_shares_hostname_and_hosts_file(
    clean_lab: Lab, donor: str
) -> None:
    script = "hostname; cat /etc/hostname; echo $HOSTNAME; grep -c donor /etc/hosts"
    args = ("run", "--rm", f"--network=container:{donor}", "busybox", "sh", "-c", script)
    assert clean_lab.ok(*args).split() == ["donor", "donor", "donor", "1"]


def test_the_hosts_name_is_that_of_the_lab_host(clean_lab: Lab) -> None:
    script = "hostname; echo $HOSTNAME"
    result = clean_lab.ok("run", "--rm", "--uts=host", "busybox", "sh", "-c", script)
    assert result.split() == [os.uname().nodename] * 2


def test_kernel_dependent_limits_are_enforced_or_warned_about(clean_lab: Lab) -> None:
    where = "/sys/fs/cgroup/memory/memory.swappiness"
    args = ("--memory=64m", "--memory-swappiness=10", "busybox", "sh", "-c", f"cat {where}; true")
    result = clean_lab.docker("run", "--rm", *args)
    assert result.stdout == "10\n" or "Memory swappiness discarded." in result.stderr
    result = clean_lab.docker("run", "--rm", "--oom-kill-disable", "busybox", "true")
    assert result.stderr.count("WARNING") == 1
    result = clean_lab.docker("run", "--rm", "--cpu-rt-runtime=1000", "busybox", "true")
    assert "kernel does not support CPU real-time scheduler" in result.stderr


def test_an_oom_kill_of_an_exec_is_reported_on_the_container(clean_lab: Lab) -> None:
    clean_lab.ok("run", "-d", "--name", "small", "--memory=20m", "busybox", "sleep", "1000")
    hog = 'BEGIN { x = "x"; while (length(x) < 200000000) x = x x }'
    result = clean_lab.docker("exec", "small", "awk", hog)
    if result.returncode == 0:
        pytest.skip("memory cannot be limited here")
    assert result.returncode == 137
    args = ("--filter", "event=oom", "--since", "1m", "--format", "{{.Actor.ID}}")
    output = ""
    while not output:
        output = clean_lab.ok("events", *args, "--until", "0s")
    assert len(output.split()) == 1
    state = clean_lab.ok("inspect", "-f", "{{.State.OOMKilled}} {{.State.Status}}", "small")
    assert state == "true running\n"


def test_old_clients_get_containers_whose_memory_can_be_shared(clean_lab: Lab) -> None:
    """Before API 1.40 that was the default, also for a container that is made on an overlay."""
    for version, mode in (("v1.39", "shareable"), ("v1.40", "private")):
        body = {"Image": "busybox", "HostConfig": {}}
        _, created = clean_lab.request("POST", f"/{version}/containers/create", body)
        assert (
            clean_lab.ok("inspect", "-f", "{{.HostConfig.IpcMode}}", created["Id"]) == f"{mode}\n"
        )
