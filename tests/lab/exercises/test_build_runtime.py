"""The exercise "your own docker run": solutions pass, and each mistake gets its own hint."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterable, Iterator
from contextlib import closing
from pathlib import Path

import pytest

from labkit.base.polling import wait_until
from labkit.checks import CheckResult, evaluate, load_checks
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.lessons.checks.checklist import row_of
from labkit.lessons.checks.testbed import open_testbed
from labkit.records.course.notebook_file import read_notebook
from labkit.views.namespaces.picture import picture
from tests.lab.conftest import ROOT, Lab, private_lab
from tests.lab.daemon.labkitd.test_learner_programs import program_cgroups, world_of
from tests.support.exercises import untouched

EXERCISE = ROOT / "exercises/build-runtime"
STAGES = {definition.stage: definition for definition in load_checks(EXERCISE)}
MODEL = read_notebook(EXERCISE / "solution.ipynb").by_grade_id("program").source.partition("\n")[2]
SOLUTIONS = {path.stem: path.read_text() for path in Path(__file__).parent.glob("runtimes/*.py")}
SOLUTIONS["model"] = MODEL

PULL = "manifest = pull(args.image)"
PIVOT = 'isolation.pivot_root(root, f"{root}/old")'
PROC = 'isolation.mount("proc", f"{root}/proc", "proc")'
UMOUNT = 'isolation.umount("/old", detach=True)\n    os.rmdir("/old")'
PID, UTS = 'isolation.unshare("pid")', 'isolation.unshare("uts", "ipc")'
MNT = 'isolation.unshare("mnt")'
JOIN = '(directory / "cgroup.procs").write_text("0")'
FORWARD = "os.kill(child, received)"
# The replacements that undo each stage.
WORK = {
    2: {"mount_image(manifest, args.target)": "pass"},
    3: {"    enter_root(manifest)": ""},
    4: {PID: "", UTS: "", PROC: "", "isolation.sethostname(args.name)": ""},
    5: {"= create_cgroups(args)": "= set()"},
    6: {"    enter_network(args)": "", "from pyroute2 import IPRoute": ""},
    7: {"(signal.SIGTERM, signal.SIGINT)": "()", "os.waitstatus_to_exitcode(status)": "0"},
}
# The stage, a part of its hint, and the replacements in the model answer.
MISTAKES = {
    "no verification": (1, "Hash every blob", {'sys.exit(f"mydocker:': 'print(f"'}),
    "no configuration": (1, "the configuration", {'[manifest["config"], *': "[*"}),
    "no prefix": (1, "is intact", {'"sha256:" + ': ""}),
    "tag in the URL": (1, "has no tag", {"{name}/blobs": "{image}/blobs"}),
    "stored first": (
        1,
        "Verify first",
        {".read()": ".read(); (BLOBS / digest).write_bytes(content)"},
    ),
    "changed blob": (1, "as they arrive", {"write_bytes(content)": "write_bytes(content[1:])"}),
    "no return": (1, "return the manifest", {"return manifest": "pass"}),
    "syntax": (1, "cannot read the file", {"def pull(image):": "def pull(image)"}),
    "endless loop": (1, "endless loop", {PULL: "while True: print('again')"}),
    "calls docker": (3, "no Docker", {PULL: "os.execvp('sh', ['sh', '-c', 'docker run busybox'])"}),
    "forks in a loop": (
        3,
        "Fork once",
        {PULL: "for _ in range(300): os.fork() or os.execvp('sleep', ['sleep', '9'])"},
    ),
    "layer order": (2, "begins with the top", {"reversed(layers)": "layers"}),
    "no whiteouts": (2, "character device", {"os.mknod(": "print("}),
    "lstrip": (2, "lstrip", {"removeprefix": "lstrip"}),
    "opaque in one layer": (2, "all of the layers", {"lower in layers:": "lower in layers[-1:]:"}),
    "markers stay": (2, "Remove each marker", {"marker.unlink()": "pass"}),
    "opaque hides its own": (
        2,
        "its own layer",
        {"lower in layers:": "lower in [*layers, layer]:"},
    ),
    "read-only": (2, "Add an `upperdir`", {"upperdir={upper},workdir={work},": ""}),
    "one upper directory": (
        2,
        "of its own",
        {"= tempfile.mkdtemp(), ": "= '/tmp/u', os.makedirs('/tmp/u', exist_ok=True) or "},
    ),
    "commas": (2, "between layers", {'":".join': '",".join'}),
    "no mount namespace": (3, 'unshare("mnt")', {'isolation.unshare("mnt")': "pass"}),
    "shared mounts": (3, "refuses shared", {'isolation.mount("none"': "# "}),
    "chroot": (3, "`chroot` leaves", {PIVOT: "os.chroot(root)", UMOUNT: "pass"}),
    "old root stays": (3, "Unmount the old root", {UMOUNT: "pass"}),
    "private too early": (3, "only after", {MNT: "pass", '"private"])': f'"private"]); {MNT}'}),
    "only the root private": (3, "with `rec`", {'"rec", "private"': '"private"'}),
    "no devices": (3, "testbed's /dev", {'isolation.mount("/dev"': "# "}),
    "no chdir": (3, "os.chdir", {'os.chdir("/")': "pass"}),
    "old path": (3, "begin at the new root", {'umount("/old"': 'umount(f"{root}/old"'}),
    "late PID namespace": (4, "before the fork", {PID: "pass", UTS: f"{UTS}; {PID}"}),
    "no UTS namespace": (4, 'unshare("uts")', {'"uts", ': ""}),
    "early host name": (4, "rename the whole", {UTS: f"isolation.sethostname(args.name); {UTS}"}),
    "no IPC namespace": (4, 'unshare("ipc")', {', "ipc"': ""}),
    "no host name": (4, "`args.name`", {"isolation.sethostname(args.name)": "pass"}),
    "bound proc": (
        4,
        "type `proc`",
        {PROC: 'isolation.mount("/proc", f"{root}/proc", flags=["bind", "rec"])'},
    ),
    "no proc": (4, "type `proc`", {PROC: "pass"}),
    "late proc": (4, "before you unmount", {PROC: "pass", UMOUNT: f"{UMOUNT}; root = ''; {PROC}"}),
    "not joined": (5, "let the child join", {JOIN: "pass"}),
    "MiB as bytes": (5, "takes bytes", {" * 1024 * 1024": ""}),
    "parent joins": (5, "only the child", {"directories.add(directory)": JOIN}),
    "cgroup stays": (5, "after `waitpid`", {"directory.rmdir()": "pass"}),
    "one cgroup for all": (5, "after its container", {"new_cgroup(args.name": "new_cgroup('all'"}),
    "memory needs pids": (5, "limit", {"if args.memory:": "if args.memory and args.pids_limit:"}),
    "rmtree": (5, "without deleting", {"directory.rmdir()": "shutil.rmtree(directory)"}),
    "no network namespace": (6, 'unshare("net")', {'isolation.unshare("net")': "pass"}),
    "one veth name": (6, "name of its own", {" + os.urandom(4).hex()": ""}),
    "long veth name": (6, "15 characters", {"os.urandom(4).hex()": "args.name"}),
    "port down": (6, "both ends", {'bridges[0], state="up"': "bridges[0]"}),
    "lo down": (6, "Set `lo` up", {'"lo")[0], state="up"': '"lo")[0]'}),
    "unasked eth0": (6, "only if", {"if args.ip:\n            name": "if True:\n            name"}),
    "wide subnet": (6, "prefixlen=24", {"prefixlen=24": "prefixlen=8"}),
    "no route": (6, "default route", {"inside.route(": "# "}),
    "no bridge": (6, "`master`", {"master=bridges[0], ": ""}),
    "eth0 down": (6, "reachable gateway", {'index=eth0, state="up"': "index=eth0"}),
    "wrong side": (6, "IPRoute's namespace", {"port = outside": "port = IPRoute()"}),
    "raw status": (7, "Decode the status", {"os.waitstatus_to_exitcode(status)": "status"}),
    "failed exec": (7, "exit with 127", {"except OSError": "except KeyError"}),
    "negative status": (7, "128 + N", {"128 - code": "code"}),
    "signal dropped": (7, "Handle SIGTERM", {FORWARD: "None"}),
    "silent failure": (7, "Print the error", {'print(f"mydocker: {command': "# "}),
    "always 127": (7, "exit with 126", {"else 126": "else 127"}),
    "does not wait": (7, "keep waiting", {FORWARD: f"({FORWARD}, os._exit(0))"}),
    "only SIGTERM": (7, "Handle SIGINT", {", signal.SIGINT)": ",)"}),
}


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with private_lab() as lab:
        assert lab.request("POST", "/images/create?fromImage=busybox&tag=1.38")[0] == 200
        before = lab_host(lab)
        yield lab
        assert wait_until(lambda: not program_cgroups(lab), 30)
        assert lab_host(lab) == before


def lab_host(lab: Lab) -> list[object]:
    """Return the host name and top mounts of the lab host, on which each testbed starts."""
    view = world_of(lab, Path()).namespaces()
    inodes = view["host"]["namespaces"]
    return [view["contents"][f"{kind}:{inodes[kind]}"]["entries"] for kind in ("uts", "mnt")]


def edited(source: str, replacements: dict[str, str]) -> str:
    for old, new in replacements.items():
        assert source.count(old) == 1, old
        source = source.replace(old, new)
    return source


def judge(lab: Lab, directory: Path, source: str, stage: int) -> CheckResult:
    (directory / "mydocker.py").write_text(source)
    result = evaluate(STAGES[stage], world_of(lab, directory))
    if result.state == "ungradable":
        pytest.skip(result.problem)
    return result


def test_the_view_compares_the_learners_container_with_its_testbed(
    lab: Lab, tmp_path: Path
) -> None:
    (tmp_path / "mydocker.py").write_text(MODEL)
    with open_testbed(world_of(lab, tmp_path)) as testbed:
        testbed.push("base:1", testbed.base)
        pid = testbed.start(["sh", "-c", "mydocker run --name mine --ip 10.77.0.9 base:1 sleep 99"])
        job = testbed.wait(pid, command="sleep 99")
        assert job.state == "started", job.output
        with closing(LabClient(Selection(lab.paths))) as client:
            drawing, text = picture(client, [])
    assert "Container by mydocker.py" in drawing
    assert "What the testbed sees" in drawing
    assert "host name: mine (host: testbed)" in text
    assert re.search(r"veth pair: eth0 10.77.0.9 to veth\w+, bridge bridge0 10.77.0.1", text)


def test_the_program_cannot_open_the_supervisors_output(lab: Lab, tmp_path: Path) -> None:
    result = judge(lab, tmp_path, "open('/proc/1/fd/1', 'w')", 1)
    assert "PermissionError" in result.losses[0].found


def test_the_given_file_runs_only_on_a_testbed() -> None:
    command = [sys.executable, EXERCISE / "mydocker.py", "--help"]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert "Run this from the notebook" in result.stderr


def test_the_source_files_that_the_notebook_names_exist() -> None:
    text = untouched(EXERCISE).decode()
    paths = re.findall(r"`((?:labkit|native)/[\w/.]+)`", text)
    assert paths
    assert [path for path in paths if not (ROOT / path).is_file()] == []


def without(stages: Iterable[int]) -> str:
    """Return the model answer without the work of some stages."""
    source = MODEL
    for stage in stages:
        source = edited(source, WORK[stage])
    return source


@pytest.mark.parametrize(
    "stage", [3, *(pytest.param(n, marks=pytest.mark.slow) for n in (1, 2, 4, 5, 6))]
)
def test_a_stage_needs_no_later_one_and_does_not_solve_the_next(
    lab: Lab, tmp_path: Path, stage: int
) -> None:
    source = without(range(stage + 1, 8))
    result = judge(lab, tmp_path, source, stage)
    assert result.state == "passed", row_of(result).text
    assert judge(lab, tmp_path, source, stage + 1).state == "failed"


@pytest.mark.slow
@pytest.mark.parametrize("stage", STAGES)
@pytest.mark.parametrize("name", sorted(SOLUTIONS))
def test_a_solution_passes(lab: Lab, tmp_path: Path, name: str, stage: int) -> None:
    result = judge(lab, tmp_path, SOLUTIONS[name], stage)
    assert result.state == "passed", row_of(result).text


@pytest.mark.slow
@pytest.mark.parametrize("name", MISTAKES)
def test_a_mistake_fails_with_its_hint(lab: Lab, tmp_path: Path, name: str) -> None:
    stage, hint, replacements = MISTAKES[name]
    result = judge(lab, tmp_path, edited(MODEL, replacements), stage)
    assert result.state == "failed", row_of(result).text
    assert hint in " ".join(result.hints), row_of(result).text
