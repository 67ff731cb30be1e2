"""A full disk is named without a traceback, and the work succeeds once there is space again."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.base.kubeapi.programs import installed_programs
from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.records.labs.labs import LessonLab

pytestmark = [
    pytest.mark.slow,
    pytest.mark.namespaces,
    pytest.mark.root,
]

EXERCISE = Path(__file__).parents[2] / "exercises/02-running-containers"
CHAPTER = """
import sys
from IPython.core.interactiveshell import InteractiveShell
from labkit.records.course.files import chapter_document
shell = InteractiveShell.instance(colors="nocolor")
cells = [cell for cell in chapter_document("02")["cells"] if cell["cell_type"] == "code"]
for cell in cells[:5]:
    shell.run_cell("".join(cell["source"]).replace("labkit.part(", f"labkit.{sys.argv[1]}("))
"""


class Disk:
    """A small disk that holds a lab's home and the working directory."""

    def __init__(self, path, run):
        self.path = path
        self.env = {k: v for k, v in os.environ.items() if not k.startswith(("DOCKER_", "KUBEC"))}
        self.env |= {"LABKIT_HOME": f"{path}/home", "LABKIT_RUN": f"{run}/run"}
        self.env |= {"LABKIT_OFFLINE": "images", "IPYTHONDIR": f"{run}/ipython"}

    def python(self, *args):
        command = [sys.executable, *map(str, args)]
        return subprocess.run(
            command, env=self.env, cwd=self.path, capture_output=True, text=True, timeout=200
        )

    def labkit(self, *args):
        return self.python("-m", "labkit.cli", *args)

    def labkit_while_filling(self, when, *args):
        """Run a command, and fill the disk as soon as `when` holds."""
        command = [sys.executable, "-m", "labkit.cli", *map(str, args)]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen(command, env=self.env, cwd=self.path, text=True, **pipes) as process:
            try:
                assert wait_until(lambda: when() or process.poll() is not None, 150, every_s=0.01)
                process.send_signal(signal.SIGSTOP)  # or it could finish first
                with self.full():
                    process.send_signal(signal.SIGCONT)
                    output = process.communicate(timeout=200)
            finally:
                process.kill()
        return subprocess.CompletedProcess(command, process.returncode, *output)

    def resize(self, size):
        """Return whether the disk took this size, which it does not if it holds more."""
        return subprocess.run(["mount", "-o", f"remount,size={size}", self.path]).returncode == 0

    @contextlib.contextmanager
    def full(self):
        filler, size = self.path / "filler", shutil.disk_usage(self.path).total
        # Writing hundreds of MiB takes seconds, in which the daemon would get the space it needs.
        assert wait_until(lambda: self.resize(shutil.disk_usage(self.path).used + (1 << 20)), 30)
        with contextlib.suppress(OSError), filler.open("wb", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))
        try:
            yield
        finally:
            filler.unlink()
            assert self.resize(size)


@pytest.fixture(scope="module")
def disk(tmp_path_factory):
    path = tmp_path_factory.mktemp("disk")
    mount = ["mount", "-t", "tmpfs", "-o", "size=100m", "tmpfs", path]
    if subprocess.run(mount, capture_output=True).returncode:
        pytest.skip("cannot mount a tmpfs here")
    disk = Disk(path, tmp_path_factory.mktemp("r"))
    try:
        assert disk.labkit("docker", "pull", "busybox").returncode == 0
        yield disk
    finally:
        disk.labkit("down")
        subprocess.run(["umount", "--lazy", path], check=True)


def assert_names_the_disk(result):
    output = result.stdout + result.stderr
    assert "no space left" in output.lower(), output
    assert "Traceback" not in output, output
    assert "report this as a bug" not in output


@pytest.mark.parametrize("first_call", ["part", "learn"])
def test_a_chapter_reports_a_full_disk(disk, first_call):
    disk.env["LABKIT_LESSON_LABS"] = "off"  # so that the chapter's lab exists already
    with disk.full():
        result = disk.python("-c", CHAPTER, first_call)
    assert_names_the_disk(result)
    assert "did not go as planned: the disk is full" in result.stdout
    assert "damaged" not in result.stdout


