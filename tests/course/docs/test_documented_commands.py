"""The cells of the README and of the views' examples run as written, and every command succeeds."""

import os
import re
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from labkit.client.disposable_lab import DisposableLab
from labkit.views.examples import EXAMPLES
from tests.course.conftest import ROOT, remove_everything
from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.namespaces, pytest.mark.clean_home]


def code_blocks(page: str, language: str) -> list[str]:
    text = (ROOT / page).read_text(encoding="utf-8")
    blocks = re.findall(rf"^```{language}\n(.*?)\n```", text, re.DOTALL | re.MULTILINE)
    assert blocks, f"{page} has no {language} block"
    return blocks


def test_the_cells_of_the_readme_run(private_lab, tmp_path):
    remove_everything(private_lab)  # the page uses common names, such as "web"
    kernel = Kernel(tmp_path)
    try:
        for cell in code_blocks("README.md", "ipython"):
            shown = kernel.run(cell)
            assert not shown.errors, f"{cell}\n{shown.text}"
            assert kernel.run("globals().pop('_exit_code', 0)").text.strip() == "0", shown.text
            assert not re.search(r"(?m)^exit code \d", shown.text), shown.text
    finally:
        kernel.close()
        remove_everything(private_lab)


@pytest.mark.slow
def test_the_terminal_commands_of_the_readme_run(tmp_path):
    script = "\n".join(code_blocks("README.md", "sh"))
    # They stop the lab, so they get one of their own.
    with DisposableLab() as lab:
        environment = lab.environment()
        environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{environment['PATH']}"
        subprocess.run(["sh", "-ec", script], env=environment, cwd=tmp_path, check=True)


@pytest.mark.slow
@pytest.mark.parametrize("name", {lines: name for name, lines in EXAMPLES.items()}.values())
def test_an_empty_view_prints_an_example_that_fills_it(name, tmp_path):
    with DisposableLab() as lab, closing(Kernel(tmp_path, lab.environment())) as kernel:
        offer = kernel.run(f"%load_ext labkit\n%lab view {name}", frontend=False).text
        result = kernel.run("\n".join(re.findall(r"(?m)^%.*", offer)), frontend=False)
    assert not re.search("exit code|An example", result.text), result.text
    assert "image/svg+xml" in result.outputs[-1]["data"]
