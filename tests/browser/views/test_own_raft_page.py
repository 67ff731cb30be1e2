"""A learner's Raft bug in a real JupyterLab."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.unit.practice.raft.answers import MISTAKES


@pytest.mark.slow
def test_a_failed_check_opens_a_history_that_can_be_stepped(notebook: Callable[..., Any]) -> None:
    write = f"%%writefile myraft.py\n{MISTAKES['figure 8'].source}"
    page = notebook("own-raft.ipynb", ["%load_ext labkit", write, "%check --stage 8 build-raft"])
    page.run_all()
    view = page.page.locator(".lkfr")
    view.get_by_text("Broken: Leader Completeness").wait_for()
    caption = view.locator(".lkv-say")
    assert "commits entry 1" in caption.inner_text()
    view.get_by_role("button", name="Next").click()
    assert "S3 times out" in caption.inner_text()
    view.get_by_label("Picture").press("End")
    assert "leader of term 4" in caption.inner_text()
    page.theme("JupyterLab Dark")
    page.shoot(".lkfr", "own-raft-dark.png")
    page.theme("JupyterLab Light")
