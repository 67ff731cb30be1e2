"""What a learner's copy of a chapter shows after a cell."""

from types import SimpleNamespace

from labkit.notebook.course import guide
from labkit.notebook.course.lesson import Step


def test_an_outcome_that_cannot_be_measured_gives_a_note_and_no_traceback(monkeypatch):
    shown = []
    monkeypatch.setattr(guide, "_show", shown.append)
    monkeypatch.setattr(guide, "gap_note", str)
    shell = SimpleNamespace(user_ns={"page": []}, transform_cell=str)
    step = Step("id", 1, "curl", question="Which?\n- old\n- new", outcome="page[0]")
    guide.Guide(shell, None, tells=True)._show_explanation(step)
    [note] = shown
    assert note.startswith("Cannot determine the outcome (IndexError: list index out of range).")
