"""A lab under an ordinary container's seccomp filter gives one cause and one next step."""

import json
import platform
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from labkit.base.linux import syscalls
from tests.lab.conftest import ROOT, Lab
from tests.tools.rootless.confine import NO_NAMESPACES

pytestmark = pytest.mark.skipif(platform.machine() != "x86_64", reason="the filter is for x86_64")


def confine():
    syscalls.set_no_new_privs()
    syscalls.drop_all_capabilities()
    syscalls.install_seccomp_filter(NO_NAMESPACES)


@pytest.fixture
def labkit():
    """Run commands in a confined lab that has no kernel to start, and return their output."""
    with tempfile.TemporaryDirectory(prefix="lkw", dir="/tmp") as folder:
        env = {**Lab(Path(folder)).env, "LABKIT_LINUX": f"{folder}/linux"}

        def run(*args, module="labkit.cli"):
            argv = [sys.executable, "-m", module, *args]
            process = subprocess.run(
                argv, env=env, preexec_fn=confine, capture_output=True, text=True, check=False
            )
            return process.stdout + process.stderr

        yield run
        run("down")


def test_every_command_names_the_same_cause_and_step(labkit):
    for command in ("up", "doctor", "docker run --rm busybox true"):
        output = labkit(*command.split())
        assert output.count("forbidden by a seccomp filter") == 1, output
        assert output.count("unset LABKIT_LINUX") == 1, output
        for useless in ("as root", "labkit setup", "--kernel own"):
            assert useless not in output


def test_the_grader_names_the_cause_and_claims_no_sandbox(labkit, tmp_path):
    output = labkit("grade", "--sample", "--out", str(tmp_path))
    assert "forbidden by a seccomp filter" in output
    assert "unset LABKIT_LINUX" in output
    assert "✔" not in output


def test_a_right_solution_gets_no_score_instead_of_zero(labkit, tmp_path):
    folder = shutil.copytree(ROOT / "exercises/07-volumes", tmp_path / "07-volumes")
    executed = tmp_path / "out.ipynb"
    labkit("--cwd", folder, folder / "solution.ipynb", executed, module="papermill")
    cells = json.loads(executed.read_text())["cells"]
    (check,) = (cell for cell in cells if cell["source"] == ["%check"])
    assert "The lab cannot run containers here" in str(check["outputs"])
    assert "scrapbook" not in str(check["outputs"])
