"""Beginners' mistakes, made in a real lab, get the advice that names them.

In mistakes/*.txt, a case begins with `=== ` and a part of its advice, `no advice` or `setup`.
A line `--` separates its cells, and a cell that begins with `@NAME` is a file.
"""

import os
import re
import sysconfig
from pathlib import Path
from unittest import mock

import pytest

from tests.lab.conftest import private_lab
from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.namespaces, pytest.mark.slow, pytest.mark.clean_home]


@pytest.fixture
def kernel(tmp_path):
    with private_lab(LABKIT_OFFLINE="1") as lab:
        variables = {k: v for k, v in lab.env.items() if k not in ("DOCKER_HOST", "KUBECONFIG")}
        # Some cases run `labkit`, and make does not activate the virtual environment.
        variables["PATH"] = sysconfig.get_path("scripts") + os.pathsep + variables["PATH"]
        with mock.patch.dict(os.environ, variables, clear=True):
            kernel = Kernel(tmp_path)
        kernel.run("%load_ext labkit")
        yield kernel
        kernel.close()
        assert not lab.internal_errors()


def last_output(kernel, folder, cells):
    folder.mkdir()
    output = kernel.run(f"%cd -q {folder}").text
    for cell in cells:
        if cell.startswith("@"):
            name, _, content = cell[1:].partition("\n")
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_text(content.replace("<CR>", "\r") + "\n")
        else:
            output = kernel.run(cell).text
    return output


@pytest.mark.parametrize("topic", ["build", "docker", "kube", "application", "workloads"])
def test_each_mistake_gets_its_advice_and_an_unknown_one_gets_none(kernel, tmp_path, topic):
    text = Path(__file__).with_name("mistakes").joinpath(f"{topic}.txt").read_text(encoding="utf-8")
    failures = []
    for number, case in enumerate(re.split(r"(?m)^=== ", text)[1:]):
        advice, _, body = case.partition("\n")
        output = last_output(kernel, tmp_path / f"case{number}", body.split("\n--\n"))
        is_right = (
            "try next" not in output if advice in ("setup", "no advice") else advice in output
        )
        if not is_right:
            failures.append(f"{case}\n{output[-600:]}")
    assert not failures, "\n".join(failures)
