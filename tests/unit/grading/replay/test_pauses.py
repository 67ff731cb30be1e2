"""The student's pauses in a second run."""

from labkit.grading.replay.pauses import early_commands, plan_pauses, with_pauses
from labkit.lessons.checks.exercise import Limits
from labkit.lessons.recording.cell_source import heading
from labkit.records.course.notebook_file import Cell, Notebook

SOURCES = [
    f"{heading('run', 2)}\n%docker run -d db",
    f"{heading('tag', 20)}\n%docker tag a b",
    f"{heading('typo', 3, status=1)}\n%docker exec db oops",
    f"{heading('insert')}\n%docker exec db insert",
    f"{heading('late', 3600)}\n%docker stop db",
]
NOTEBOOK = Notebook(tuple(Cell("code", source) for source in SOURCES), {})


def test_a_command_that_failed_only_in_the_replay_gets_all_earlier_pauses_within_the_limits():
    early = early_commands(NOTEBOOK, [3, 4, 5])
    assert plan_pauses(NOTEBOOK, early, Limits(cell_s=60)) == {"insert": 25, "late": 60}
    assert plan_pauses(NOTEBOOK, early, Limits(total_s=30)) == {"insert": 25, "late": 5}


def test_without_a_failure_the_commands_in_containers_share_one_limit():
    assert plan_pauses(NOTEBOOK, (), Limits(cell_s=30)) == {"run": 2, "typo": 10}


def test_a_pause_is_made_once_also_in_the_middle_of_a_cell():
    source, pauses = "\n".join(SOURCES), {"insert": 25.0}
    code, seconds = with_pauses(source, pauses)
    assert seconds == 25
    assert "sleep(25.0)\n%docker exec db insert" in code
    assert with_pauses(source, pauses) == (source, 0)
