"""The journal of `load --disturb` on bad days."""

import pytest

from labkit.base.errors import Conflict, SystemFailure, Unavailable
from labkit.client.targets.disturbances.journal import DisturbanceJournal


def test_what_cannot_be_undone_is_left_for_the_next_run(lab_paths):
    def undo(entry):
        if entry["what"] == "second":
            raise Unavailable("no answer")

    with DisturbanceJournal("cluster", lab_paths) as journal:
        for what in ("first", "second", "third"):
            journal.add("field", what)
        with pytest.raises(Conflict, match="cannot restore second: no answer"):
            journal.restore(undo)
    undone = []
    with DisturbanceJournal("cluster", lab_paths) as journal:
        journal.restore(undone.append)
    assert [entry["what"] for entry in undone] == ["second", "first"]
    assert not journal.path.exists()


def test_a_cluster_takes_one_run_at_a_time(lab_paths):
    with (
        DisturbanceJournal("one", lab_paths),
        DisturbanceJournal("other", lab_paths),
        pytest.raises(Conflict),
        DisturbanceJournal("one", lab_paths),
    ):
        pass


def test_a_damaged_journal_is_not_overwritten(lab_paths):
    with DisturbanceJournal("cluster", lab_paths) as journal:
        journal.path.write_text("[{")
        with pytest.raises(SystemFailure, match="cannot read"):
            journal.add("field", "the replicas")
    assert journal.path.read_text() == "[{"
