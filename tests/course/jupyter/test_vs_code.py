"""A kernel that gets the requests of VS Code's Jupyter extension."""

import shutil
import zipfile
from contextlib import closing

import pytest

from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.notebook_file import notebook_cell, notebook_text
from tests.support.learners.kernel import Kernel
from tests.support.seed import with_copy_seed

pytestmark = [pytest.mark.namespaces, pytest.mark.release]

CHECKS = """
from labkit.checks import check

@check(title="anything")
def anything(world):
    return True
"""


def test_the_copy_made_by_save_as_is_packed(lab, tmp_path):
    folder = tmp_path / "till"
    folder.mkdir()
    (folder / "checks.py").write_text(CHECKS)
    for name, answer in (("till", ""), ("my till", "my_work = 1")):
        setup = notebook_cell("code", "setup", "%load_ext labkit")
        task = notebook_cell("code", "task", answer, is_solution=True)
        (folder / f"{name}.ipynb").write_text(notebook_text([setup, task]))
    with closing(Kernel(folder)) as kernel:
        kernel.run(f"__vsc_ipynb_file__ = '{folder}/my till.ipynb'")
        kernel.run("%load_ext labkit")
        kernel.client.execute_interactive("import ipywidgets", store_history=False, timeout=60)
        receipt = kernel.run("%handin").html
        assert "packed as you saved it" in receipt
        assert f"Upload <code>{folder}/till.zip</code>" in receipt
        (folder / "my till.ipynb").rename(folder / "renamed.ipynb")
        assert "cannot hand in my till.ipynb: there is no such file" in kernel.run("%handin").text
    with zipfile.ZipFile(folder / "till.zip") as archive:
        assert b"my_work" in archive.read("till/till.ipynb")


def test_an_exercise_begins_only_after_the_silent_request_that_names_its_notebook(lab, tmp_path):
    folder = copy_course(with_copy_seed(tmp_path)).folder / "exercises/02-running-containers"
    copy = shutil.copy(folder / f"{folder.name}.ipynb", folder / "mine.ipynb")
    with closing(Kernel(folder)) as kernel:
        kernel.client.execute_interactive(f"__vsc_ipynb_file__ = '{copy}'", silent=True, timeout=60)
        kernel.run("%load_ext labkit")
        copy.unlink()
        assert "cannot hand in mine.ipynb" in kernel.run("%handin").text


def test_an_output_that_will_be_updated_is_not_the_newest_with_an_id(tmp_path):
    source = "from labkit.views.common.output import show\nshow('0%', name='bar')"
    with closing(Kernel(tmp_path)) as kernel:
        assert len(kernel.run(source).outputs) == 1
        kernel.run("__vsc_ipynb_file__ = 'a.ipynb'")
        bar, spare = kernel.run(source).outputs
    assert spare["transient"]["display_id"] != bar["transient"]["display_id"]
    assert spare["data"] == {}
