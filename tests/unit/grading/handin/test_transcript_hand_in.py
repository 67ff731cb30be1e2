"""When Hand in packs the transcript, and how far the grader trusts it. All secrets are made up."""

import io
import json
import zipfile

import nbformat
import pytest

from labkit.base.errors import SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.grading.handin import hand_in, rehearsal
from labkit.grading.submissions.discovery import find_submissions
from labkit.grading.submissions.receipt import RECEIPT_FILE, Receipt
from labkit.grading.submissions.transcript import TRANSCRIPT_FILE
from labkit.instructor.gradebook.record.contents import Contents
from labkit.instructor.gradebook.record.facts import Upload
from labkit.lessons.recording import restore
from labkit.lessons.recording.lesson_transcript import LessonTranscript
from labkit.records.course.answers import record
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import InProcessLab, tiny_grader
from tests.unit.grading.handin.test_hand_in import NOTEBOOK, ZIP, contents, desk, failing, put  # noqa: F401
from tests.unit.grading.handin.test_rehearse_command import folder, labs  # noqa: F401

pytestmark = pytest.mark.long


@pytest.fixture
def ran(desk, tmp_path, monkeypatch):  # noqa: F811
    """Return a function that records a cell. The notebook has the sum, and the lab all answers."""
    transcript = LessonTranscript(tiny.NAME, desk, LabPaths.from_environment())
    run_in_process = InProcessLab.run

    def run_in_sandbox(lab, *args):
        with monkeypatch.context() as patch:
            patch.setenv("LABKIT_GRADING", "1")
            patch.chdir(tmp_path / "sandbox")
            return run_in_process(lab, args[0].replace("%check", "check()"), *args[1:])

    def ran(source):
        step = transcript.begin_step("cell", source=source, cell_id="", pasted=[])
        transcript.add("end", id=step, status=0, cwd=".")

    (tmp_path / "sandbox").mkdir()
    monkeypatch.setattr(InProcessLab, "run", run_in_sandbox)
    monkeypatch.setattr(restore, "_replays", [])
    ran(tiny.SUM)
    record("sum", 8)
    record("words", ["cat", "dog"])
    return ran


@pytest.fixture
def run(capsys, monkeypatch):
    def run(*options, reply=""):
        monkeypatch.setattr("sys.stdin", io.StringIO(reply))
        assert hand_in.main(options, Selection.from_environment()) == 0
        return capsys.readouterr()

    return run


def graded(tmp_path, files):
    put(tmp_path / "in/ada", files)
    grader = tiny_grader(tmp_path / "instructor")
    [submission] = find_submissions(tmp_path / "in", grader.exercise)
    store = Contents(tmp_path / "contents")  # `labkit grade` replays what it has stored
    upload = Upload(student="ada", work="", content=store.put_submission(submission))
    return grader.grade(store.submission(upload, grader.exercise))


def test_a_notebook_that_earns_checks_mark_is_replayed_once_and_alone(desk, ran, run, labs):  # noqa: F811
    ran("overwritten = 1")
    (desk / NOTEBOOK).write_text(json.dumps(tiny.notebook(tiny.SUM, tiny.WORDS)))
    assert run("--transcript", "yes").out.startswith(f"{ZIP} gets 4 of 4\n")
    assert (len(labs.opened), set(contents(desk))) == (1, {NOTEBOOK, RECEIPT_FILE})


def test_the_student_reads_the_transcript_once_and_the_grader_replays_it(desk, ran, run, tmp_path):  # noqa: F811
    ran(tiny.WORDS)
    saved = (desk / NOTEBOOK).read_bytes()
    first = run("--transcript", "ask", reply="y\n")
    assert tiny.WORDS in first.err
    assert "your notebook gets 2. The transcript of your work gets 4." in first.err
    second = run("--transcript", "ask")
    assert "[y/N]" not in second.err
    assert second.out.startswith(f"{ZIP} gets 4 of 4\n")
    assert (desk / NOTEBOOK).read_bytes() == saved
    nbformat.validate(json.loads(contents(desk)[TRANSCRIPT_FILE]))
    result = graded(tmp_path, contents(desk))
    assert (result.score, result.review) == (5, [])
    assert run("--transcript", "no").out.startswith(f"{ZIP} gets 2 of 4\n")
    ran("later = 1")
    assert "later = 1" in run("--transcript", "ask").err


