"""Starting a kernel that does not come to life: the machine's side says why."""

from __future__ import annotations

import pytest

from labkit.base.errors import SystemFailure
from labkit.base.paths import LabPaths
from labkit.daemon.uml import kernel, slirp, supervisor


@pytest.mark.uml_host
def test_a_kernel_that_is_denied_ptrace_reports_its_error(monkeypatch, tmp_path):
    program = tmp_path / "linux"
    program.write_text("#!/bin/sh\necho 'ptrace: Operation not permitted'\nexit 1\n")
    program.chmod(0o700)
    monkeypatch.setenv("LABKIT_LINUX", str(program))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.setattr(kernel, "make_disk", lambda path: path.touch())
    monkeypatch.setattr(slirp, "start", lambda *_: False)
    paths = LabPaths(tmp_path / "home", tmp_path / "run")
    for folder in (paths.home, paths.run):
        folder.mkdir()
    with pytest.raises(SystemFailure, match="ptrace: Operation not permitted") as refused:
        supervisor.start(paths, {"arguments": []}, "a test")
    assert "Docker's default profile" in refused.value.hint
