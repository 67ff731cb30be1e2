"""`make verify` selects what a change can affect, and `--record` sees what a test uses."""

import subprocess
from pathlib import Path

import pytest

from tests.support.project import PATTERN_FROM, Import, Project, find_imports
from tests.support.record import Entry, Group, read_record
from tests.tools.selection import COSTLY_BUDGET_S, Choice, Selector, within_budget
from tests.tools.verify import changed_files, describe
from tests.unit.test_tiers import run_pytest

pytestmark = pytest.mark.long

ROOT = Path(__file__).resolve().parents[2]
MARKS, DOCS = "tests/unit/test_marks.py", "tests/unit/test_docs.py"
RUN, WALK = "tests/lab/engine/test_run.py", "tests/browser/test_walk.py"
CHAPTERS = "tests/course/notebooks/test_chapters.py"
IMPORTS = [
    Import(MARKS, "labkit/marks/lateness.py", is_at_top=True),
    Import("labkit/marks/lateness.py", "labkit/marks/table.py", is_at_top=True),
    Import("labkit/engine/daemon.py", "labkit/engine/limits.py", is_at_top=True),
    Import("labkit/engine/daemon.py", "labkit/marks/table.py", is_at_top=False),
    Import("labkit/engine/limits.py", "labkit/engine/new.py", is_at_top=False),
]
RECORD = {
    MARKS: Entry([Group("quick", "", 1, 1)]),
    DOCS: Entry([Group("quick", "", 1, 1)], ["docs/views.md"]),
    RUN: Entry([Group("long", "", 1, 9)], ["labkit/engine/daemon.py"]),
    WALK: Entry([Group("long", "", 1, 9)], ["labkit/views/raft.py"]),
    CHAPTERS: Entry(
        [Group("slow", "07", 1, 60), Group("slow", "08", 1, 60)], ["notebooks/*.ipynb"]
    ),
}
OTHER_FILES = [
    "labkit/views/raft.py",
    "labkit/views/raft.js",
    "labkit/views/by_name.py",
    "docs/views.md",
    "docs/new.md",
    "tests/lab/conftest.py",
]


def git(root, *args):
    subprocess.run(
        ["git", "-c", "user.name=t", "-c", "user.email=t@t", *args], cwd=root, check=True
    )


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.fixture
def root(tmp_path):
    git(tmp_path, "init", "-q", "-b", "main")
    return tmp_path


@pytest.fixture
def select(root):
    files = {*RECORD, *OTHER_FILES, *(file for edge in IMPORTS for file in edge[:2])}
    files |= {str(Path(file).with_name("__init__.py")) for file in files if file.endswith(".py")}
    write(root, dict.fromkeys(files, ""))

    def select(changed, record=RECORD):
        choices = Selector(Project(root, IMPORTS), record).choose([changed])
        return {f"{choice.file}{choice.lesson or ''}" for choice in choices}

    return select


@pytest.mark.parametrize(
    ("changed", "tests"),
    [
        pytest.param("labkit/marks/table.py", {MARKS}, id="imported, but not by a function"),
        pytest.param("labkit/marks/__init__.py", {MARKS}, id="a package"),
        pytest.param("labkit/engine/limits.py", {RUN}, id="imported by what was recorded"),
        pytest.param("labkit/engine/new.py", {RUN}, id="new, and imported by a function"),
        pytest.param("labkit/views/by_name.py", {WALK}, id="new, and imported by nobody"),
        pytest.param("labkit/views/raft.js", {WALK}, id="data beside code"),
        pytest.param("labkit/jupyter/labextension/a.js", {WALK}, id="installed"),
        pytest.param("docs/views.md", {DOCS}, id="a page"),
        pytest.param("docs/new.md", {DOCS}, id="a new page"),
        pytest.param("notebooks/07-volumes.ipynb", {f"{CHAPTERS}07"}, id="a chapter"),
        pytest.param("tests/lab/conftest.py", {RUN}, id="fixtures"),
        pytest.param(RUN, {RUN}, id="a test"),
        pytest.param(
            "native/shim.c", {MARKS, DOCS, RUN, WALK, f"{CHAPTERS}07", f"{CHAPTERS}08"}, id="C"
        ),
    ],
)
def test_a_change_selects_the_tests_that_it_can_affect(select, changed, tests):
    assert select(changed) == tests


@pytest.mark.parametrize(
    "entry",
    [
        pytest.param(None, id="a new file"),
        pytest.param(Entry([Group("long", "", 1, None)]), id="never run"),
        pytest.param(Entry([Group("long", "", 1, 9)], ["labkit/moved.py"]), id="outdated"),
    ],
)
def test_a_test_without_a_current_record_runs_after_any_change_of_the_code(select, entry):
    record = {file: entry for file, entry in {**RECORD, RUN: entry}.items() if entry}
    assert select("labkit/marks/table.py", record) == {MARKS, RUN}


