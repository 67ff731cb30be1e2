"""The container image of binder/Dockerfile, built and run with Podman.

The base is a minimal Debian 12 from debootstrap, so no image registry is needed. Both images stay
in Podman's storage as a build cache. The lab's own kernel is Debian's package, because compiling
one takes a quarter of an hour. LABKIT_TEST_IMAGE names an existing image to test instead.
"""

from __future__ import annotations

import contextlib
import json
import os
import platform
import re
import shutil
import subprocess
import urllib.error
import urllib.request
import uuid
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from labkit.base.polling import wait_until

pytestmark = [pytest.mark.root, pytest.mark.timeout(3600)]

ROOT = Path(__file__).resolve().parents[3]
# Podman's default runtime, crun, refuses a machine with hybrid cgroups.
PODMAN = ("podman", "--runtime=runc")
BASE_IMAGE = "localhost/labkit-test-base"
IMAGE = "localhost/labkit-test"
LOCAL_AUTHORITIES = Path("/usr/local/share/ca-certificates")
DOCKER_SECCOMP = ROOT / "labkit/host/isolation/seccomp_default.json"
# Podman's defaults exceed the hard limits of some machines.
LIMITS = ("--ulimit=nofile=16384:16384", "--ulimit=nproc=16384:16384")
PRIVILEGED = ("--privileged", "--user=root")
# Podman's own seccomp profile allows user namespaces; Docker's and Binder's do not.
UNPRIVILEGED = ("--cap-drop=ALL", "--memory=2g", f"--security-opt=seccomp={DOCKER_SECCOMP}")
RUN_CHAPTER = """
import pathlib, sys, papermill, labkit.records.course.files as course
(notebook,) = course.course_files().glob(f"notebooks/{sys.argv[1]}-*.ipynb")
result = papermill.execute_notebook(
    notebook, "/tmp/out.ipynb", parameters={"seed": 7}, engine_name="labkit",
    own_lab=False,
    progress_bar=False, cwd=pathlib.Path.home(), execution_timeout=600,
)
transcript = ""
for cell in result.cells:  # a failed command raises nothing
    for output in cell.get("outputs", ()):
        transcript += output.get("text") or output.get("data", {}).get("text/plain", "")
    assert "did not go as planned" not in transcript, f"{transcript[-3000:]} in {cell.source}"
"""


