"""With newuidmap and a range of ids an ordinary user's lab has many owners; without, just one."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.host.isolation.anchor import start_anchor, stop_anchor
from labkit.host.isolation.doctor import examine
from labkit.host.isolation.findings import Probe
from labkit.host.isolation.idmap import subordinate_ranges
from labkit.host.isolation.probe import probe
from labkit.host.isolation.spec import HostNamespaces
from tests.support.lab_host import run_on_host

pytestmark = pytest.mark.namespaces


@contextmanager
def rootless_host(paths: LabPaths, capabilities: Probe) -> Iterator[HostNamespaces]:
    if os.geteuid() == 0:
        pytest.skip("needs an ordinary user")
    host = start_anchor(paths, "default", capabilities)
    try:
        yield host
    finally:
        for handle in (host.mnt, host.net, *((host.user,) if host.user is not None else ())):
            os.close(handle)
        stop_anchor(paths)


def output_on(host: HostNamespaces, script: str) -> str:
    with run_on_host(host, ["sh", "-c", script], stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        return process.stdout.read().decode()


def test_a_granted_range_is_mapped_and_may_own_files(lab_paths: LabPaths) -> None:
    if not all(shutil.which(f"new{kind}map") for kind in ("uid", "gid")):
        pytest.skip("newuidmap is missing (Debian package uidmap)")
    if os.geteuid() == 0:
        pytest.skip("needs an ordinary user")
    ranges = subordinate_ranges("uid")
    if not (ranges and subordinate_ranges("gid")):
        pytest.skip("this user has no range in /etc/subuid and /etc/subgid")
    capabilities = probe(lab_paths)
    assert next(
        finding for finding in examine(lab_paths, capabilities) if finding.name == "sub-ids"
    ).ok
    with rootless_host(lab_paths, capabilities) as host:
        maps = Path(f"/proc/{host.anchor_pid}/uid_map").read_text().split()
        assert maps[:3] == ["0", str(os.getuid()), "1"]
        assert [int(word) for word in maps[3:6]] == [1, *ranges[0]]
        script = "cd /var/lib/docker && touch f && chown 33:33 f && stat -c %u:%g f && rm f"
        assert output_on(host, script) == "33:33\n"
        setgroups = Path(f"/proc/{host.anchor_pid}/setgroups").read_text()
        assert setgroups == "allow\n"


def test_without_newuidmap_one_id_is_mapped_and_the_doctor_reports_it(
    lab_paths: LabPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    capabilities = probe(lab_paths)
    monkeypatch.setattr("shutil.which", lambda name, **_: None)
    finding = next((e for e in examine(lab_paths, capabilities) if e.name == "sub-ids"), None)
    with rootless_host(lab_paths, capabilities) as host:
        assert finding is not None
        assert not finding.ok
        assert "one id only" in finding.meaning
        assert "labkit setup" in finding.fix
        maps = Path(f"/proc/{host.anchor_pid}/uid_map").read_text().split()
        assert maps == ["0", str(os.getuid()), "1"]
        assert Path(f"/proc/{host.anchor_pid}/setgroups").read_text() == "deny\n"
        assert (
            output_on(host, "touch /var/lib/docker/f; chown 33 /var/lib/docker/f || echo no")
            == "no\n"
        )