def test_a_home_without_a_reserve_names_the_disk_and_keeps_its_data(disk):
    assert disk.labkit("docker", "volume", "create", "earlier").returncode == 0
    disk.labkit("down")
    (disk.path / "home/labkit-reserve").unlink()  # as in a home of 0.5.0
    with disk.full():
        assert_names_the_disk(disk.labkit("up"))
    assert "earlier" in disk.labkit("docker", "volume", "ls").stdout


@pytest.mark.parametrize("removal", ["rmi alpine", "image prune --all --force"])
def test_images_can_be_removed_to_free_space(disk, removal):
    assert disk.labkit("docker", "pull", "alpine").returncode == 0
    with disk.full():
        result = disk.labkit("docker", *removal.split())
        assert result.returncode == 0, result.stderr
        assert shutil.disk_usage(disk.path).free > 1 << 20
    assert disk.labkit("docker", "pull", "busybox").returncode == 0


def test_a_lesson_is_removed_on_a_disk_that_is_too_full_for_any_daemon(disk):
    lesson = Disk(disk.path, disk.path)
    own = LabPaths(*(Path(disk.env[name]) for name in ("LABKIT_HOME", "LABKIT_RUN")))
    lab = LessonLab("chapter:07", own.lesson("chapter-07"), own, disk.path)
    lab.save()
    lesson.env = disk.env | lab.environment()
    film = "docker run -v films:/d busybox dd if=/dev/zero of=/d/film bs=1M count=20"
    assert lesson.labkit(*film.split()).returncode == 0
    disk.labkit("down")
    (own.home / "labkit-reserve").unlink()
    with disk.full():
        result = lesson.labkit("docker", "ps")
        assert_names_the_disk(result)
        assert "labkit reset NAME" in result.stderr
        assert "volume films" in disk.labkit("status").stdout
        for command in ("images prune", "reset -f cache trash", "reset -f chapter-07"):
            result = disk.labkit(*command.split())
            assert result.returncode == 0, result.stderr
        assert shutil.disk_usage(disk.path).free > 20 << 20
        assert "busybox" in disk.labkit("docker", "images").stdout


def test_a_drill_reports_a_full_disk_and_starts_later(disk):
    drill = ("drill", "--kind", "localhost-url", "--seed", "7")
    with disk.full():
        assert_names_the_disk(disk.labkit(*drill))
    has_files = lambda: any(disk.path.glob("drill-*/*"))  # noqa: E731
    assert_names_the_disk(disk.labkit_while_filling(has_files, *drill))
    assert "Report:" in disk.labkit(*drill).stdout
    assert disk.labkit("drill", "stop").returncode == 0


def test_grading_reports_a_full_disk_and_succeeds_later(disk, tmp_path):
    pytest.importorskip("papermill")
    shutil.copy(EXERCISE / "solution.ipynb", tmp_path / "ann.ipynb")
    grade = ("grade", EXERCISE, "--submissions", tmp_path, "--out", "grades")
    with disk.full():
        assert_names_the_disk(disk.labkit(*grade))
    assert not (disk.path / "grades").exists()
    has_begun = lambda: any(disk.path.glob("grades/**/*.json"))  # noqa: E731
    assert_names_the_disk(disk.labkit_while_filling(has_begun, *grade))
    assert "1 ok" in disk.labkit(*grade).stdout


@pytest.mark.skipif(not installed_programs(), reason="needs etcd and kube-apiserver")
def test_an_upstream_start_reports_a_full_disk_and_succeeds_later(disk):
    start = ("kube", "start", "--upstream")
    assert_names_the_disk(disk.labkit(*start))  # there is no room for etcd
    assert "There is no cluster" in disk.labkit("kube", "status").stdout
    assert disk.resize("400m")
    assert_names_the_disk(
        disk.labkit_while_filling((disk.path / "home/kube/nodes.json").exists, *start)
    )
    assert "1 of 1 nodes ready" in disk.labkit(*start).stdout
    assert disk.labkit("kube", "delete").returncode == 0
