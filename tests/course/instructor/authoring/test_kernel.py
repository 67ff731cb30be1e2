"""The driver that the other tests use to run cells in a real kernel."""

from contextlib import closing

import pytest

from tests.support.learners.kernel import Kernel


def test_an_interrupt_between_a_cell_and_its_reply_leaves_the_kernel_usable(tmp_path):
    # ipykernel's pause before the reply, normally 0.5 ms, is made long enough to be hit.
    pause = "get_ipython().kernel._execute_sleep"
    kernel = Kernel(tmp_path)
    try:
        shown = kernel.run(f"{pause} = 60; print('done')", interrupt_after_s=3)
        assert (shown.text, shown.errors) == ("done\n", [])
        assert kernel.run(f"{pause} = 0; print('next')").text == "next\n"
    finally:
        kernel.close()


def test_a_timeout_names_the_cell(tmp_path, monkeypatch):
    monkeypatch.setattr("labkit.instructor.authoring.course.kernel._CELL_TIMEOUT_S", 1)
    with closing(Kernel(tmp_path)) as kernel, pytest.raises(TimeoutError, match=r"sleep\(60\)"):
        kernel.run("import time; time.sleep(60)")