@pytest.mark.parametrize("options", [(), ("--transcript", "ask"), ("--transcript", "no")])
def test_without_consent_the_transcript_is_not_packed(desk, ran, run, options):  # noqa: F811
    ran(tiny.WORDS)
    output = run(*options, reply="\n").out
    assert output.startswith(f"{ZIP} gets 2 of 4\n")
    assert "--transcript yes" in output
    assert set(contents(desk)) == {NOTEBOOK, RECEIPT_FILE}
    assert Receipt.parse(contents(desk)[RECEIPT_FILE]).replayed == "notebook"


def test_the_notebooks_own_cells_in_another_order_need_consent_once(desk, ran, run):  # noqa: F811
    reset = 'record("sum", 0)'
    (desk / NOTEBOOK).write_text(json.dumps(tiny.notebook(tiny.SUM, reset)))
    ran(reset)
    ran(tiny.SUM)
    assert "--transcript yes" in run().out
    assert TRANSCRIPT_FILE not in contents(desk)
    assert run("--transcript", "ask", reply="y\n").out.startswith(f"{ZIP} gets 2 of 4\n")
    ran(tiny.SUM)
    assert "[y/N]" not in run("--transcript", "ask").err
    assert TRANSCRIPT_FILE in contents(desk)


def test_a_transcript_that_earns_no_more_is_not_offered(desk, ran, run):  # noqa: F811
    ran("private = 1")
    assert "your transcript gets 2, and so is not packed" in run("--transcript", "yes").out
    assert TRANSCRIPT_FILE not in contents(desk)


def test_a_machine_that_cannot_grade_still_offers_it(desk, ran, run, monkeypatch, tmp_path):  # noqa: F811
    ran(tiny.WORDS)
    monkeypatch.setattr(rehearsal, "open_grader", failing(SystemFailure("no user namespaces")))
    assert "This machine cannot grade" in run("--transcript", "ask", reply="y\n").err
    assert graded(tmp_path, contents(desk)).score == 5


def test_a_secret_of_a_deleted_file_or_cell_is_not_packed(desk, ran, run):  # noqa: F811
    files = {".env": "DB_PASSWORD=MadeUp-db-1\n".encode("utf-16"), ".netrc": b"password MadeUp-net"}
    put(desk, files)
    ran(f"password = 'MadeUp-db-1'  # ghp_{'MadeUp0123456789' * 2}\n{tiny.WORDS}")
    for name in files:
        (desk / name).unlink()
    shown = run("--transcript", "ask", reply="y\n")
    assert shown.out.startswith(f"{ZIP} gets 4 of 4\n")
    packed = b"".join(contents(desk).values()).decode().replace("\\\\x00", "")
    assert "MadeUp" not in packed + shown.err


@pytest.fixture
def packed(desk, ran, run):  # noqa: F811
    ran(tiny.WORDS)
    run("--transcript", "yes")
    return contents(desk)


def test_an_edited_transcript_keeps_the_notebooks_seed_and_given_cells(packed, tmp_path):
    text = packed[TRANSCRIPT_FILE].decode().replace("seed = 3", "seed = 4")
    text = text.replace(tiny.IMPORT, "raise SystemExit").replace("2 + 3 + seed", "9")
    result = graded(tmp_path, {**packed, TRANSCRIPT_FILE: text.encode()})
    assert result.score == 3
    assert "in the transcript, the given cell 'setup' was edited" in result.review[0]


@pytest.mark.parametrize("data", [None, b"{", b"[" * 100_000], ids=["missing", "cut", "nested"])
def test_without_a_readable_transcript_the_notebook_counts(packed, tmp_path, data):
    files = {name: text for name, text in {**packed, TRANSCRIPT_FILE: data}.items() if text}
    result = graded(tmp_path, files)
    assert result.score == 3
    assert f"replayed instead of {TRANSCRIPT_FILE}" in result.review[0]


def test_a_transcript_is_graded_by_itself_only_without_the_notebook(packed, tmp_path):
    assert graded(tmp_path, {TRANSCRIPT_FILE: packed[TRANSCRIPT_FILE]}).score == 5
    assert graded(tmp_path / "other", {NOTEBOOK: packed[NOTEBOOK]}).score == 3


def test_an_unpacked_transcript_is_not_packed_again(desk, packed, run):  # noqa: F811
    put(desk, {TRANSCRIPT_FILE: packed[TRANSCRIPT_FILE]})
    run("--transcript", "yes")
    with zipfile.ZipFile(desk / ZIP) as archive:
        assert len(archive.namelist()) == 3
