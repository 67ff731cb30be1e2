"""One real sandbox, seen from its cells: what docs/security.md and docs/grading.md promise.

The tests share it and run in order: the last ones end it, and then its zygote.
"""

import os
import signal
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from labkit.base.errors import Unavailable
from labkit.base.polling import wait_until
from labkit.client.selection import Selection
from labkit.grading.sandbox.lab import LabFactory
from labkit.grading.sandbox.launcher import Zygote
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import Attachment

from . import tiny
from .conftest import processes_of

pytestmark = [pytest.mark.quick, pytest.mark.namespaces, pytest.mark.user_namespaces]

PRELUDE = """
import os, resource, signal, socket, stat, subprocess
from pathlib import Path
from labkit.base.lab.paths import LabPaths

uplink = f"lk-{LabPaths.from_environment().instance}"
routes = lambda: Path("/proc/net/route").read_text().splitlines()[1:]
status = dict(line.rstrip().partition(":\\t")[::2] for line in open("/proc/self/status"))
answers = Path(os.environ["LABKIT_ANSWERS"])
is_read_only = lambda path: bool(os.statvfs(path).f_flag & os.ST_RDONLY)
size = lambda path: os.statvfs(path).f_blocks * os.statvfs(path).f_frsize
can_write = lambda path: os.access(path, os.W_OK)
"""
PROPERTIES = {
    "it is root of its own": "os.getresuid() == os.getresgid() == (0, 0, 0)",
    "it has no capabilities": "int(status['CapEff'], 16) == int(status['CapBnd'], 16) == 0",
    "it gains no privileges": "status['NoNewPrivs'] == '1'",
    "it sees only itself and its reaper": (
        "sorted(filter(str.isdecimal, os.listdir('/proc'))) == ['1', '2']"
    ),
    "it cannot inspect its reaper": "not os.access('/proc/1/environ', os.R_OK)",
    "it has no open file or directory": (
        "not [n for n in os.listdir('/dev/fd') "
        "if os.path.isfile(f'/dev/fd/{n}') or os.path.isdir(f'/dev/fd/{n}')]"
    ),
    "it has no socket of the zygote or the keeper": (
        "socket.SOCK_SEQPACKET not in [socket.socket(fileno=os.dup(int(n))).type "
        "for n in os.listdir('/dev/fd') if Path('/dev/fd', n).is_socket()]"
    ),
    "it has its own temporary directory": "__import__('tempfile').gettempdir() == '/tmp'",
    "it has no input": "os.path.samefile('/dev/stdin', '/dev/null')",
    "it has its own streams": "os.stat('/dev/stdout').st_ino != os.stat('/dev/stderr').st_ino",
    "it has devices": "stat.S_ISCHR(os.stat('/dev/zero').st_mode)",
    "it has no handler for children": "signal.getsignal(signal.SIGCHLD) == signal.SIG_DFL",
    "it has its own host name": "socket.gethostname() == 'lab' in Path('/etc/hosts').read_text()",
    "it has loopback": "Path('/sys/class/net/lo/operstate').read_text() != 'down\\n'",
    # The sandbox's own lab adds the link to its lab host shortly after it has started.
    "it has no other network than its lab's": (
        "{*dict(socket.if_nameindex()).values(), *os.listdir('/sys/class/net')} - {uplink}"
        " == {'lo'}"
    ),
    "it has no default route": "all(int(row.split()[1], 16) for row in routes())",
    "it has the lab's Docker socket": "Path('/var/run/docker.sock').is_socket()",
    "it has none of the grader's variables": "'GRADERS_TOKEN' not in os.environ",
    "it cannot read them from /proc": (
        "b'GRADERS_TOKEN' not in Path('/proc/self/environ').read_bytes()"
    ),
    "it has none of the machine's root": (
        "not [name for name in os.listdir('/') if name.startswith('.')]"
    ),
    "it cannot change the system": "all(map(is_read_only, ['/', '/etc', '/usr', '/run/labkit']))",
    "it cannot change the class's images": "is_read_only('/var/lib/labkit-images')",
    "it cannot see the lab's data": "os.listdir('/var/lib/labkit') == []",
    "it has directories to write to": (
        "all(map(can_write, ['.', '/student', '/tmp', '/dev/shm', '/run/labkit/bin']))"
    ),
    "its disk is limited": (
        "size('.') == size('/tmp') == resource.getrlimit(resource.RLIMIT_FSIZE)[1] == 16 << 20"
    ),
    "it runs in the exercise's directory": (
        "os.getcwd() == os.environ['PWD'] == '/student/07-answers'"
    ),
    "it has the given files, and no checks": (
        "sorted(os.listdir()) == ['app', 'count.sh', 'data.txt'] and can_write('data.txt')"
    ),
    "the student's files replace given ones": "Path('app/main.py').read_text() == 'edited'",
}


@pytest.fixture(scope="module")
def zygote():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("GRADERS_TOKEN", "secret")
        process = Zygote()
    with process:
        yield process


@pytest.fixture(scope="module")
def labs(zygote, tmp_path_factory):
    with closing(
        LabFactory(zygote, Selection.from_environment(), images=tmp_path_factory.mktemp("images"))
    ) as factory:
        yield factory


