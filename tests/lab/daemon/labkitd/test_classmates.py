"""A classmate on the same machine gets nothing from the ports that labkit opens for a student."""

import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.lab.daemon.uml.pod_kit import need_kernel
from tests.support.classmates import CLASSMATE, STUDENT, fetch_as, run_as

pytestmark = [pytest.mark.root, pytest.mark.other_ids, pytest.mark.slow]

SERVE = "echo page > /tmp/index.html; httpd -f -h /tmp"
FORWARD = """\
from labkit.client import LabClient
from labkit.client.selection import Selection
lab = LabClient(Selection.from_environment(), "unix://run/labkit.sock")
print(lab.json("POST", "/v1/containers/web/forward", body={"port": 80})["port"])"""
DEBUGGER = """\
import sys, debugpy
from labkit.jupyter.private_debugger import load_ipython_extension
load_ipython_extension(None)
print("127.0.0.1:%d" % debugpy.listen(("127.0.0.1", 0))[1], flush=True)
sys.stdin.read()"""


class Student:
    def __init__(self, home):
        self.home, self.uid = home, STUDENT
        self.environment = {
            "HOME": str(home),
            "PATH": os.environ["PATH"],
            "LABKIT_HOME": str(home / "lab"),
            "LABKIT_RUN": str(home / "run"),
            "LABKIT_OFFLINE": "images",
            "PYTHONUNBUFFERED": "1",
        }

    def start(self, *args):
        return subprocess.Popen(
            [sys.executable, *args], user=self.uid, group=self.uid, extra_groups=[], cwd=self.home,
            env=self.environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
        )  # fmt: skip

    def python(self, *args):
        with self.start(*args) as process:
            output = process.communicate(timeout=300)[0]
        assert process.returncode == 0, output
        return output

    def labkit(self, *args):
        return self.python("-m", "labkit.cli", *args)

    @contextmanager
    def serving(self, *args):
        """Provide the URL that a server prints."""
        with self.start(*args) as process:
            try:
                matches = (re.search(r"127\.0\.0\.1:\d+", line) for line in process.stdout)
                yield f"http://{next(filter(None, matches))[0]}"
            finally:
                process.terminate()


@pytest.fixture
def student():
    student = Student(Path(tempfile.mkdtemp(prefix="lkm", dir="/tmp")))
    os.chown(student.home, STUDENT, STUDENT)
    student.home.chmod(0o755)
    try:
        student.start("-c", "import labkit").communicate()
    except PermissionError:
        shutil.rmtree(student.home)
        pytest.skip("other users cannot run this Python")
    yield student
    student.labkit("down")
    shutil.rmtree(student.home)


@pytest.mark.parametrize("kernel", ["machine", "own"])
def test_an_opened_port_is_the_students_and_a_published_one_everyones(student, kernel):
    student.environment["LABKIT_KERNEL"] = kernel
    if kernel == "own":
        student.environment["LABKIT_LINUX"] = str(need_kernel())
    student.labkit(*shlex.split(f"docker run -d --init --name web -p 80 busybox sh -c '{SERVE}'"))
    opened = f"http://127.0.0.1:{student.python('-c', FORWARD).strip()}"
    port = student.labkit("docker", "port", "web", "80").split()[0].rpartition(":")[2]
    assert fetch_as(STUDENT, opened, "--retry", "5", "--retry-all-errors") == "page\n"
    assert fetch_as(0, opened) == "page\n"  # such as WSL's relay for a browser in Windows
    assert fetch_as(CLASSMATE, opened) == ""
    assert fetch_as(CLASSMATE, f"http://127.0.0.1:{port}") == "page\n"


def test_a_containers_user_reads_a_bind_mount_below_a_private_copy(student):
    student.uid = 0  # a user without subordinate IDs has no containers with other users
    student.labkit("course", "copy", "course")
    assert run_as(CLASSMATE, "cat", f"{student.home}/course/start.md").returncode != 0
    mount = f"{student.home}/course/exercises:/work"
    assert "07-volumes" in student.labkit(
        "docker", "run", "-u", "33", "-v", mount, "busybox", "ls", "/work"
    )


def test_a_terminals_kubectl_forwards_for_the_student_alone(student):
    student.labkit("kube", "start", "--nodes", "1")
    student.labkit(*shlex.split(f"kubectl run web --image busybox -- sh -c '{SERVE}'"))
    student.labkit("kubectl", "wait", "--for=condition=Ready", "pod/web", "--timeout=120s")
    student.environment["KUBECONFIG"] = str(student.home / "run" / "kubeconfig")
    # This is what the terminal's script runs if the real client is installed.
    terminal = ("-c", "import sys, labkit.cli as c; c.run_installed('/bin/false', sys.argv[1:])")
    for line, path, expected in (
        ("kubectl -n default port-forward pod/web :80", "/", "page"),
        ("kubectl proxy --port=0", "/api/v1/namespaces/default/pods", "PodList"),
    ):
        with student.serving(*terminal, *line.split()) as url:
            assert fetch_as(CLASSMATE, url + path) == ""
            assert expected in fetch_as(STUDENT, url + path)


def test_a_classmate_pulls_from_the_class_registry_and_cannot_push(student):
    with student.serving("-m", "labkit.cli", "images", "serve", "--listen", "127.0.0.1:0") as url:
        upload = (f"{url}/v2/redis/blobs/uploads/", "-X", "POST", "-w", "%{http_code}")
        assert "repositories" in fetch_as(CLASSMATE, f"{url}/v2/_catalog")
        assert "DENIED" in fetch_as(CLASSMATE, *upload)
        assert fetch_as(STUDENT, *upload) == "202"


def test_the_debuggers_adapter_greets_only_the_student(student):
    pytest.importorskip("debugpy")
    with student.serving("-Xfrozen_modules=off", "-c", DEBUGGER) as url:
        greeting = (url.replace("http", "telnet"), "--max-time", "3")
        assert fetch_as(CLASSMATE, *greeting) == ""
        assert "Content-Length" in fetch_as(STUDENT, *greeting)
