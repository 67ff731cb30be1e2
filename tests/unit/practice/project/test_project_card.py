"""What `project check` prints for a milestone that is not met."""

from dataclasses import asdict

from labkit import cli
from labkit.lessons.checks.card import RequirementRow
from labkit.practice.project.findings import Findings


def test_progress_is_followed_by_one_card_with_the_evidence(tmp_path, monkeypatch, capsys):
    row = RequirementRow(
        "It builds", "unmet", observations=["observed: it failed"], hints=["Add FROM."]
    )

    def check_project(_learner, _milestone, _directory, notify):
        notify(row.text)
        return Findings({row.title: "it failed"}, rows=[asdict(row)])

    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setattr("labkit.practice.project.cli.check_project", check_project)
    assert cli.main(["project", "check", "1", "--dir", str(tmp_path)]) == 1
    progress, card = capsys.readouterr().out.split("Not yet.")
    assert "✗ It builds" in progress
    assert "observed" not in progress
    assert card.index("Hint: Add FROM.") < card.index("observed: it failed")
