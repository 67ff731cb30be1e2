"""A UML kernel is needed where the machine allows no containers, and none is installed."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labkit.daemon.uml import needed
from labkit.host.isolation import doctor

REFUSED = SimpleNamespace(ok=False, name="user namespaces", found="Operation not permitted")


@pytest.fixture
def machine(monkeypatch, tmp_path):
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.delenv("LABKIT_KERNEL", raising=False)
    monkeypatch.setenv("LABKIT_LINUX", str(tmp_path / "linux"))

    def make(mode):
        capabilities = SimpleNamespace(mode=mode, reasons=(REFUSED,))
        monkeypatch.setattr("labkit.host.isolation.probe.probe", lambda: capabilities)
        return tmp_path / "linux"

    return make


@pytest.mark.uml_host
def test_a_uml_kernel_is_needed_where_user_namespaces_are_denied(machine, capsys):
    machine("hollow")
    assert needed.main() == 0
    assert "user namespaces: Operation not permitted" in capsys.readouterr().out


def test_no_uml_kernel_is_needed_where_rootless_mode_works(machine):
    machine("rootless")
    assert needed.main() == 1


def test_no_uml_kernel_is_needed_where_one_is_already_built(machine):
    program = machine("hollow")
    program.touch(mode=0o755)
    assert needed.main() == 1


def test_no_uml_kernel_is_built_on_another_architecture(machine, monkeypatch):
    machine("hollow")
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    assert needed.main() == 1


def test_the_doctor_says_once_that_namespaces_are_refused():
    """The probe has tried; what the settings allow is no second finding."""
    probe = SimpleNamespace(userns=False, mode="hollow")
    finding = doctor._check_user_namespaces(probe, None)
    assert not [item for item in finding if item.found.startswith("allowed")]
