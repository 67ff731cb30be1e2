"""What the process that runs notebooks hands on to its forks, and what it must not."""

import os
import sys

from labkit.grading.sandbox.launcher import Zygote


def test_a_notebook_has_its_own_folders_whatever_the_grader_was_started_with(tmp_path, monkeypatch):
    for name in ("grader", "student"):
        (tmp_path / name).mkdir()
    packages = tmp_path / "other" / "lib" / f"python3.{sys.version_info.minor}" / "site-packages"
    packages.mkdir(parents=True)
    monkeypatch.setenv("TMPDIR", str(tmp_path / "grader"))
    monkeypatch.setenv("VIRTUAL_ENV", str(tmp_path / "other"))
    with Zygote() as zygote:
        environment = {**os.environ, "TMPDIR": str(tmp_path / "student")}
        child, session = zygote.shell(cwd=tmp_path, environment=environment, output_bytes=10_000)
        try:
            code = "import sys, tempfile; print(tempfile.gettempdir(), sys.path)"
            result = session.run(code, timeout_s=60)
        finally:
            session.close()
            child.kill()
    output = "".join(str(output) for output in result.outputs)
    assert str(tmp_path / "student") in output
    assert str(packages) not in output
