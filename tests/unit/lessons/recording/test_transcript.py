"""What a transcript stores of commands and files, and the notebook that repeats it."""

import errno
import os
import random
import re
import shlex
import shutil
import subprocess
import sys
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit import repeat
from labkit.base.errors import Conflict
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import record
from labkit.client.ownership.files import stamp
from labkit.client.selection import Selection
from labkit.grading.replay.transcript_notebook import TranscriptNotebook
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.state.inventory import Item
from labkit.lessons.recording import folder, lesson_transcript, restore
from labkit.lessons.recording import transcript as transcript_module
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.lesson_transcript import LessonTranscript, record_typed
from labkit.lessons.recording.recorded_ids import RecordedIds
from labkit.lessons.recording.typed_cells import missing_commands
from tests.lab.grading import tiny


@pytest.fixture(autouse=True)
def directory(short_tmp, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(short_tmp / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    monkeypatch.setenv("LABKIT_ANSWERS", str(short_tmp / "answers.json"))
    monkeypatch.setenv("KUBE_EDITOR", "vi")
    monkeypatch.setattr(restore, "_replays", [])
    tiny.write_exercise(short_tmp / "author")
    (short_tmp / tiny.NAME).mkdir()
    monkeypatch.chdir(short_tmp / tiny.NAME)


def transcript():
    return LessonTranscript(tiny.NAME, Path.cwd(), LabPaths.from_environment())


def ran(source, cell_id="own", meanwhile=lambda: None, **end):
    step = transcript().begin_step("cell", source=source, cell_id=cell_id, pasted=[])
    meanwhile()
    transcript().add("end", id=step, **{"status": 0, "cwd": ".", **end})
    transcript().snapshot(by=step)


def typed(*lines, status=0, meanwhile=lambda: None):
    def run(_selection):
        meanwhile()
        return status

    for line in lines:
        parsed, selection = CommandLine(shlex.split(line)), Selection.from_environment()
        assert record_typed(transcript(), parsed, run, selection, is_replayed=True) == status


def built():
    exercise = Exercise.load(Path.cwd().parent / "author" / tiny.NAME)
    paths = {str(Path.cwd()): "/student/x"}
    return TranscriptNotebook(exercise, transcript().with_contents(), paths)


def steps():
    """Return the last line of each cell after the exercise's setup."""
    lines = [cell["source"].splitlines()[-1].strip() for cell in built().cells]
    return [line for line in lines[lines.index(tiny.IMPORT) + 1 :] if "enter(" not in line]


def tree(root):
    return {name: folder.read_version(root, name) for name in folder.work_paths(root)}


def replay(monkeypatch, **names):
    """Run the transcript's cells in an empty directory, and return that."""
    cells, root = built().cells, Path.cwd().parent / "replay"
    root.mkdir()
    with monkeypatch.context() as patch:
        patch.setenv("LABKIT_GRADING", "1")
        patch.chdir(root)
        for cell in cells:
            exec(cell["source"], names)
    return root


def test_every_step_keeps_its_place_also_a_failed_or_overwritten_one():
    ran("%docker create --name a wrong")
    typed("docker start a", status=1)
    typed("docker ps", "docker rm a")
    ran("%docker create --name a right")
    typed("docker start a", "docker start a")
    assert steps() == [
        "%docker create --name a wrong",
        "%docker start a",
        "$ docker ps",
        "%docker rm a",
        "%docker create --name a right",
        "%docker start a",
        "%docker start a",
    ]


def test_only_what_changed_nothing_is_left_out():
    ran("x = (", is_idle=True)
    ran("%hint", is_idle=True)
    for source in ("%lab status", "%docker logs -f a", "%docker restart a"):
        ran(source, "labkit-panel")
    ran("%lab drill incident volumes --again", "labkit-panel")
    ran("%check --level 3", "labkit-panel", is_idle=False)
    assert steps() == ["%docker restart a", "%lab drill incident volumes --again", "%check"]


def test_the_last_check_is_judged_before_a_cleanup():
    for score in (1, 2):
        typed(f"docker volume create v{score}")
        transcript().add("check", score=score)
    typed("docker volume prune -af")
    assert steps()[1:] == ["%docker volume create v2", "%check", "%docker volume prune -af"]


def test_a_given_cell_runs_as_it_was_handed_out():
    ran("seed = 3")
    ran("x = 1")
    sources = [cell["source"] for cell in built().cells]
    assert (sources.count("seed = 3"), sources.index(tiny.IMPORT) < sources.index("x = 1")) == (
        1,
        True,
    )


def test_a_command_that_may_wait_for_a_later_step_ends_where_it_did():
    def meanwhile():
        typed("docker stop a")
        ran("x = 1")

    typed("docker wait a", meanwhile=meanwhile)
    typed("docker build -t a .", meanwhile=lambda: ran("x = 2"))
    assert [re.sub(r"\(.*", "", line) for line in steps()] == [
        "repeat.command",
        "%docker stop a",
        "x = 1",
        "repeat.finish",
        "%docker build -t a .",
        "x = 2",
    ]


def test_each_step_sees_the_files_with_their_modes_and_links_as_they_were(monkeypatch):
    expected, seen = [], []

    def look():
        ran("look()")
        expected.append(tree(Path.cwd()))

    Path("app/empty").mkdir(parents=True)
    Path("app/run.sh").write_bytes(b'echo """ \\ {a}\r\n')
    Path("image").write_bytes(bytes(range(256)))
    look()
    Path("app/run.sh").chmod(0o750)
    Path("start").symlink_to("app/run.sh")
    look()
    shutil.rmtree("app")
    Path("app").write_text("now a file")
    Path("image").write_text("")
    look()
    replay(monkeypatch, look=lambda: seen.append(tree(Path.cwd())))
    assert seen == expected


def test_a_digest_that_was_pasted_into_a_file_becomes_the_replays(monkeypatch):
    def lab_with(digest):
        return {digest: Item("digest", digest, "localhost/shop:2")}

    students, replays = "a1" * 32, "b2" * 32
    inventory = lab_with(students)
    monkeypatch.setattr(lesson_transcript, "selected_inventory", lambda _: inventory)
    Path("pod.yaml").write_text(f"image: localhost/shop@sha256:{students}\n")
    typed("kubectl apply -f pod.yaml")
    cells = built().cells
    holders = [output["metadata"] for cell in cells for output in cell.get("outputs", ())]
    ids = RecordedIds(holders[0]["labkit"]["pasted"], lambda: lab_with(replays))
    code = "".join(ids.rewrite(cell["source"]) for cell in cells)
    assert f"shop@sha256:{replays}" in code
    assert students not in code


def test_a_steps_own_output_stays_and_what_was_saved_meanwhile_arrives(monkeypatch):
    def meanwhile():
        Path("token").write_text("the student's")
        Path("notes").write_text("saved meanwhile")

    ran("Path('token').write_text('the replay\\'s')", meanwhile=meanwhile)
    files = {path.name: path.read_text() for path in replay(monkeypatch, Path=Path).iterdir()}
    assert files == {"token": "the replay's", "notes": "saved meanwhile"}


def test_a_new_kernel_keeps_the_context_that_a_given_cell_has_selected(monkeypatch):
    shell = SimpleNamespace(user_ns={"kept": 1, "stale": 2}, user_ns_hidden={})
    monkeypatch.setattr("IPython.get_ipython", lambda: shell)
    monkeypatch.setenv("DOCKER_HOST", "unix:///run/labkit/docker.sock")
    monkeypatch.setenv("DOCKER_CONTEXT", "default")
    restore._replays.append(restore._Replay(Path.cwd(), dict(os.environ)))
    ran("x = 1")
    engine = {"DOCKER_HOST": "", "DOCKER_CONTEXT": "manager-1"}
    transcript().add("kernel", names=["kept"], variables=[], engine=engine)
    Path("edited").write_text("after the restart")
    transcript().snapshot()
    Path("edited").unlink()
    exec(built().cells[-1]["source"], shell.user_ns)
    assert shell.user_ns.keys() & {"kept", "stale"} == {"kept"}
    assert engine.items() <= os.environ.items()
    assert Path("edited").read_text() == "after the restart"


def test_a_transcript_overwrites_nothing_outside_the_sandbox():
    Path("file").write_text("mine")
    for call in (repeat.begin, lambda: repeat.write("file", "old"), lambda: repeat.remove("file")):
        with pytest.raises(Conflict, match="would overwrite"):
            call()
    assert Path("file").read_text() == "mine"


def test_what_cannot_be_recorded_is_named(monkeypatch):
    Path("big").write_bytes(bytes(folder.MAX_FILE_BYTES + 1))
    Path("away").symlink_to("/etc/passwd")
    Path("vendor/lib").mkdir(parents=True)
    for name in ("vendor/lib/a", "vendor/lib/b", "z.py"):
        Path(name).write_text(name)
    monkeypatch.setattr(transcript_module, "MAX_FILES", 6)
    ran("x = 1")
    names = ["away", "big", "vendor/lib/b"]
    assert built().omissions == [f"the file {name} was not recorded" for name in names]


def test_outside_the_exercises_directory_only_named_files_are_recorded(short_tmp, monkeypatch):
    monkeypatch.chdir(short_tmp)
    for name in ("diary", "pod.yaml"):
        Path(name).write_text(name)
    typed("kubectl apply -f pod.yaml")
    assert list(transcript().contents().values()) == [b"pod.yaml"]


def test_every_record_is_encrypted_and_survives_a_restart(short_tmp):
    Path("app.py").write_text("password = 'in the file'")
    typed("docker run db serve --unusual hunter2", "docker build .")
    Path("app.py").unlink()
    stored = b"".join(path.read_bytes() for path in short_tmp.rglob("*") if path.is_file())
    assert b"hunter2" not in stored
    assert b64encode(b"password = 'in the file'") not in stored
    shutil.rmtree(short_tmp / "run", ignore_errors=True)
    run, build = missing_commands(transcript(), "")
    assert ("hunter2" in run, "in the file" in build) == (True, True)
    assert missing_commands(transcript(), run) == [build]


def test_a_content_is_stored_once():
    for name in range(10):
        Path(f"copy-{name}").write_bytes(random.Random(0).randbytes(300_000))
        typed("compose up")
    assert transcript().path.stat().st_size < 450_000


def test_a_full_disk_costs_only_the_step_that_meets_it(monkeypatch, capsys):
    def fail(_descriptor):
        raise OSError(errno.ENOSPC, "No space left on device")

    typed("docker stop a")
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", fail)
        typed("docker system prune -f")
    assert "cannot record this" in capsys.readouterr().err
    typed("docker stop b")
    assert steps() == ["%docker stop a", "%docker stop b"]


def test_a_line_that_a_kill_has_cut_off_costs_only_itself():
    typed("docker stop a")
    os.truncate(transcript().path, transcript().path.stat().st_size - 20)
    typed("docker stop b")
    first, second = steps()
    assert ("docker stop a" in first, "status=None" in first) == (True, True)
    assert second == "%docker stop b"


def test_writers_who_begin_together_lose_nothing():
    def write(number):
        transcript().begin()
        transcript().add("cell", id=number, source="x" * 100_000)

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(write, range(24)))
    start, *cells = transcript().entries()
    assert (start["kind"], sorted(cell["id"] for cell in cells)) == ("start", list(range(24)))


def test_the_history_of_0_11_goes_on_in_the_transcript(monkeypatch):
    for name in ("given", "edited"):
        Path(name).write_text(name)
    restart = {"at": 3.0, "run": "", "incident": "volumes"}
    for step, kind, detail in [
        ("a", "run", {"source": "x = 1", "at": 1.0}),
        ("a", "effect", {"stamps": {"edited": "an earlier version"}}),
        ("pause", "effect", {"stamps": {"edited": stamp("edited")}}),
        ("b", "restart", restart),
    ]:
        entry = record.OwnershipEntry(f"history:{tiny.NAME}", step, kind, "", "", "", detail)
        record.add(entry, paths=LabPaths.from_environment())
    ran("x = 2")
    code = "\n".join(cell["source"] for cell in built().cells)
    order = [
        "write('given'",
        "x = 1",
        "write('edited'",
        "%lab drill incident volumes --again",
        "x = 2",
    ]
    assert re.findall("|".join(map(re.escape, order)), code) == order


@pytest.mark.parametrize("is_graded", [False, True])
def test_a_block_sees_the_directory_as_it_was_and_keeps_its_own_results(is_graded, monkeypatch):
    monkeypatch.setenv("LABKIT_GRADING", "1" if is_graded else "")
    Path("later").mkdir()
    for name in ("file", "later/draft"):
        Path(name).write_text("current")
    with repeat.as_typed(files={"file": "old", "gone": "old"}, absent=["later"]):
        assert sorted(os.listdir()) == ["file", "gone"]
        assert (Path.cwd().name, Path("file").read_text()) == (tiny.NAME, "old")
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