def podman(*args: str) -> str:
    """Run Podman and return its output, including standard error. It must succeed."""
    process = subprocess.run(
        [*PODMAN, *args], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    assert process.returncode == 0, f"podman {' '.join(args)}:\n{process.stdout[-6000:]}"
    return process.stdout.strip()


def import_base_image(directory: Path) -> None:
    """Create the base image from the package set that Debian's official image starts with."""
    tree, archive = directory / "tree", directory / "base.tar"
    subprocess.run(["debootstrap", "--variant=minbase", "bookworm", tree], check=True)
    if LOCAL_AUTHORITIES.is_dir():  # pip needs them behind a proxy that inspects TLS
        shutil.copytree(LOCAL_AUTHORITIES, tree / LOCAL_AUTHORITIES.relative_to("/"))
    subprocess.run(["tar", "-cf", archive, "-C", tree, "--exclude=*.deb", "."], check=True)
    podman("import", str(archive), BASE_IMAGE)


@pytest.fixture(scope="module")
def image(tmp_path_factory) -> str:
    for program in ("podman", "runc", "slirp4netns", "debootstrap"):
        if shutil.which(program) is None:
            pytest.skip(f"{program} is not installed")
    if existing := os.environ.get("LABKIT_TEST_IMAGE"):
        return existing
    if not podman("images", "--quiet", BASE_IMAGE):
        import_base_image(tmp_path_factory.mktemp("base"))
    podman(
        "build", "--pull-never", "--network=host", f"--file={ROOT}/binder/Dockerfile",
        f"--build-arg=BASE={BASE_IMAGE}", "--build-arg=KERNEL=package", f"--tag={IMAGE}", str(ROOT),
    )  # fmt: skip
    return IMAGE


@pytest.fixture
def home_volume(image) -> Iterator[str]:
    name = podman("volume", "create")
    yield f"--volume={name}:/home/student"
    podman("volume", "rm", name)


@contextlib.contextmanager
def container(image: str, options: Sequence[str], command: Sequence[str] = ()) -> Iterator[str]:
    """Start the image with port 8888 on a free loopback port, and wait until Jupyter listens."""
    name = f"labkit-test-{uuid.uuid4().hex[:8]}"
    try:
        podman(
            "run", "--detach", "--pull=never", f"--name={name}", "--network=slirp4netns",
            "--publish=127.0.0.1::8888", "--env=LABKIT_OFFLINE=1", *LIMITS, *options,
            image, *command,
        )  # fmt: skip
        assert wait_until(lambda: not is_running(name) or is_listening(name), 600)
        assert is_running(name), podman("logs", name)
        yield name
    finally:
        podman("rm", "--force", "--ignore", "--time=10", name)


def is_running(name: str) -> bool:
    return podman("inspect", "--format={{.State.Running}}", name) == "true"


def http_get(name: str, path: str, token: str = "", port: int = 8888) -> tuple[str, str]:
    """Return the final URL and the body of a page on a published port of the container."""
    address = podman("port", name, str(port))
    headers = {"Authorization": f"token {token}"} if token else {}
    request = urllib.request.Request(f"http://{address}{path}", headers=headers)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(request, timeout=120) as response:
        return response.url, response.read().decode()


def is_listening(name: str) -> bool:
    try:
        http_get(name, "/api")
    except urllib.error.HTTPError as response:  # under a base URL the path does not exist
        response.close()
    except OSError:
        return False
    return True


def start_page(name: str, token: str, base_url: str = "/") -> str:
    """Return the Markdown of the page that a visitor sees first."""
    url, _ = http_get(name, base_url, token)
    path = url.partition("/lab/tree/")[2]
    assert path, url
    return json.loads(http_get(name, f"{base_url}api/contents/{path}", token)[1])["content"]


def logged_token(name: str) -> str:
    return re.findall(r"http://127\.0\.0\.1:8888/\S*\?token=(\w+)", podman("logs", name))[-1]


@pytest.mark.parametrize(
    ("options", "kernel"),
    [(PRIVILEGED, "machine"), (UNPRIVILEGED, "own")],
    ids=["privileged", "unprivileged"],
)
@pytest.mark.parametrize("chapter", ["01", "12", "15"])
def test_chapter_runs_in_the_image(image, home_volume, chapter, options, kernel):
    if kernel == "own" and platform.machine() != "x86_64":
        pytest.skip("User-Mode Linux runs on x86_64 only")
    with container(image, [*options, home_volume]) as name:
        status = json.loads(podman("exec", name, "labkit", "status", "--json"))
        assert (status["mode"], status.get("kernel", "machine")) == ("rootful", kernel)
        if chapter != "01" and any("no nftables" in warning for warning in status["warnings"]):
            pytest.skip("services need nftables: test an image built with KERNEL=source")
        podman("exec", name, "python", "-c", RUN_CHAPTER, chapter)


def test_home_volume_outlives_the_container_and_jupyter_requires_its_token(image, home_volume):
    docker_run = ("labkit", "docker", "run", "--rm", "--volume=data:/data", "busybox")
    with container(image, [*PRIVILEGED, home_volume]) as name:
        assert start_page(name, logged_token(name)).startswith("# labkit")
        with pytest.raises(urllib.error.HTTPError, match="403") as refusal:
            http_get(name, "/api/contents")
        refusal.value.close()
        podman("exec", name, *docker_run, "touch", "/data/stored")
        podman("exec", name, "touch", "labkit-course/notes.txt")
    with container(image, [*PRIVILEGED, home_volume]) as name:
        assert podman("exec", name, *docker_run, "ls", "/data") == "stored"
        assert "notes.txt" in http_get(name, "/api/contents", logged_token(name))[1]


def test_port_published_in_the_lab_is_reachable_from_outside(image, home_volume):
    options = [*PRIVILEGED, home_volume, "--env=LABKIT_PUBLISH_ON=0.0.0.0", "-p=127.0.0.1::8080"]
    serve = "echo hello >/tmp/index.html; httpd -h /tmp; touch /tmp/ready; sleep 3600"
    with container(image, options) as name:
        docker = ("exec", name, "labkit", "docker")
        podman(*docker, "run", "-d", "--name=web", "-p=8080:80", "busybox", "sh", "-c", serve)
        podman(*docker, "exec", "web", "sh", "-c", "until [ -e /tmp/ready ]; do sleep 1; done")
        assert http_get(name, "/", port=8080)[1] == "hello\n"
        assert http_get(name, "/proxy/8080/", logged_token(name))[1] == "hello\n"


def test_a_lessons_lab_is_reachable_and_resumes_in_a_new_container(image, home_volume):
    options = [*PRIVILEGED, home_volume, "--env=LABKIT_PUBLISH_ON=0.0.0.0", "-p=127.0.0.1::8080"]
    in_lesson = 'eval "$(labkit env --builtin practice)"; labkit docker '
    serve = "run -d --name web --hostname lesson -p 8080:80 busybox httpd -f -h /etc"
    for command in (serve, "ps"):
        with container(image, options) as name:
            podman("exec", name, "sh", "-ec", in_lesson + command)
            assert http_get(name, "/hostname", port=8080)[1] == "lesson\n"
            assert podman("exec", name, "labkit", "docker", "ps", "-aq") == ""


def test_binder_visitor_sees_why_no_container_can_run(image, tmp_path):
    profile = json.loads(DOCKER_SECCOMP.read_text())
    for rule in profile["syscalls"]:
        rule["names"] = [syscall for syscall in rule["names"] if syscall != "ptrace"]
    without_ptrace = tmp_path / "seccomp.json"
    without_ptrace.write_text(json.dumps(profile))
    options = ["--cap-drop=ALL", f"--security-opt=seccomp={without_ptrace}"]
    token, base_url = uuid.uuid4().hex, "/user/visitor/"
    # BinderHub replaces the image's command with this one.
    command = [
        "jupyter-lab", "--ip=0.0.0.0", "--port=8888",
        f"--NotebookApp.base_url={base_url}", f"--NotebookApp.token={token}",
    ]  # fmt: skip
    with container(image, options, command) as name:
        page = start_page(name, token, base_url)
    assert page.startswith("# The lab cannot run containers here")
    assert "ptrace" in page