@pytest.mark.parametrize("seconds", [None, 1])
def test_a_distant_costly_test_is_named_as_left(select, root, seconds):
    record = {**RECORD, RUN: Entry([Group("slow", "", 1, seconds)], ["labkit/marks/table.py"])}
    choices = Selector(Project(root, IMPORTS), record).choose(["labkit/marks/table.py"])
    taken, left = within_budget(choices, workers=1)
    assert ([choice.file for choice in taken], [choice.file for choice in left]) == ([MARKS], [RUN])


def test_costly_tests_run_nearest_first_within_a_budget_and_the_rest_is_named():
    def choice(name, tier, **options):
        return Choice(f"tests/lab/{name}", tier, "", COSTLY_BUDGET_S, "use it", **options)

    far, near = choice("far", "release"), choice("near", "slow", nearness=2)
    own, long = choice("own", "slow", is_own=True), choice("long", "long")
    taken, left = within_budget([far, near, own, long], workers=1)
    assert (set(taken), left) == ({near, own, long}, [far])
    guard = choice("guard", "release", nearness=2)
    assert within_budget([near, guard], workers=0) == ([guard], [near])
    assert describe(taken, left) == [
        "    3 of the test files use it",
        "        lab/long, lab/near, lab/own",
        "Left to a release or the nightly run, unless you give ARGS=--all: about 4 min",
        "        lab/far",
    ]


def test_the_difference_has_commits_edits_new_files_and_both_names_of_a_move(root):
    write(root, {"kept": "1", "edited": "2", "old": "3"})
    git(root, "add", ".")
    git(root, "commit", "-qm", "base")
    git(root, "switch", "-qc", "work")
    git(root, "mv", "old", "moved")
    git(root, "commit", "-qm", "move")
    write(root, {"edited": "4", "new file": "5"})
    assert changed_files(root, "main") == ["edited", "moved", "new file", "old"]
    with pytest.raises(SystemExit, match="Cannot compare with absent"):
        changed_files(root, "absent")


SANDBOX = """
import os, signal, sys
if not os.fork():
    os.closerange(3, 1024)
    import limits
    os.kill(os.getpid(), signal.SIGKILL)
os.wait()
"""
RECORDED = {
    "pytest.ini": "[pytest]\npythonpath = labkit",
    "labkit/limits.py": "",
    "labkit/sandbox.py": SANDBOX,
    "labkit/view.py": "def draw():\n    pass",
    "tests/lab/test_sandbox.py": """import subprocess, sys
def test_it(): subprocess.run([sys.executable, "-m", "sandbox"], cwd="labkit", check=True)""",
    "tests/unit/test_first.py": "def test_it(): __import__('view').draw()",
    "tests/unit/test_second.py": "def test_it(): __import__('view').draw()",
    "tests/unit/test_docs.py": """import pathlib
PAGES = [page.read_text() for page in pathlib.Path("docs").absolute().iterdir()]
def test_it(): pass""",
    **{f"docs/{number}.md": "" for number in range(PATTERN_FROM)},
}


def test_a_record_sees_a_killed_fork_a_module_that_was_loaded_before_and_data(root):
    write(root, {**RECORDED, "tests/support/.keep": "", ".gitignore": "__pycache__"})
    options = ("-ptests.support.plugins.recording", "--record", "-n1", "--tier=quick,long")
    run_pytest(root, *options, statuses=(0,))
    record = read_record(root)
    assert {Path(file).stem: entry.used for file, entry in record.items()} == {
        "test_sandbox": ["labkit/limits.py", "labkit/sandbox.py"],
        "test_first": ["labkit/view.py"],
        "test_second": ["labkit/view.py"],
        "test_docs": ["docs/*.md"],
    }
    [(tier, lesson, tests, seconds)] = record["tests/lab/test_sandbox.py"].groups
    assert (tier, lesson, tests, seconds is None) == ("long", "", 1, False)


def test_this_projects_record_follows_a_change_into_the_daemon_and_no_further():
    selector = Selector(Project(ROOT, find_imports(ROOT)), read_record(ROOT))

    def reason(changed):
        reasons = {choice.file: choice.reason for choice in selector.choose([changed])}
        return reasons.get("tests/lab/daemon/api/test_docker_client.py", "")

    assert reason("labkit/host/engine/process/limits.py").startswith("used ")
    assert not reason("labkit/instructor/gradebook/marks/lateness.py").startswith("used ")
