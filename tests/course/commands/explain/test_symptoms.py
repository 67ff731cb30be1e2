"""Asked with the symptom alone, `%explain` names the cause, and no fault in what works.

In symptoms/*.txt, `=== ` begins a case, which gets a directory, and a free port for `<port>`.
A line is a cell, `@NAME TEXT` writes a file, and `? ARGUMENTS | PATTERN` asks until the answer
matches; the pattern `works` expects no fault. An indented line continues the line above.
"""

import os
import re
import time
from pathlib import Path
from unittest import mock

import pytest

from tests.lab.conftest import private_lab
from tests.support.learners.kernel import Kernel

pytestmark = [
    pytest.mark.release,
    pytest.mark.namespaces,
    pytest.mark.busybox,
    pytest.mark.clean_home,
]

SERVE = "echo ok > /tmp/index.html; exec httpd -f -h /tmp -p"
SECRET = "hunter2"
SLOW = [
    pytest.param(name, marks=pytest.mark.slow)
    for name in (
        "servers",
        "programs",
        "swarm",
        "kube",
        "controllers",
        "unseen",
        "health",
        "doubts",
        "silent",
    )
]


@pytest.fixture
def kernel(tmp_path):
    with private_lab(LABKIT_OFFLINE="images") as lab:
        variables = {k: v for k, v in lab.env.items() if k not in ("DOCKER_HOST", "KUBECONFIG")}
        with mock.patch.dict(os.environ, variables, clear=True):
            kernel = Kernel(tmp_path)
        kernel.run("%load_ext labkit\nimport labkit, time\n%docker pull -q busybox")
        yield kernel
        kernel.close()
        assert not lab.internal_errors()


def is_answered(kernel, line):
    question, _, pattern = line[1:].partition(" | ")
    pattern = r"\A(?!.*✗).*No fault.*Examined" if pattern == "works" else pattern
    deadline = time.monotonic() + 15
    while True:
        started = time.monotonic()
        answer = kernel.run(f"%explain {question}").text
        assert SECRET not in answer
        assert "could not be read" not in answer, answer
        is_right = re.search(pattern, answer, re.DOTALL)
        if is_right or time.monotonic() > deadline:
            print(f"{line} ({time.monotonic() - started:.1f} s)\n{answer}")
            return is_right
        time.sleep(1)


@pytest.mark.timeout(500)
@pytest.mark.parametrize("topic", ["docker", *SLOW])
def test_each_symptom_leads_to_its_cause(kernel, tmp_path, topic):
    text = Path(__file__).with_name("symptoms").joinpath(f"{topic}.txt").read_text(encoding="utf-8")
    failures = []
    for case in re.split(r"(?m)^=== ", text.replace("<serve>", SERVE))[1:]:
        name = case.partition("\n")[0]
        (tmp_path / name).mkdir()
        port = kernel.run(f"%cd -q {tmp_path / name}\nprint(labkit.free_port('{name}'))").text
        for entry in re.split(r"\n(?! )", case.replace("<port>", port.strip()).strip())[1:]:
            line = entry.replace("\n  ", "\n")
            if line.startswith("@"):
                path, content = line[1:].split(maxsplit=1)
                (tmp_path / name / path).parent.mkdir(exist_ok=True)
                (tmp_path / name / path).write_text(f"{content}\n")
            elif not line.startswith("?"):
                print(kernel.run(line).text[-300:])
            elif not is_answered(kernel, line):
                failures.append(f"{name}: {line}")
    assert not failures, "\n".join(failures)
