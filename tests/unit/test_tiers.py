"""The tiers, shards and resumed runs lose no test, and a run reports skips and retries."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.plugins import skips, tiers, workers

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[2]
MODULE = """
import pathlib, pytest
def test_plain(): pass
@pytest.mark.quick
def test_quick(): pass
@pytest.mark.long
def test_long(): pass
@pytest.mark.slow
def test_slow(): pass
"""
FLAKY = """
import pathlib
def test_flaky():
    marker = pathlib.Path("ran-before")
    ran_before = marker.exists()
    marker.touch()
    assert ran_before
"""
SKIPPING = """
import pytest
def test_listed(): pytest.skip("no IPsec")
def test_other_message(): pytest.skip("no Helm")
@pytest.mark.skip(reason="no IPsec")
def test_unlisted(): pass
@pytest.mark.xfail
def test_known_failure(): assert False
"""
INTERRUPTING = """
import os, pathlib, signal, time, pytest
@pytest.fixture(scope="module")
def lab():
    yield
    time.sleep(7)  # execnet interrupts a worker 5 s after its controller has finished
    pathlib.Path("stopped").touch()
def test_ctrl_c(lab):
    os.kill(os.getppid(), signal.SIGINT)
    os.kill(os.getpid(), signal.SIGINT)
"""
NEIGHBOUR = """
import pathlib, time, pytest
@pytest.mark.parametrize("number", [1, 2, pytest.param(3, marks=pytest.mark.alone), 4])
def test_neighbours(number):
    own = pathlib.Path(f"running-{__name__}")
    own.touch()
    time.sleep(0.3)
    running = list(pathlib.Path().glob("running-*"))
    own.unlink()
    assert number != 3 or running == [own]
