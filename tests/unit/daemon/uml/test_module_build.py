"""The modules of Debian's kernel: their source, the build's state, and who waits for it."""

import os

import pytest

from labkit.base.dockerapi.firewall_routes import needs_firewall
from labkit.base.errors import SystemFailure
from labkit.base.packages import uml_installation, uml_modules
from labkit.base.packages.apt_archives import as_source_entries
from labkit.client import module_wait
from labkit.daemon.uml import module_build


@pytest.fixture
def kernel(tmp_path, monkeypatch):
    program = tmp_path / "usr/bin/linux.uml"
    program.parent.mkdir(parents=True)
    program.touch(0o755)
    monkeypatch.setenv("LABKIT_LINUX", str(program))
    monkeypatch.setattr(uml_modules, "package_root", lambda: tmp_path)
    monkeypatch.setattr(uml_modules, "BUILDS", tmp_path / "modules")
    for name in ("PROGRESS", "FAILURE"):
        monkeypatch.setattr(uml_modules, name, tmp_path / "modules" / name)
    return program


def test_both_formats_of_apts_sources_become_source_entries():
    assert as_source_entries(b"deb [a=b] URL x\n# deb y") == b"deb-src [a=b] URL x\n# deb y"
    assert as_source_entries(b"types: deb deb-src\nURIs: deb") == b"Types: deb-src\nURIs: deb"


def test_an_upgraded_package_does_not_get_the_old_modules(kernel):
    uml_modules.module_tree().mkdir(parents=True)
    assert not uml_installation.lacks_modules()
    os.utime(kernel, (1, 1))
    assert uml_installation.lacks_modules()


@pytest.mark.usefixtures("kernel")
def test_nobody_waits_for_a_killed_build():
    uml_modules.report_progress(42)
    assert "42% done" in uml_installation.firewall_advice()
    os.utime(uml_modules.PROGRESS, (1, 1))
    assert uml_modules.build_percent() is None
    assert uml_installation.module_build_command() in uml_installation.firewall_advice()


@pytest.mark.usefixtures("kernel")
def test_a_failed_build_leaves_only_its_reason(monkeypatch):
    def fail(*_):
        raise SystemFailure("no such source")

    monkeypatch.setattr(module_build._Build, "run", fail)
    with pytest.raises(SystemFailure):
        module_build.build_modules()
    assert sorted(os.listdir(uml_modules.BUILDS)) == ["FAILURE", "lock"]
    assert "no such source" in uml_installation.firewall_advice()


def test_a_terminal_shows_each_percentage_once(monkeypatch, capsys):
    monkeypatch.delitem(module_wait.sys.modules, "ipykernel", raising=False)
    monkeypatch.setattr(module_wait, "build_percent", iter([10, 10, 10, 60, None]).__next__)
    monkeypatch.setattr(module_wait, "_POLL_S", 0)
    module_wait.wait_for_modules()
    bars = [line.partition("[")[2] for line in capsys.readouterr().err.split("\r")[1:]]
    assert bars == ["=         ] 10%", "======    ] 60%\n"]


def test_a_first_container_does_not_wait_but_a_cluster_does():
    assert not needs_firewall("POST", "/v1.52/containers/create")
    assert not needs_firewall("GET", "/v1/kube")
    assert not needs_firewall("POST", "/v1/kube/stop")
    for path in ("/v1/kube", "/v1.52/swarm/init", "/networks/create", "/v1.47/build"):
        assert needs_firewall("POST", path)
