"""A reply typed in a student's kernel is repeated in the grader's sandbox."""

import json
from dataclasses import replace

import pytest
from jupyter_client.manager import start_new_kernel

from labkit.grading.runner import Grader
from labkit.records.course.notebook_file import parse_notebook

pytestmark = pytest.mark.namespaces

ASK = """\
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.client.selection import Selection
surface = NotebookSurface(Selection.from_environment(), can_ask=lambda: True)
assert surface.ask("Continue? [y/N] ", flag="-f") == "y"
"""


def test_a_saved_reply_answers_the_same_question_once(factory, answers_exercise):
    manager, client = start_new_kernel()
    outputs = []
    try:
        client.execute_interactive(
            ASK,
            allow_stdin=True,
            stdin_hook=lambda _: client.input("y"),
            output_hook=lambda message: outputs.append(message["content"]),
            timeout=60,
        )
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)
    cell = {"cell_type": "code", "source": ASK}
    notebook = parse_notebook(json.dumps({"cells": [{**cell, "outputs": outputs}, cell]}).encode())
    limits = replace(answers_exercise.limits, cell_s=60, total_s=120)
    result = Grader(answers_exercise, factory, limits).run_notebook(notebook)
    assert [trouble["cell"] for trouble in result.troubles] == [2]
