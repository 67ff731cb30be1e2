"""The cells of the README and of the tutorial run as written, and every command succeeds."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.sandbox.temporary_lab import temporary_lab

from .conftest import ROOT, remove_everything
from .kernel import Kernel

pytestmark = [pytest.mark.namespaces, pytest.mark.clean_home]


def code_blocks(page: str, language: str) -> list[str]:
    text = (ROOT / page).read_text(encoding="utf-8")
    blocks = re.findall(rf"^```{language}\n(.*?)\n```", text, re.DOTALL | re.MULTILINE)
    assert blocks, f"{page} has no {language} block"
    return blocks


@pytest.mark.parametrize(
    "page", ["README.md", pytest.param("docs/tutorial.md", marks=pytest.mark.slow)]
)
def test_the_cells_of_a_page_run(page, private_lab, tmp_path):
    remove_everything(private_lab)  # the pages use common names, such as "web"
    kernel = Kernel(tmp_path)
    try:
        for cell in code_blocks(page, "ipython"):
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
    with temporary_lab() as environment:
        environment["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{environment['PATH']}"
        subprocess.run(["sh", "-ec", script], env=environment, cwd=tmp_path, check=True)
