"""The cells that Restore cell offers."""

from labkit.jupyter.server.open_notebook import DeletedCell, describe_notebook, keep_deleted
from labkit.lessons.copy.learner_copy import copy_course


def test_every_deleted_cell_is_kept_in_its_latest_version(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    path = copy_course(tmp_path / "course").folder / "playground.ipynb"
    cells = [DeletedCell(f"id-{number}", "code", f"print({number})", "") for number in range(60)]
    again = cells[1]._replace(source="# a long answer\n" * 10_000)
    for cell in [*cells, again]:
        keep_deleted(path, cell)
    kept = [DeletedCell(**fields) for fields in describe_notebook(path)["deleted"]]
    assert kept == [cells[0], *cells[2:], again]
