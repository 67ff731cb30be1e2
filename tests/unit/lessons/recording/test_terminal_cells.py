"""What Hand in offers for the work in a terminal, and where it puts that."""

import os
import random
import re
import shlex
import shutil
import subprocess
import sys
import time
from base64 import b64encode
from pathlib import Path

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import record
from labkit.client.selection import Selection
from labkit.lessons.checks.state.inventory import Item
from labkit.lessons.recording import repeat, typed_history
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.folder import stamps
from labkit.lessons.recording.terminal_cells import TerminalWork
from labkit.lessons.recording.typed_history import read_history, record_typed
from labkit.lessons.recording.unsaved_work import SavedNotebook

OWNER = "history:test"
CELLS = {
    "setup": "%lab begin",
    "file": "%%writefile pod.yaml && kubectl apply -f pod.yaml\nbroken",
    "blank": "# YOUR CODE",
    "hang": "%kubectl exec web -- hang",
    "end": "%check",
}


@pytest.fixture(autouse=True)
def directory(short_tmp, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    (short_tmp / "work").mkdir()
    monkeypatch.chdir(short_tmp / "work")


def ran(cell_id, source="", request="", *, has_failed=False, stamps=()):
    step, source = str(time.time_ns()), source or CELLS[cell_id]
    details = {"run": {"source": source, "at": time.time()}}
    details |= {"request": {"command": source, "request": request}} if request else {}
    details["effect"] = {"has_failed": has_failed, "stamps": dict(stamps)}
    for kind, detail in details.items():
        record.add(
            record.OwnershipEntry(OWNER, step, kind, "", cell_id, "", detail),
            paths=LabPaths.from_environment(),
        )


def typed(*lines, status=0, meanwhile=lambda: None, report=lambda _: None, objects=()):
    def run(selection):
        meanwhile()
        report(selection)
        return status

    for line in lines:
        parsed = CommandLine(shlex.split(line))
        record_typed(
            OWNER,
            Path.cwd(),
            parsed,
            run,
            Selection.from_environment(),
            is_installed=True,
            objects=objects,
        )


def offered(cells=CELLS):
    history = read_history(OWNER, LabPaths.from_environment(), "\n".join(cells.values()))
    return TerminalWork(history, SavedNotebook("a", time.time(), cells), (), Path.cwd()).offered


def last_lines(cells=CELLS):
    return [f"{above}: {code.splitlines()[-1].strip()}" for above, code in offered(cells)]


def test_commands_keep_their_order_and_their_repetitions():
    for cell_id in ("setup", "blank", "end"):
        ran(cell_id)
    typed("docker stop a")
    typed("docker stpo a", "kubectl wait pod/a", status=1)
    ran("file")
    typed("compose up", "compose up")
    ran("setup")
    assert last_lines() == ["setup: %docker stop a", "file: %compose up", "file: %compose up"]


def test_a_cell_that_ran_again_after_a_command_is_copied_once():
    ran("hang", request="POST /exec")
    typed("kubectl delete pod web")
    ran("hang", request="POST /exec")
    assert last_lines() == ["hang: %kubectl delete pod web", f"hang: {CELLS['hang']}"]
    included = CELLS | {f"new-{n}": code for n, (_, code) in enumerate(offered())}
    assert offered(included) == []
    typed("kubectl delete pod web")
    assert last_lines(included) == ["new-1: %kubectl delete pod web"]


def test_a_cell_that_ran_again_after_a_copy_follows_that_copy():
    ran("file", request="POST /pods")
    typed("kubectl create secret generic key")
    for cell_id in ("hang", "file", "hang"):
        ran(cell_id, request="POST /pods")
    assert offered()[1:] == [("hang", CELLS["file"]), ("hang", CELLS["hang"])]


def sent(line, *requests):
    """Type a command of labkit's own client, which reports each "METHOD PATH NAME"."""

    def report(selection):
        step = selection.cell_run.rpartition("/")[2]
        for text in requests:
            request, _, name = text.rpartition(" ")
            detail = {"command": f"%{line}", "request": request}
            record.add(
                record.OwnershipEntry(OWNER, step, "request", "", "", name, detail),
                paths=LabPaths.from_environment(),
            )

    typed(line, report=report)


@pytest.fixture
def on_terminal(monkeypatch):
    monkeypatch.setattr(typed_history, "stream", lambda *_: "terminal")


@pytest.mark.usefixtures("on_terminal")
@pytest.mark.parametrize(
    ("line", "is_offered"),
    [
        ("docker exec -u 0 web cat /etc/hosts", False),
        ("kubectl -n a exec deploy/web -- wget -qO- localhost:8080/orders", False),
        ("compose exec web env", False),
        ("docker exec web env rm /lock", True),
        ("docker exec web wget -qO- --post-data tea localhost/orders", True),
        ("docker exec web wget -qO page localhost", True),
        ("docker exec cat rm /lock", True),
        ("kubectl exec web -- sh -c 'cat a > b'", True),
    ],
)
def test_a_command_that_only_looked_is_left_out(line, is_offered):
    typed(line, "docker stop a")
    assert len(offered()) == 1 + is_offered


@pytest.mark.usefixtures("on_terminal")
def test_after_a_lower_mark_a_command_that_only_looked_is_offered_too():
    typed("docker exec web wget -qO- localhost/visits")
    saved = SavedNotebook("a", time.time(), CELLS)
    work = TerminalWork(
        read_history(OWNER, LabPaths.from_environment()),
        saved,
        (),
        Path.cwd(),
        with_overwritten=True,
    )
    assert (offered(), len(work.offered), work.has_second_offer) == ([], 1, True)


RUN = "POST /containers/create a", "POST /containers/a/start a"
REMOVAL = "docker rm -f a", "DELETE /containers/a a"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"


def test_an_attempt_that_was_undone_is_left_out():
    sent("docker run -d --name a wrong", *RUN)
    sent(*REMOVAL)
    sent("kubectl create deployment b --image wrong", f"POST {DEPLOYMENTS} b")
    sent("kubectl rollout status deployment/b")
    sent("kubectl delete deployment b", f"DELETE {DEPLOYMENTS}/b b")
    sent("docker run -d --name a right", *RUN)
    assert last_lines() == ["setup: %docker run -d --name a right"]


@pytest.mark.parametrize(
    ("first", "between", "last"),
    [
        ("docker run --name a -v data:/data seed", "", "docker run --name a right"),
        ("docker run --name a wrong", "docker commit a image", "docker run --name a right"),
        ("docker run --name a client", "", ""),
    ],
)
def test_a_removed_container_that_may_have_done_its_work_is_offered(first, between, last):
    sent(first, *RUN)
    if between:
        sent(between, "POST /commit image")
    sent(*REMOVAL)
    if last:
        sent(last, *RUN)
    assert last_lines()[0] == f"setup: %{first}"


def test_a_run_that_failed_is_superseded():
    ran("hang", has_failed=True)
    typed("kubectl run web")
    ran("hang", request="POST /exec")
    assert last_lines() == ["setup: %kubectl run web"]


def test_a_command_that_the_student_has_moved_to_a_cell_is_not_offered():
    typed("kubectl exec web -- hang")
    assert offered() == []


def test_a_mistake_comes_with_its_removal_by_a_deleted_cell():
    typed("docker create --name a wrong")
    ran("deleted", "%docker rm a", "DELETE /containers/a")
    assert last_lines() == ["setup: %docker create --name a wrong", "setup: %docker rm a"]


def test_each_command_has_its_version_of_a_file_and_the_last_version_stays():
    for text in ("first try\n", "repaired\n"):
        Path("pod.yaml").write_text(text)
        typed("kubectl apply -f pod.yaml")
    places, (final, first, second) = zip(*offered(), strict=True)
    assert (set(places), final) == ({"file"}, "%%writefile pod.yaml\nrepaired\n")
    assert ("first try" in first, "repaired" in second) == (True, True)


def test_a_comment_above_writefile_is_no_edit_of_the_file():
    Path("pod.yaml").write_text("broken\n")
    assert offered(CELLS | {"file": f"# YOUR CODE\n{CELLS['file']}"}) == []


def test_every_record_is_encrypted_and_survives_a_restart(short_tmp):
    Path("app.py").write_text("password = 'in the file'")
    typed("docker run db serve --unusual hunter2", "docker build .")
    Path("app.py").unlink()
    stored = b"".join(path.read_bytes() for path in short_tmp.rglob("*") if path.is_file())
    assert b"hunter2" not in stored
    assert b64encode(b"password = 'in the file'") not in stored
    shutil.rmtree(short_tmp / "run")
    (_, run), (_, build) = offered()
    assert "hunter2" in run
    assert "in the file" in build


def test_a_command_whose_key_is_lost_is_named(short_tmp):
    typed("docker stop a")
    (short_tmp / "home/typed-commands/store.key").unlink()
    work = TerminalWork(
        read_history(OWNER, LabPaths.from_environment()),
        SavedNotebook("a", 0, CELLS),
        (),
        Path.cwd(),
    )
    assert (work.offered, len(work.omissions)) == ([], 1)


def test_a_content_is_stored_once(short_tmp):
    Path("data").write_bytes(random.Random(0).randbytes(300_000))
    typed(*["compose up"] * 20)
    assert sum(path.stat().st_size for path in short_tmp.glob("home/typed-commands/*")) < 450_000


def test_later_files_are_absent_where_a_command_could_have_read_them():
    for name in ("k8s/a.yaml", "site/index.html"):
        Path(name).parent.mkdir()
        Path(name).write_text("first")
    web = Item("container", "1", "web", binds=(os.path.abspath("site"),))
    typed("kubectl apply -f k8s", "docker exec web reload", "docker stop web", objects=[web])
    Path("k8s/new").mkdir()
    for name in ("k8s/b.yaml", "k8s/new/c.yaml", "site/index.html", "site/draft", "notes"):
        Path(name).write_text("later")
    assert [re.findall(r"as_typed\((.*)\):", code) for _, code in offered()] == [
        ["absent=['k8s/b.yaml', 'k8s/new']"],
        ['absent=[\'site/draft\'], files={\'site/index.html\': """first"""}'],
        [],
    ]


def test_an_edit_of_what_a_command_wrote_follows_that_command():
    typed("docker cp web:/conf conf", meanwhile=lambda: Path("conf").write_text("copied"))
    Path("conf").write_text("edited since")
    assert last_lines() == ["setup: %docker cp web:/conf conf", "setup: edited since"]


def test_a_file_that_was_saved_while_a_cell_ran_is_not_left_to_that_cell():
    for name in ("pod.yaml", "mine.yaml"):
        Path(name).write_text("broken")
    ran("file", stamps=stamps(Path.cwd()))
    typed("kubectl apply -f pod.yaml -f mine.yaml")
    ((_, code),) = offered()
    assert re.findall(r"'(\S+)': ", code) == ["mine.yaml"]


def test_a_build_ends_before_the_cell_that_overlapped_it():
    typed("docker build -t a .", meanwhile=lambda: ran("hang"))
    assert last_lines() == ["setup: %docker build -t a ."]


def test_a_command_that_may_wait_for_a_later_step_ends_where_it_did():
    def meanwhile():
        typed("docker stop a")
        ran("hang")

    typed("docker wait a", meanwhile=meanwhile)
    typed("docker rm a")
    lines = [re.sub(r"\(.*", "", line) for line in last_lines()]
    assert lines == [
        "setup: repeat.command",
        "setup: %docker stop a",
        "hang: repeat.finish",
        "hang: %docker rm a",
    ]


@pytest.mark.parametrize("is_graded", [False, True])
def test_a_block_sees_the_directory_as_it_was_and_keeps_its_own_results(is_graded, monkeypatch):
    monkeypatch.setenv("LABKIT_GRADING", "1" if is_graded else "")
    Path("later").mkdir()
    for name in ("file", "later/draft"):
        Path(name).write_text("current")
    with repeat.as_typed(files={"file": "old", "gone": "old"}, absent=["later"]):
        assert sorted(os.listdir()) == ["file", "gone"]
        assert (Path.cwd().name, Path("file").read_text()) == ("work", "old")
        Path("result").write_text("new")
    files = {str(path): path.read_text() for path in Path().rglob("*") if path.is_file()}
    assert files == {"file": "current", "later/draft": "current", "result": "new"}


def test_a_kill_leaves_the_students_files_as_they_are(short_tmp):
    for name in ("file", "draft"):
        Path(name).write_text("current")
    script = (
        "import os; from labkit import repeat\n"
        "with repeat.as_typed(files={'file': 'old'}, absent=['draft']): os.kill(os.getpid(), 9)"
    )
    environment = {**os.environ, "TMPDIR": str(short_tmp)}
    assert subprocess.call([sys.executable, "-c", script], env=environment) == -9
    files = {path.name: path.read_text() for path in Path().iterdir()}
    assert files == {"file": "current", "draft": "current"}


def test_the_commands_that_an_earlier_release_recorded_are_offered():
    for line in ("%compose up", "%compose up", "!labkit chaos heal", "%compose up"):
        detail = {"command": line, "directory": "my app", "request": "POST /"}
        record.add(
            record.OwnershipEntry(OWNER, "", "request", "", "", "", detail),
            paths=LabPaths.from_environment(),
        )
    assert last_lines() == ["setup: %compose up", "setup: %lab chaos heal", "setup: %compose up"]
    assert "cwd='my app'" in offered()[0][1]
    assert offered(CELLS | {str(n): code for n, (_, code) in enumerate(offered())}) == []
