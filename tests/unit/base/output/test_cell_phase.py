"""What a cell waits for reaches JupyterLab's extension, or else the cell."""

import re
import sys
from types import SimpleNamespace

import pytest

from labkit.base.output import cell_phase
from labkit.base.output.cell_phase import SERVER_VARIABLE, phase
from labkit.base.polling import wait_until


@pytest.fixture
def kernel(monkeypatch):
    """A kernel that handles a cell from an editor, and keeps what it sends."""
    sent = []
    session = SimpleNamespace(send=lambda _, kind, content, parent: sent.append((kind, content)))
    request = {"header": {"msg_id": "1"}, "metadata": {}, "content": {"allow_stdin": True}}
    kernel = SimpleNamespace(session=session, iopub_socket=None, sent=sent, request=request)
    shell = SimpleNamespace(kernel=kernel, parent_header=request)
    monkeypatch.setitem(sys.modules, "IPython", SimpleNamespace(get_ipython=lambda: shell))
    monkeypatch.setenv(SERVER_VARIABLE, "1")
    monkeypatch.setattr(cell_phase, "_TICK_S", 0.01)
    monkeypatch.setattr(cell_phase, "_SHOWN_AFTER_S", 0)
    return kernel


def test_the_extension_gets_the_innermost_phase_and_the_cell_no_output(kernel):
    kernel.request["metadata"]["deletedCells"] = []

    def latest():
        return kernel.sent and kernel.sent[-1][1]["metadata"]["labkit"]["phase"]

    with phase("Preparing"):
        with phase("Fetching") as fetching:
            fetching.detail = "1 of\n2"
            assert wait_until(lambda: latest() == "Fetching: 1 of 2", 30)
        assert wait_until(lambda: latest() == "Preparing", 30)
    assert latest() == ""
    assert {kind for kind, _ in kernel.sent} == {"update_display_data"}


def test_another_editor_gets_one_output_with_the_seconds_which_ends_empty(kernel):
    line = re.compile(r"Waiting for &lt;b&gt; · \d+ s")
    with phase("Waiting for <b>"):
        assert wait_until(lambda: line.search(str(kernel.sent)), 30)
    assert [kind for kind, _ in kernel.sent].count("display_data") == 1
    assert kernel.sent[-1][1]["data"] == {"text/html": ""}


def test_a_short_wait_and_a_run_by_papermill_send_nothing(kernel, monkeypatch):
    monkeypatch.setattr(cell_phase, "_SHOWN_AFTER_S", 600)
    with phase("Starting"):
        assert cell_phase._reporters
    kernel.request["content"]["allow_stdin"] = False
    with phase("Starting"):
        assert not cell_phase._reporters
    assert kernel.sent == []
