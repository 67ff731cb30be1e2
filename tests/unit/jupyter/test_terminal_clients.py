"""JupyterLab's terminals reach the lab with `docker` and `kubectl`."""

import os
import subprocess

import pytest

from labkit.base.kubeapi.programs import tools_directory
from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.client_scripts import write_scripts

pytestmark = pytest.mark.long


def test_kubectl_is_the_real_one_once_it_is_installed_and_a_cluster_runs(tmp_path, monkeypatch):
    for name in ("XDG_DATA_HOME", "LABKIT_RUN", "LABKIT_HOME", "PATH"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    argv = [
        write_scripts(
            tmp_path / "with space", hides_installed=True, paths=LabPaths.from_environment()
        )
        / "kubectl",
        "--help",
    ]
    real = tools_directory() / "kubectl"
    real.parent.mkdir(parents=True)
    real.write_text('#!/bin/sh\necho "$KUBECONFIG" "$@"\n')
    real.chmod(0o700)
    assert "Manage a Kubernetes cluster" in subprocess.check_output(argv, text=True)
    kubeconfig = LabPaths.from_environment().kubeconfig
    kubeconfig.touch()
    assert subprocess.check_output(argv, text=True) == f"{kubeconfig} --help\n"

    monkeypatch.setenv("PATH", str(real.parent))
    outside_course = write_scripts(
        tmp_path, hides_installed=False, paths=LabPaths.from_environment()
    )
    assert {path.name for path in outside_course.iterdir()} == {
        "docker",
        "docker-compose",
        "labkit",
    }


def test_the_real_kubectl_gets_advice_in_a_terminal_and_not_in_a_pipe(tmp_path, monkeypatch):
    for name in ("XDG_DATA_HOME", "LABKIT_RUN", "LABKIT_HOME", "PATH"):
        monkeypatch.setenv(name, str(tmp_path))
    monkeypatch.delenv("KUBECONFIG", raising=False)
    LabPaths.from_environment().kubeconfig.touch()
    real = tools_directory() / "kubectl"
    real.parent.mkdir(parents=True)
    real.write_text("#!/bin/sh\necho 'error: no rollout history found' >&2; exit 3\n")
    real.chmod(0o700)
    argv = [
        write_scripts(tmp_path, hides_installed=True, paths=LabPaths.from_environment())
        / "kubectl",
        "rollout",
        "undo",
        "deploy/a",
    ]
    piped = subprocess.run(argv, capture_output=True, check=False)
    assert piped.stderr == b"error: no rollout history found\n"
    screen, terminal = os.openpty()
    with open(screen, "rb") as output, open(terminal, "wb"):
        assert subprocess.call(argv, stdout=terminal, stderr=terminal) == 3
        os.write(terminal, b"\n\n")
        assert output.readline().strip() == piped.stderr.strip()
        assert b"no such earlier revision" in output.readline()
