"""Which cells a machine skips."""

from labkit.client.selection import Selection
from labkit.jupyter.magics.session import KernelSession
from labkit.lessons.tutor.needs import missing_need


def test_another_engine_is_not_the_lab(monkeypatch, tmp_path):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    assert "another one is selected" in missing_need(
        KernelSession(), "lab", Selection.from_environment()
    )


def test_a_removed_node_does_not_hold_back_the_cell_that_creates_it(monkeypatch, tmp_path):
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("DOCKER_CONTEXT", "removed-node")
    assert missing_need(KernelSession(), "lab", Selection.from_environment()) == ""