@pytest.fixture(scope="module")
def exercise(tmp_path_factory):
    folder = tiny.write_exercise(tmp_path_factory.mktemp("exercises"))
    (folder / "app").mkdir()
    for name in ("app/main.py", "data.txt"):
        (folder / name).write_text("given")
    (folder / "count.sh").write_text("#!/bin/sh\necho 1\n")
    (folder / "count.sh").chmod(0o755)
    (folder / "app/old.py").write_text("given")
    (folder.parent / "shared.txt").write_text("shared")
    (folder / "app/shared.txt").symlink_to("../../shared.txt")
    return replace(Exercise.load(folder), lab=True)


@pytest.fixture(scope="module")
def lab(labs, exercise):
    files = [
        Attachment("app/main.py", b"edited"),
        Attachment("app/old.py", b"main.py", is_link=True),
    ]
    with closing(labs.open(exercise, attachments=files)) as opened:
        opened.wait_ready()
        run(opened, PRELUDE)
        yield opened


def run(lab, source):
    """Run a cell that must succeed, and return what it printed."""
    outcome = lab.session.run(source, 60)
    assert outcome.ok, outcome.outputs
    return "".join(output.get("text", "") for output in outcome.outputs).strip()


def have_ended(pids):
    """Wait for processes to end. A zombie has no working directory."""
    return wait_until(lambda: not any(os.path.exists(f"/proc/{pid}/cwd") for pid in pids), 60)


@pytest.mark.parametrize("condition", PROPERTIES.values(), ids=PROPERTIES)
def test_a_notebook_is_confined(lab, condition):
    assert run(lab, f"print({condition})") == "True"


def test_the_files_have_their_modes_and_links(lab):
    assert run(lab, "print(subprocess.getoutput('./count.sh'))") == "1"
    assert (
        run(lab, "print(os.readlink('app/old.py'), Path('app/old.py').read_text())")
        == "main.py edited"
    )
    assert run(lab, "print(Path('app/shared.txt').read_text())") == "shared"


def test_a_command_runs_and_is_reported_to_the_grader(lab):
    assert run(lab, "!echo hello") == "hello"
    assert ("command", "echo hello") in lab.session.trips
    assert run(lab, "os.write(1, b'out');") + run(lab, "os.write(2, b'err');") == "outerr"


def test_the_lab_has_an_engine_of_its_own(lab):
    assert lab.world().containers() == []
    state = lab.state()
    assert (state["daemon"], state["shell"]) == (None, None)
    assert 0 < state["disk_free"] <= 16 << 20


def test_the_shell_and_the_lab_are_in_separate_cgroups(lab, labs, zygote):
    if "pids" not in labs.controllers:
        pytest.skip("no pids controller to limit submissions with")
    memberships = "".join(Path(f"/proc/{p}/cgroup").read_text() for p in processes_of(zygote.pid))
    assert "/1/shell\n" in memberships
    assert "/1/lab" in memberships
    assert run(lab, "print(any(Path('/sys/fs/cgroup').rglob('pids.max')))") == "True"


def test_when_root_grades_the_sandbox_has_ids_that_own_nothing(lab, labs, zygote):
    if labs.id_base is None:
        pytest.skip("only root can map a range of ids that owns nothing")
    for pid in processes_of(zygote.pid):
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
        ids = [line.split()[1:] for line in lines if line.startswith(("Uid", "Gid", "Groups"))]
        assert ids == [[str(labs.id_base)] * 4, [str(labs.id_base)] * 4, []]


def test_answers_are_read_from_a_regular_file_only(lab):
    run(lab, """answers.write_text('{"sum": 8}')""")
    assert lab.answers() == {"sum": 8}
    run(lab, "answers.symlink_to(answers.rename('/student/answers'))")
    assert lab.answers() == {}
    run(lab, "answers.unlink(); os.mkfifo(answers)")
    assert lab.answers() == {}


def test_the_ends_of_the_shell_and_the_daemon_are_reported_and_nothing_remains(lab, zygote):
    run(lab, "background = subprocess.Popen(['sleep', '1000'])")
    assert lab.session.run("os.kill(os.getpid(), signal.SIGKILL)", 60).ending == "died"
    assert wait_until(lambda: lab.state()["shell"], 60) == 128 + 9
    lab.shut_down(60)
    assert lab.state()["daemon"] == 0
    remaining = processes_of(zygote.pid)
    assert lab.close() == []
    assert have_ended(remaining)


def test_a_sandbox_that_cannot_be_built_gives_the_reason(labs, exercise):
    images = labs.taken.parent
    moved = images.rename(images.with_name("moved"))
    with closing(labs.open(exercise)) as broken, pytest.raises(Unavailable, match="No such file"):
        broken.wait_ready()
    moved.rename(images)


def test_a_sandbox_ends_with_the_process_that_forked_it(labs, exercise, zygote):
    with closing(labs.open(replace(exercise, lab=False))) as other:
        run(other, "pass")
        processes = processes_of(zygote.pid)
        os.kill(zygote.pid, signal.SIGKILL)
        assert have_ended(processes)
