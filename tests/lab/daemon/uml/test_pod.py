"""The lab in a pod as Binder and JupyterHub make them: its kernel, its ways to fail, the course."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
import sysconfig

import pytest

from labkit.base.polling import wait_until
from labkit.lessons.tutor.chapter_checks import load_lesson
from tests.lab.conftest import ROOT

from .pod_kit import HOME, lab_for_pods, need_built_kernel, pod

pytestmark = pytest.mark.slow

CHAPTERS = sorted((ROOT / "notebooks").glob("*.ipynb"))
OF_PACKAGES = ("nginx", "node", "postgres", "redis")
"""Images that a pod without a network cannot make: it is handed them."""
LABKIT = ("python", "-P", "-m", "labkit.cli")
RUN = """
import sys, warnings
warnings.simplefilter("ignore")
import papermill
from labkit.grading.papermill_engine import register
register()
notebook = papermill.execute_notebook(
    sys.argv[1], "/tmp/out.ipynb", parameters={"seed": 7}, engine_name="labkit",
    own_lab=False,
    progress_bar=False, cwd=sys.argv[2], execution_timeout=300,
)
for cell in notebook.cells:
    outputs = cell.get("outputs", [])
    texts = [output.get("text") or output.get("data", {}).get("text/plain") for output in outputs]
    assert "did not go as planned" not in str(outputs), (cell.source, texts)
"""
NO_CONTAINERS_NO_PTRACE = {
    "defaultAction": "SCMP_ACT_ALLOW",
    "syscalls": [
        {"names": ["ptrace", "unshare", "setns", "mount"], "action": "SCMP_ACT_ERRNO"},
        {"names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": 38},
        {
            "names": ["clone"],
            "action": "SCMP_ACT_ERRNO",
            "args": [
                {"index": 0, "value": 1 << 28, "valueTwo": 1 << 28, "op": "SCMP_CMP_MASKED_EQ"}
            ],
        },
    ],
}


@pytest.fixture(scope="module")
def lab():
    with lab_for_pods() as instance:
        yield instance


@pytest.fixture(scope="module")
def visitor(lab):
    with pod(lab, "pod") as instance:
        yield instance


def test_the_lab_comes_up_with_a_kernel_of_its_own_and_says_why(visitor):
    assert visitor.run("unshare", "-U", "true").returncode, "it is no such pod"
    visitor.ok(str(ROOT / "binder/start.py"), "true", timeout_s=200)
    visitor.ok(*LABKIT, "up", timeout_s=200)  # a busy machine may need longer than the first waits
    output = visitor.ok(*LABKIT, "status")
    assert "rootful in a kernel of its own because user namespaces" in output, output


def test_a_container_in_the_pod_gets_its_memory_limit(visitor):
    args = ("run", "--rm", "--memory=64m", "busybox", "cat", "/sys/fs/cgroup/memory.max")
    assert visitor.ok(*LABKIT, "docker", *args).strip() == str(64 << 20)


def test_a_lesson_gets_a_lab_of_its_own(visitor):
    """Its daemon has ID 0, below a home that belongs to the visitor."""
    lesson = """if True:
        from labkit.base.lab.paths import LabPaths
        from labkit.client import ensure_daemon
        from labkit.client.shutdown import take_down
        paths = ensure_daemon(LabPaths.from_environment().lesson("00"))
        print((paths.run / "kernel/pid").exists())
        take_down(paths)
    """
    assert visitor.ok("python", "-P", "-c", lesson) == "True\n"


def test_the_kernel_takes_less_memory_than_the_pod_may_have(lab, visitor):
    if not json.loads(lab.ok("info", "--format={{json .MemoryLimit}}")):
        pytest.skip("no limits of memory here")
    assert int(re.search(r" mem=(\d+)M", visitor.processes())[1]) <= 1536


def test_the_pod_and_its_containers_reach_an_outside_registry(lab, visitor):
    """The registry is in another pod. Their network is none that a lab has inside too."""
    need_built_kernel()
    if shutil.which("slirp4netns") is None:
        pytest.skip("slirp4netns is not installed")
    lab.ok("network", "create", "--subnet=192.168.77.0/24", "between")
    lab.ok("network", "connect", "between", "pod")
    with pod(lab, "registry", "--network=between", LABKIT_KERNEL="machine") as other:
        args = ("inspect", "-f", "{{.NetworkSettings.Networks.between.IPAddress}}", "registry")
        address = f"{lab.ok(*args).strip()}:5000"
        lab.ok("exec", "-d", "registry", *LABKIT, "images", "serve", f"--listen={address}")
        visitor.ok(*LABKIT, "down")
        for client in (other, visitor):
            client.ok("env", f"LABKIT_INSECURE_REGISTRIES={address}", *LABKIT, "up")
        name = f"{address}/far"
        other.ok(*LABKIT, "docker", "pull", "-q", "busybox")
        other.ok(*LABKIT, "docker", "tag", "busybox", name)
        assert wait_until(lambda: not other.run(*LABKIT, "docker", "push", name).returncode, 60)
        fetch = ("wget", "-qO-", f"http://{address}/v2/_catalog")
        assert "far" in visitor.ok(*LABKIT, "docker", "run", "--rm", name, *fetch)


def test_no_process_runs_on_outside_when_its_kernel_is_killed(visitor):
    """In a pod, where it could do no harm. The machine's side is stopped, lest it clear up."""
    script = """
        inside='echo ready; while :; do true 2>&- >/tmp/escaped; done'
        python -m labkit.daemon.uml.run sh -c "$inside" >said 2>&1 &
        until grep -q ready said; do sleep 0.1; done
        kill -STOP $!; kill -9 $(pgrep -P $! linux); sleep 1; kill -CONT $!
        wait $! || echo killed: /tmp/*
    """
    output = visitor.ok("sh", "-ec", script)
    assert "killed:" in output
    assert "escaped" not in output


