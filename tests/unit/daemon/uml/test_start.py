"""Starting a kernel that does not come to life: the machine's side says why."""

from __future__ import annotations

import pytest

from labkit.base.errors import SystemFailure, Unsupported
from labkit.base.lab.paths import LabPaths
from labkit.daemon.uml import kernel, slirp, supervisor


@pytest.mark.uml_host
@pytest.mark.parametrize(
    ("output", "error", "message", "hint"),
    [
        ("ptrace: Operation not permitted", SystemFailure, "not permitted", "default profile"),
        ("Checking ptrace...OK\nKernel panic", SystemFailure, "panic", "kernel.log"),
        ("7.0.4", Unsupported, "6.19 removed /dev/mmapper", "unset LABKIT_LINUX"),
    ],
)
def test_a_kernel_that_cannot_start_gets_its_own_cause(
    monkeypatch, tmp_path, output, error, message, hint
):
    program = tmp_path / "linux"
    program.write_text(f"#!/bin/sh\necho '{output}'\n[ $1 = --version ]\n")
    program.chmod(0o700)
    monkeypatch.setenv("LABKIT_LINUX", str(program))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.setattr(kernel, "make_disk", lambda path: path.touch())
    monkeypatch.setattr(slirp, "start", lambda *_: False)
    paths = LabPaths(tmp_path / "home", tmp_path / "run")
    for folder in (paths.home, paths.run):
        folder.mkdir()
    with pytest.raises(error, match=message) as refused:
        supervisor.start(paths, {"arguments": []}, "a test")
    assert hint in refused.value.hint
