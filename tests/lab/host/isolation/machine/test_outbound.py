"""An ordinary user's lab host reaches the outside where pasta or slirp4netns may help it."""

from __future__ import annotations

import json
import os
import select
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import pidfd_open
from labkit.host.isolation.anchor import start_anchor, stop_anchor
from labkit.host.isolation.outbound import TOOLS, running_outbound, start_outbound, stop_outbound
from labkit.host.isolation.probe import probe
from tests.support.lab_host import run_on_host


@pytest.mark.namespaces
@pytest.mark.parametrize("tool", TOOLS)
def test_an_ordinary_users_host_gets_a_route_or_a_reason(
    lab_paths: LabPaths, tool: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """By each of them alone: people install one."""
    if os.geteuid() == 0:
        pytest.skip("needs an ordinary user")
    monkeypatch.setattr("labkit.host.isolation.outbound.TOOLS", (tool,))
    capabilities = probe(lab_paths)
    host = start_anchor(lab_paths, "default", capabilities)
    try:
        outcome = start_outbound(lab_paths, "default", host.anchor_pid)
        routes = Path(f"/proc/{host.anchor_pid}/net/route").read_text()
        if outcome.ok:
            assert "\t00000000\t" in routes
            assert outcome.found == f"through {tool}"
            with run_on_host(host, ["ip", "-br", "addr"], stdout=subprocess.PIPE) as process:
                assert process.stdout is not None
                others = [
                    line.split()
                    for line in process.stdout.read().splitlines()
                    if line[:3] != b"lo "
                ]
                assert any(len(fields) > 2 for fields in others), others
            assert (
                start_outbound(lab_paths, "default", host.anchor_pid).found == "already configured"
            )
        else:
            assert outcome.meaning
            assert outcome.fix
            has_network = "\t00000000\t" in Path("/proc/net/route").read_text()
            can_open = os.access("/dev/net/tun", os.R_OK | os.W_OK)
            assert not (shutil.which(tool) and has_network and can_open), outcome
    finally:
        for handle in (host.mnt, host.net, *((host.user,) if host.user is not None else ())):
            os.close(handle)
        stop_anchor(lab_paths)
    assert not (lab_paths.host_data("default").parent / "outbound.json").exists()


@pytest.mark.namespaces
def test_slirp4netns_exits_with_a_killed_anchor(lab_paths: LabPaths) -> None:
    if os.geteuid() != 0 or shutil.which("slirp4netns") is None:
        pytest.skip("needs root and slirp4netns")
    host = start_anchor(lab_paths, "default", probe(lab_paths))
    try:
        assert start_outbound(lab_paths, "default", host.anchor_pid).found == "through slirp4netns"
        record = lab_paths.host_data("default").parent / "outbound.json"
        slirp = pidfd_open(json.loads(record.read_text())["pid"])
        assert not select.select([slirp], [], [], 0.3)[0]
        os.kill(host.anchor_pid, signal.SIGKILL)
        assert select.select([slirp], [], [], 30)[0]
        os.close(slirp)
    finally:
        for handle in (host.mnt, host.net):
            os.close(handle)
        stop_anchor(lab_paths)


@pytest.mark.namespaces
@pytest.mark.parametrize("tool", TOOLS)
def test_outbound_through_user_space_also_works_for_root_and_can_restart(
    lab_paths: LabPaths, tool: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Where the machine does not forward, a lab of root's needs the same help; and a second one
    can begin as soon as the first is stopped, though both want the same device."""
    if os.geteuid() != 0 or shutil.which(tool) is None:
        pytest.skip(f"needs root and {tool}")
    if "\t00000000\t" not in Path("/proc/net/route").read_text():
        pytest.skip("this machine has no way out itself")
    monkeypatch.setattr("labkit.host.isolation.outbound.TOOLS", (tool,))
    host = start_anchor(lab_paths, "default", probe(lab_paths))
    try:
        for _ in range(2):
            outbound = start_outbound(lab_paths, "default", host.anchor_pid)
            assert outbound.found == f"through {tool}"
            assert running_outbound(lab_paths, "default", host.anchor_pid) == tool
            stop_outbound(lab_paths, "default")
            assert running_outbound(lab_paths, "default", host.anchor_pid) == ""
    finally:
        for handle in (host.mnt, host.net):
            os.close(handle)
        stop_anchor(lab_paths)