"""
COSTLY = """
import pytest
pytestmark = [pytest.mark.slow]
@pytest.mark.parametrize("case", [1, pytest.param(2, marks=pytest.mark.release)])
def test_case(case): pass
"""
LISTED_SKIP = '[[skip]]\ntests = "test_(listed|other)"\nmessage = "IPsec"\nreason = "r"'
FILES = {
    "pytest.ini": "[pytest]\nmarkers =\n quick\n long\n release\n slow\n",
    "tests/support/skips.toml": LISTED_SKIP,
    "tests/unit/test_unit.py": MODULE,
    "tests/unit/test_costly.py": COSTLY,
    "tests/lab/test_real.py": MODULE,
}


@pytest.fixture
def project(tmp_path: Path) -> Path:
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    return tmp_path


def run_pytest(project: Path, *args: str, statuses: tuple[int, ...] = (0, 1)) -> list[str]:
    command = [sys.executable, "-m", "pytest", "-q", "-rpfE", *args]
    environment = {
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTEST_PLUGINS": "xdist.plugin,tests.support.plugins.tiers,"
        "tests.support.plugins.scheduling,tests.support.plugins.skips",
        "PYTHONPATH": str(ROOT),
    }
    process = subprocess.run(
        command, cwd=project, env=environment, capture_output=True, text=True, check=False
    )
    assert process.returncode in statuses, process.stdout + process.stderr
    return process.stdout.splitlines()


def listed(lines: list[str], *outcomes: str) -> set[str]:
    return {line.split()[1].partition("/test_")[2] for line in lines if line.startswith(outcomes)}


def passed(project: Path, *args: str) -> set[str]:
    return listed(run_pytest(project, *args), "PASSED")


def test_the_tiers_run_every_test_once(project: Path) -> None:
    assert {tier: passed(project, "--tier", tier) for tier in tiers.TIERS} == {
        "quick": {"unit.py::test_plain", "unit.py::test_quick", "real.py::test_quick"},
        "long": {"unit.py::test_long", "real.py::test_long", "real.py::test_plain"},
        "slow": {"unit.py::test_slow", "real.py::test_slow", "costly.py::test_case[1]"},
        "release": {"costly.py::test_case[2]"},
    }


def test_a_tier_that_a_files_text_hides_is_refused(project: Path) -> None:
    hidden = "import pytest\n@getattr(pytest.mark, 'slow')\ndef test_it(): pass"
    (project / "tests/unit/test_hidden.py").write_text(hidden)
    run_pytest(project, "--tier=quick", statuses=(pytest.ExitCode.USAGE_ERROR,))


def test_a_directory_says_what_its_tests_need_and_mirrors_what_they_test() -> None:
    """Put a test of labkit/load that needs a lab into tests/lab/load: `make verify` looks there."""
    misplaced = []
    for path in ROOT.glob("tests/**/test_*.py"):
        need, *place = path.parent.relative_to(ROOT / "tests").parts
        subjects = [base.joinpath(*place[:2]) for base in (ROOT / "labkit", ROOT)]
        if need not in tiers.DEFAULT_TIERS or not any(map(Path.is_dir, subjects)):
            misplaced.append(str(path.relative_to(ROOT)))
    assert misplaced == []


@pytest.mark.parametrize(
    ("nodeid", "lesson"),
    [
        ("course/test_a.py::test_a[notebooks/07-volumes.ipynb]", "07"),
        ("course/test_a.py::test_a[0.10.0-27-unknown-cluster]", "27"),
        ("course/test_a.py::test_a[build-raft-0.6]", "build-raft"),
        ("browser/test_a.py::test_a[16.1]", "16"),
        ("course/test_a.py::test_a[0.10.0]", ""),
        ("course/test_07-a.py::test_a", ""),
        ("unit/test_a.py::test_a_seed[10]", ""),
    ],
)
def test_a_tests_parameters_name_its_lesson(nodeid: str, lesson: str) -> None:
    assert tiers.lesson_of(f"tests/{nodeid}") == lesson


def test_a_plan_selects_by_file_tier_and_lesson(project: Path) -> None:
    (project / "tests/course").mkdir()
    lessons = "import pytest\n@pytest.mark.parametrize('n', ['07', '08'])\ndef test_it(n): pass"
    (project / "tests/course/test_lessons.py").write_text(lessons)
    plan = [
        ["tests/course/test_lessons.py", "long", "08"],
        ["tests/unit/test_unit.py", "slow", None],
    ]
    (project / "plan").write_text(json.dumps(plan))
    assert passed(project, "--plan=plan") == {"lessons.py::test_it[08]", "unit.py::test_slow"}


def test_a_retry_names_the_flaky_test(project: Path) -> None:
    (project / "tests/test_flaky.py").write_text(FLAKY)
    run_pytest(project)
    lines = run_pytest(project, "--retry", "--last-failed")
    assert "FLAKY (a bug: passed only when retried): tests/test_flaky.py::test_flaky" in lines
    assert lines[-1] == "Skipped: nothing."


def test_shards_run_every_test_once(project: Path) -> None:
    first, second = passed(project, "--shard=1/2"), passed(project, "--shard=2/2")
    assert (len(first), len(second), len(first | second)) == (8, 2, 10)


def test_a_resumed_run_repeats_only_the_file_that_was_interrupted(project: Path) -> None:
    run_pytest(project, "--journal=journal", "--deselect=tests/lab/test_real.py::test_slow")
    names = ("plain", "quick", "long", "slow")
    assert passed(project, "--journal=journal") == {f"real.py::test_{name}" for name in names}


def test_a_skip_fails_unless_it_is_listed(project: Path) -> None:
    (project / "tests/test_skip.py").write_text(SKIPPING)
    (project / "tests/test_module.py").write_text("import pytest; pytest.importorskip('absent')")
    lines = run_pytest(project, "--listed-skips", "--continue-on-collection-errors")
    assert listed(lines, "FAILED", "ERROR") == {
        "module.py",
        "skip.py::test_other_message",
        "skip.py::test_unlisted",
    }


def test_a_test_that_runs_alone_has_no_neighbour(project: Path) -> None:
    files = ["tests/test_left.py", "tests/test_right.py"]
    for name in files:
        (project / name).write_text(NEIGHBOUR)
    assert (
        len(
            passed(project, "-p", "tests.support.plugins.workers", "-n2", "--dist=loadfile", *files)
        )
        == 8
    )


@pytest.mark.parametrize(("quota", "cores"), [("max", 16), ("250000", 2), ("50000", 1)])
def test_a_containers_quota_limits_the_cores(quota, cores, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr("os.sched_getaffinity", lambda _: set(range(16)))
    (tmp_path / "cpu.max").write_text(f"{quota} 100000\n")
    assert workers.usable_cores(tmp_path) == cores


def test_skips_are_summarized_by_reason() -> None:
    skipped = [
        ("tests/unit/host/test_a.py::test_a", "Skipped: no node\nmore"),
        ("tests/lab/test_b.py::test_b[a/b]", "Skipped: needs root"),
        ("tests/course/test_c.py", "Skipped: needs root"),
    ]
    assert skips.summarize_skips(skipped) == [
        "Skipped 3 (`pytest -rs` lists them):",
        "    2 in tests/course, tests/lab: needs root",
        "    1 in tests/unit: no node",
    ]


@pytest.mark.long
def test_ctrl_c_gives_the_workers_time_to_stop_their_labs(project):
    (project / "tests/test_interrupting.py").write_text(INTERRUPTING)
    run_pytest(project, "-n1", "tests/test_interrupting.py", statuses=(2,))
    assert (project / "stopped").exists()