def test_the_pod_leaves_nothing_behind(visitor):
    assert "down" in visitor.ok(*LABKIT, "down")
    assert "linux" not in visitor.processes()


def test_a_pod_without_ptrace_is_hollow_and_says_so(lab, tmp_path):
    policy = tmp_path / "policy.json"
    policy.write_text(json.dumps(NO_CONTAINERS_NO_PTRACE))
    with pod(lab, "bare", f"--security-opt=seccomp={policy}") as bare:
        output = bare.ok(*LABKIT, "up")
        assert "(without containers," in output
        assert "ptrace" in output
        bare.ok(*LABKIT, "down")


@pytest.fixture(scope="module")
def built(lab, tmp_path_factory):
    """A pod in which pip has installed the lab from a copy of the repository."""
    need_built_kernel()
    wheels = tmp_path_factory.mktemp("wheels")
    # The pod has no index: what compiles the core is brought along, all else is there.
    tools = ("scikit-build-core", "cffi", "cmake", "ninja")
    fetched = subprocess.run(
        [
            sys.executable,
            "-m",
            "pip",
            "download",
            "-q",
            "-d",
            wheels,
            "-c",
            "constraints.txt",
            *tools,
        ],
        cwd=ROOT,
        check=False,
        timeout=300,
    )
    if fetched.returncode:
        pytest.skip("no package index to fetch CMake and its like from")
    wheels.chmod(0o755)
    settings = {
        "PATH": f"{HOME}/env/bin:/usr/bin:/bin",
        "PYTHONPATH": "",
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": "/srv/wheels",
        "LABKIT_RUN": "/tmp/labkit-visitor",
    }
    with pod(lab, "built", "--cpus=1", f"--volume={wheels}:/srv/wheels:ro", **settings) as instance:
        here = sysconfig.get_path("purelib")
        steps = (
            f"{sys.base_prefix}/bin/python3 -m venv env",
            f"echo {here} >env/lib/python3.{sys.version_info.minor}/site-packages/all.pth",
            "mkdir course",
            f"tar c -C {ROOT} --exclude=./.* --exclude=./build . | tar x -C course",
            "cd course",
            "pip install --no-cache-dir -c constraints.txt '.[lab]'",
        )
        instance.ok("sh", "-ec", "\n".join(steps), timeout_s=800)
        assert f"{HOME}/env" in instance.ok(
            "python", "-P", "-c", "import labkit; print(labkit.__file__)"
        )
        instance.ok("course/binder/start.py", "labkit", "status")
        yield instance
        instance.ok("labkit", "down")


@pytest.mark.slow
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("path", CHAPTERS, ids=lambda path: path.stem)
def test_a_chapter_runs_in_a_pod_that_installed_the_lab(lab, built, path):
    if path.stem == "24-control-plane":
        pytest.skip("the pod has no etcd and kube-apiserver")
    images = {image for part in load_lesson(path.name[:2]).parts for image in part.pulls}
    for image in sorted(image for image in images if image.startswith(OF_PACKAGES)):
        if lab.docker("pull", "-q", image, timeout_s=600).returncode:
            pytest.skip(f"no {image} here")
        handed = f"docker save {image} | docker exec -i built labkit docker load"
        subprocess.run(handed, shell=True, env=lab.env, check=True, timeout=600)
    built.ok("python", "-P", "-c", RUN, str(path), HOME, timeout_s=1200)
