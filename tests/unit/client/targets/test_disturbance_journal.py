"""The journal of `load --disturb` on bad days."""

import pytest

from labkit.base.errors import Conflict, SystemFailure, Unavailable
from labkit.client.targets.disturbances.journal import DisturbanceJournal


@pytest.fixture(autouse=True)
def home(monkeypatch, tmp_path):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))


def test_what_cannot_be_undone_is_left_for_the_next_run():
    def undo(entry):
        if entry["what"] == "second":
            raise Unavailable("no answer")

    with DisturbanceJournal("cluster") as journal:
        for what in ("first", "second", "third"):
            journal.add("field", what)
        with pytest.raises(Conflict, match="cannot restore second: no answer"):
            journal.restore(undo)
    undone = []
    with DisturbanceJournal("cluster") as journal:
        journal.restore(undone.append)
    assert [entry["what"] for entry in undone] == ["second", "first"]
    assert not journal.path.exists()


def test_a_cluster_takes_one_run_at_a_time():
    with (
        DisturbanceJournal("one"),
        DisturbanceJournal("other"),
        pytest.raises(Conflict),
        DisturbanceJournal("one"),
    ):
        pass


def test_a_damaged_journal_is_not_overwritten():
    with DisturbanceJournal("cluster") as journal:
        journal.path.write_text("[{")
        with pytest.raises(SystemFailure, match="cannot read"):
            journal.add("field", "the replicas")
    assert journal.path.read_text() == "[{"
