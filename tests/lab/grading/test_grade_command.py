"""`labkit grade` as an instructor uses it, from folder to tables."""

from __future__ import annotations

import csv
import hashlib
import json
import os
import signal
import subprocess
import sys
import sysconfig
import time
from pathlib import Path

import pytest

from labkit.client.selection import Selection
from labkit.instructor.gradebook.grade_cli import main
from tests.lab.grading.conftest import namespaces_missing
from tests.unit.instructor.gradebook.review.instructor import opened

from . import tiny

pytestmark = [
    pytest.mark.namespaces,
    pytest.mark.skipif(bool(namespaces_missing()), reason=namespaces_missing() or "-"),
]


@pytest.fixture
def exercise(tmp_path: Path, short_tmp: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    return tiny.write_exercise(tmp_path / "exercises")


@pytest.fixture
def class_of_six(tmp_path: Path) -> Path:
    """Six students as a learning platform would deliver them."""
    top = tmp_path / "submitted"
    hand_in(top, "ann", json.dumps(tiny.notebook(tiny.SUM, tiny.WORDS)).encode())
    hand_in(top, "ben", json.dumps(tiny.notebook(tiny.SUM, "record('words', ['cat'])")).encode())
    hand_in(top, "cat", (tmp_path / "exercises" / tiny.NAME / f"{tiny.NAME}.ipynb").read_bytes())
    hand_in(top, "dan", b"")
    hand_in(top, "eve", tiny.as_bytes(tiny.IMPORT, "while True: pass"))
    hand_in(
        top,
        "=fox",
        json.dumps(tiny.notebook(tiny.SUM + " ", tiny.WORDS + "  # mine")).encode(),
        name="Untitled.ipynb",
    )
    return top


def hand_in(top: Path, student: str, data: bytes, name: str = f"{tiny.NAME}.ipynb") -> None:
    path = top / student / tiny.NAME
    path.mkdir(parents=True)
    (path / name).write_bytes(data)
    (path / name).chmod(0o444)


def table(path: Path) -> dict[str, dict[str, str]]:
    with path.open(newline="") as file:
        return {row["student"]: row for row in csv.DictReader(file)}


def fingerprints(top: Path) -> dict[str, tuple[str, float, int]]:
    return {
        str(path): (
            hashlib.sha256(path.read_bytes()).hexdigest(),
            path.stat().st_mtime,
            path.stat().st_mode,
        )
        for path in sorted(top.rglob("*"))
        if path.is_file()
    }


def run(exercise: Path, submissions: Path, out: Path, *more: str) -> int:
    return main(
        [str(exercise), "--submissions", str(submissions), "--out", str(out), *more],
        Selection.from_environment(),
    )


def test_cells_earn_nothing_if_only_files_are_graded(exercise: Path, tmp_path: Path) -> None:
    settings = exercise / "exercise.toml"
    settings.write_text("files_only = true\n" + settings.read_text())
    hand_in(tmp_path / "in", "ann", json.dumps(tiny.notebook(tiny.SUM, tiny.WORDS)).encode())
    assert run(exercise, tmp_path / "in", tmp_path / "out") == 0
    assert table(tmp_path / "out" / "grades.csv")["ann"]["score"] == "0"


def test_a_class_gets_the_expected_statuses_scores_and_review_list(
    exercise: Path, class_of_six: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    before = fingerprints(class_of_six)
    assert run(exercise, class_of_six, tmp_path / "out") == 0
    captured = capsys.readouterr()
    assert "reference solution: 5 of 5" in captured.out
    assert "untouched exercise: 0 of 5" in captured.out
    assert "estimated time" in captured.out
    grades = table(tmp_path / "out" / "grades.csv")
    marks = {name: (row["status"], row["score"]) for name, row in grades.items()}
    assert marks == {
        "ann": ("ok", "5"),
        "ben": ("partial", "4"),
        "cat": ("blank", "0"),
        "dan": ("unreadable", ""),
        "eve": ("timeout", ""),
        "'=fox": ("ok", "5"),
    }
    # cat wrote nothing, dan's file cannot be read, and eve ran out of time. So short a solution
    # proves no copying.
    assert list(table(tmp_path / "out" / "needs-review.csv")) == ["cat", "dan", "eve"]
    assert fingerprints(class_of_six) == before


def test_a_malformed_notebook_does_not_stop_the_grading_of_others(
    exercise: Path, tmp_path: Path
) -> None:
    top = tmp_path / "submitted"
    hand_in(top, "ann", tiny.as_bytes(tiny.RIGHT, r'raise Exception("\ud800")'))
    hand_in(top, "ben", tiny.as_bytes(tiny.RIGHT, r'print("\udfff"); record("x", "\ud800")'))
    hand_in(top, "cat", b'{"worksheets":[{"cells":null}]}')
    hand_in(top, "dan", tiny.as_bytes(tiny.RIGHT).replace(b"seed = 3", rb"seed = 3  # \ud800"))
    hand_in(top, "eve", tiny.as_bytes(tiny.RIGHT))
    (top / "fox").mkdir()
    assert run(exercise, top, tmp_path / "out") == 0
    grades = table(tmp_path / "out" / "grades.csv")
    assert {name: (row["status"], row["score"]) for name, row in grades.items()} == {
        "ann": ("ok", "5"),
        "ben": ("ok", "5"),
        "cat": ("unreadable", ""),
        "dan": ("ok", "5"),
        "eve": ("ok", "5"),
        "fox": ("missing", ""),
    }
    for path in (tmp_path / "out").rglob("*"):
        assert path.stat().st_mode & 0o077 == 0, path


def test_reports_show_lost_points_but_no_hidden_checks_or_paths(
    exercise: Path, class_of_six: Path, tmp_path: Path
) -> None:
    assert run(exercise, class_of_six, tmp_path / "out") == 0
    reports = tmp_path / "out" / "reports"
    assert len(list(reports.glob("*.html"))) == 6
    page = (reports / "ben.html").read_text()
    assert "both words are there" in page
    assert "record(&#39;words&#39;, [&#39;cat&#39;])" in page
    everything = "".join(path.read_text() for path in reports.iterdir())
    for private in ("HIDDEN", "secret thing", str(tmp_path), str(Path.home()), sys.prefix):
        assert private not in everything


def test_a_second_run_grades_only_what_changed(
    exercise: Path, class_of_six: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert run(exercise, class_of_six, tmp_path / "out") == 0
    path = class_of_six / "dan" / tiny.NAME / f"{tiny.NAME}.ipynb"
    path.unlink()
    path.write_bytes(tiny.as_bytes(tiny.RIGHT))
    capsys.readouterr()
    assert run(exercise, class_of_six, tmp_path / "out", "--resume") == 0
    assert "5 of 6 are graded already" in capsys.readouterr().out
    assert table(tmp_path / "out" / "grades.csv")["dan"]["score"] == "5"


def test_grading_stops_if_the_solution_fails_a_check(
    exercise: Path, class_of_six: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with (exercise / "checks.py").open("a") as file:
        file.write("\n@check(title='impossible')\ndef never(world):\n    return False\n")
    assert run(exercise, class_of_six, tmp_path / "out") == 2
    captured = capsys.readouterr()
    assert "the reference solution reaches only 5 of 6" in captured.err
    assert not (tmp_path / "out" / "grades.csv").exists()


def test_grading_stops_if_an_empty_notebook_earns_points(
    exercise: Path, class_of_six: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with (exercise / "checks.py").open("a") as file:
        file.write("\n@check(title='a gift')\ndef gift(world):\n    return True\n")
    assert run(exercise, class_of_six, tmp_path / "out") == 2
    assert "untouched exercise already gets 1 of 6: a gift" in capsys.readouterr().err


def test_an_unenforceable_limit_is_not_gradable_rather_than_zero(
    exercise: Path, class_of_six: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings = (exercise / "exercise.toml").read_text()
    (exercise / "exercise.toml").write_text('needs = ["memory"]\n' + settings)
    from labkit.grading.sandbox import cgroups

    monkeypatch.setattr(
        cgroups.CgroupHierarchies, "find", classmethod(lambda cls, *_: cls("none", {}))
    )
    assert run(exercise, class_of_six, tmp_path / "out") == 0
    grades = table(tmp_path / "out" / "grades.csv")
    assert (grades["ann"]["status"], grades["ann"]["score"]) == ("not-gradable-here", "")
    assert grades["dan"]["status"] == "unreadable"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["{exercise}/nowhere", "{subs}", "{out}"], "there is no exercise directory"),
        (["{exercise}", "{subs}/nowhere", "{out}"], "there is no"),
        (["{exercise}", "{subs}", "{subs}/out"], "among the submissions"),
    ],
)
def test_invalid_directories_are_refused_with_a_message(
    exercise: Path,
    class_of_six: Path,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    arguments: list[str],
    message: str,
) -> None:
    names = {"exercise": exercise, "subs": class_of_six, "out": tmp_path / "out"}
    a, b, c = (Path(argument.format(**names)) for argument in arguments)
    assert run(a, b, c) == 2
    assert message in capsys.readouterr().err


def test_an_interrupted_run_keeps_what_is_done_and_goes_on_later(
    exercise: Path, tmp_path: Path
) -> None:
    top = tmp_path / "submitted"
    hand_in(top, "ann", tiny.as_bytes(tiny.RIGHT))
    slow = f"{tiny.RIGHT}\nimport time; time.sleep(2.5)"
    for number in range(6):
        hand_in(top, f"zed{number}", tiny.as_bytes(slow, str(number)))
    command = [sys.executable, "-m", "labkit.instructor.gradebook.grade_cli", str(exercise)]
    command += ["--submissions", str(top), "--out", str(tmp_path / "out"), "--jobs", "1"]
    process = subprocess.Popen(command, env={**os.environ}, stderr=subprocess.PIPE, text=True)
    assert process.stderr is not None
    for line in process.stderr:
        if line.startswith("1 of 7"):
            break
    time.sleep(0.5)
    process.send_signal(signal.SIGINT)
    rest = process.communicate(timeout=60)[1]
    assert process.returncode == 130
    assert "continues where it stopped" in rest
    first = table(tmp_path / "out" / "grades.csv")
    assert first["ann"]["status"] == "ok"
    assert len(first) < 7
    assert run(exercise, top, tmp_path / "out") == 0
    second = table(tmp_path / "out" / "grades.csv")
    assert len(second) == 7
    assert second["ann"] == first["ann"]
    assert {row["status"] for row in second.values()} == {"ok"}


def reachable_python(uid: int) -> str:
    """An interpreter of our version that `uid` may run with our packages; "" when there is none."""
    for program in (sys.executable, f"/usr/bin/python3.{sys.version_info.minor}"):
        try:
            done = subprocess.run(
                [program, "-c", "import IPython, papermill"],
                user=uid,
                group=uid,
                extra_groups=[],
                env=plain_environment(),
                capture_output=True,
                check=False,
            )
        except OSError:
            continue
        if done.returncode == 0:
            return program
    return ""


def plain_environment() -> dict[str, str]:
    packages = [entry for entry in sys.path if entry.endswith("site-packages")]
    root = str(Path(__file__).resolve().parents[3])
    return {
        "PATH": "/usr/bin:/bin",
        "LANG": "C.UTF-8",
        "PYTHONPATH": os.pathsep.join([root, *packages]),
        "PYTHONDONTWRITEBYTECODE": "1",
        "PYTHONWARNINGS": "ignore",
    }


@pytest.mark.root
def test_an_ordinary_user_can_grade_too(short_tmp: Path) -> None:
    uid = 61234
    if subprocess.run(
        ["unshare", "--user", "true"], user=uid, stderr=subprocess.DEVNULL
    ).returncode:
        pytest.skip("no user namespaces for ordinary users here")
    program = reachable_python(uid)
    if not program:
        pytest.skip("no Python with IPython and papermill that another user may run")
    exercise = tiny.write_exercise(short_tmp)
    hand_in(short_tmp / "subs", "ann", json.dumps(tiny.notebook(tiny.SUM, tiny.WORDS)).encode())
    hand_in(short_tmp / "subs", "eve", tiny.as_bytes("import os\nos._exit(0)"))
    # An editable installation finds its native programs through a .pth file.
    (short_tmp / "site").mkdir()
    (short_tmp / "site/sitecustomize.py").write_text(
        f"import site\nsite.addsitedir({sysconfig.get_path('purelib')!r})\n"
    )
    for path, _, names in os.walk(short_tmp):
        for name in ("", *names):
            os.chown(os.path.join(path, name), uid, uid)
    folders = ["--submissions", str(short_tmp / "subs"), "--out", str(short_tmp / "out")]
    done = subprocess.run(
        [program, "-m", "labkit.instructor.gradebook.grade_cli", str(exercise), *folders],
        user=uid,
        group=uid,
        extra_groups=[],
        cwd=short_tmp,
        env={
            **plain_environment(),
            "PYTHONPATH": f"{short_tmp}/site:{plain_environment()['PYTHONPATH']}",
            "HOME": str(short_tmp),
            "LABKIT_HOME": str(short_tmp / "home"),
            "LABKIT_RUN": str(short_tmp / "run"),
        },
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stderr
    assert "one id, this user's" in done.stdout
    grades = table(short_tmp / "out" / "grades.csv")
    assert (grades["ann"]["status"], grades["ann"]["score"]) == ("ok", "5")
    # Her notebook has none of the exercise's cells, so it may be the wrong file.
    assert (grades["eve"]["status"], bool(grades["eve"]["undecided"])) == ("killed", True)


def test_a_cloned_exercise_gets_what_the_student_wrote(exercise: Path, tmp_path: Path) -> None:
    top = tmp_path / "submitted"
    shipped = (exercise / "solution.ipynb").read_bytes()
    untouched = (exercise / f"{tiny.NAME}.ipynb").read_bytes()
    partly = json.dumps(tiny.notebook(tiny.SUM, "# later")).encode()
    for student, notebook in (("ann", untouched), ("ben", partly)):
        hand_in(top, student, notebook)
        (top / student / tiny.NAME / "solution.ipynb").write_bytes(shipped)
    hand_in(top, "cat", shipped, name="solution.ipynb")
    hand_in(top, "dan", tiny.as_bytes(tiny.RIGHT))
    assert run(exercise, top, tmp_path / "out") == 0
    grades = table(tmp_path / "out" / "grades.csv")
    marks = {name: (row["status"], row["score"]) for name, row in grades.items()}
    assert marks == {
        "ann": ("blank", "0"),
        "ben": ("partial", "3"),
        "cat": ("unreadable", ""),
        "dan": ("ok", "5"),
    }
    review = (tmp_path / "out" / "needs-review.csv").read_text()
    assert "the exercise's own solution" in review
    assert "none of its cells" in review


def test_a_late_submission_with_its_own_module_and_seed_is_added(
    exercise: Path, tmp_path: Path
) -> None:
    out, late = tmp_path / "out", tmp_path / "late"
    hand_in(tmp_path / "first", "ann", tiny.as_bytes(tiny.RIGHT))
    (tmp_path / "first" / "ben").mkdir()
    work = json.dumps(tiny.notebook("import mine; record('sum', mine.SUM)", tiny.WORDS))
    hand_in(late, "ben", work.replace("seed = 3", "seed = 40").encode())
    (late / "ben" / tiny.NAME / "mine.py").write_text("SUM = 45")
    for submissions in (tmp_path / "first", late, tmp_path / "first"):
        assert run(exercise, submissions, out, "--seed", "each") == 0
    scores = {name: row["score"] for name, row in table(out / "grades.csv").items()}
    assert scores == {"ann": "5", "ben": "5"}
    assert list(table(out / "needs-review.csv")) == ["ann"]


@pytest.mark.id_range
@pytest.mark.busybox
@pytest.mark.usefixtures("exercise")
def test_the_sample_class_is_graded_and_shown(tmp_path):
    assert (
        main(["--sample", "--out", str(tmp_path)], Selection.from_environment()) == 2
    )  # it holds other files
    assert main(["--sample", "--out", str(tmp_path / "new")], Selection.from_environment()) == 0
    table = (tmp_path / "new/grades/grades.csv").read_text("utf-8-sig").splitlines()
    assert [row["score"] for row in csv.DictReader(table)] == ["0", "2", "2", "2", "7", "10"]
    with opened(tmp_path / "new/grades") as instructor:
        assert "Sample class" in instructor.html
        assert "Handed in late" in instructor.student("sample-late").text
        assert "as: sample-copied-1" in instructor.student("sample-copied-2").text
        feedback = instructor.student("sample-partly-right").follow("Student's report").text
    assert "the shop is repaired" in feedback
