"""One home in both kernels: a first disk begins as a copy, and `labkit move` goes either way."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from contextlib import suppress

import pytest

from labkit.base.lab.lab_state import DISK, has_state, is_state
from labkit.base.polling import wait_until
from tests.lab.conftest import Lab

from .pod_kit import HOME, lab_for_pods, need_built_kernel, need_kernel, pod

pytestmark = pytest.mark.slow

LABKIT = (sys.executable, "-P", "-m", "labkit.cli")
MAKE = """
    echo kept >/v/file; chown 70:71 /v/file; touch /v/.wh.name
    rm /bin/vi; rm -r /home; mkdir /home; echo new >/home/own
"""
SHOW = "cat /v/file /home/*; stat -c %u:%g /v/file /v/.wh.name; test -e /bin/vi || echo gone"
SHOWN = "kept\nnew\n70:71\n0:0\ngone\n"
ONCE = f"if [ -e /v/file ]; then {SHOW}; else {MAKE} fi"


def labkit(lab, *args):
    return subprocess.run([*LABKIT, *args], env=lab.env, capture_output=True, text=True)


def ok(lab, *args):
    result = labkit(lab, *args)
    assert result.returncode == 0, result.stderr + lab.log()
    return result.stdout


@pytest.fixture
def lab(short_tmp):
    """Down, with an image, a network, a volume and a container that has changed its files."""
    instance = Lab(short_tmp / "what?", settings={"LABKIT_LINUX": str(need_kernel())})
    try:
        ok(instance, "up", "--kernel", "machine")
        instance.ok("network", "create", "net")
        instance.ok(
            "run", "--name=one", "--network=net", "-v", "data:/v", "busybox", "sh", "-c", ONCE
        )
        instance.ok("commit", "one", "changed")
        ok(instance, "down")
        yield instance
    finally:
        labkit(instance, "reset", "--force")
    assert not instance.leftovers()


def is_whole(lab):
    fresh = lab.ok("run", "--rm", "-v", "data:/v", "changed", "sh", "-c", SHOW)
    return (lab.ok("start", "-a", "one"), fresh) == (SHOWN, SHOWN)


@pytest.mark.root
def test_a_home_opens_in_its_own_kernel_and_comes_back_only_when_asked(lab):
    opened = labkit(lab, "up", "--kernel", "own")
    assert "copying" in opened.stderr
    assert is_whole(lab)
    lab.ok("volume", "create", "later")

    os.kill(int((lab.paths.run / "kernel" / "pid").read_text()), signal.SIGKILL)
    assert wait_until(lambda: not lab.leftovers(), 30)
    assert "later" in ok(lab, "docker", "volume", "ls"), "it must not come back on the machine"

    ok(lab, "down")
    assert "labkit move machine" in ok(lab, "up")
    assert "`labkit up --kernel own` gives them" in ok(lab, "doctor")
    assert "later" not in lab.ok("volume", "ls")
    refused = labkit(lab, "move", "machine")
    assert (refused.returncode, "--force" in refused.stderr) == (1, True)
    ok(lab, "move", "--force", "machine")
    assert "kept apart" not in ok(lab, "up")
    assert "later" in lab.ok("volume", "ls")
    assert is_whole(lab)
    assert "Nothing to move" in ok(lab, "move", "machine")


@pytest.mark.root
def test_a_killed_move_loses_nothing_and_a_finished_one_persists(lab):
    home = lab.paths.home
    with subprocess.Popen([*LABKIT, "move", "own"], env=lab.env) as moving:
        assert wait_until((home / "move.arriving" / "kernel.log").exists, 60)
        for number in lab.family():
            with suppress(ProcessLookupError):  # it ended with the one before
                os.kill(number, signal.SIGKILL)
        moving.wait()
    assert "kernel of its own" not in ok(lab, "up")
    assert is_whole(lab)
    ok(lab, "down")
    assert not [*home.glob("move.*"), *home.glob(DISK)]

    twice = [subprocess.Popen([*LABKIT, "move", "-f", "own"], env=lab.env) for _ in range(2)]
    assert [item.wait(200) for item in twice] == [0, 0]
    assert not has_state(home)
    assert "because the lab was moved there" in ok(lab, "up")
    assert is_whole(lab)


@pytest.mark.root
def test_whiteouts_in_shared_images_apply_under_the_own_kernel(lab, short_tmp):
    lab.settings["LABKIT_KERNEL"] = "machine"
    ok(lab, "docker", "run", "--name=two", "changed", "sh", "-c", "rm -r /home; mkdir /home")
    ok(lab, "docker", "commit", "two", "emptied")
    shared = {"LABKIT_KERNEL": "own", "LABKIT_SHARED_IMAGES": str(lab.paths.host_data())}
    other = Lab(short_tmp / "other", settings={**lab.settings, **shared})
    try:
        assert ok(other, "docker", "run", "--rm", "emptied", "ls", "/home") == ""
    finally:
        labkit(other, "reset", "--force")


@pytest.mark.root
@pytest.mark.slow
@pytest.mark.timeout(600)
def test_swarm_and_kubernetes_clusters_survive_a_move(lab):
    need_built_kernel()
    ok(lab, "swarm", "up", "--managers=1", "--workers=1")
    ok(lab, "kube", "start", "--nodes=1")
    ok(lab, "kubectl", "create", "configmap", "note", "--from-literal=word=moved")
    ok(lab, "down")
    others = {name for name in os.listdir(lab.paths.home) if not is_state(lab.paths.home, name)}
    not_moved = ("labkitd.", "bytecode", ".labkit-lab", "image-cache", "labkit-reserve")
    assert all(name.startswith(not_moved) for name in others), others
    ok(lab, "move", "own")
    args = ("kubectl", "get", "configmap", "note", "-ojsonpath={.data.word}")
    ok(lab, "up")
    assert ok(lab, *args) == "moved"
    manager = f"--host=unix://{lab.paths.run}/nodes/manager-1/docker.sock"
    assert wait_until(lambda: lab.docker(manager, "node", "ls").stdout.count("Ready") == 2, 120)


@pytest.mark.slow
def test_a_hollow_labs_images_are_there_when_it_gets_a_kernel():
    with lab_for_pods() as outer, pod(outer, "pod") as visitor:
        assert "(without containers," in visitor.ok(*LABKIT, "up", "--kernel", "machine")
        visitor.ok(*LABKIT, "docker", "pull", "-q", "busybox")
        visitor.ok(*LABKIT, "docker", "tag", "busybox", "mine")
        visitor.ok(*LABKIT, "down")
        owner = visitor.ok(*LABKIT, "docker", "run", "--rm", "mine", "stat", "-c%u", "/bin")
        assert owner == "0\n"
        refused = visitor.run(*LABKIT, "move", "--force", "machine")
        assert "nothing can run there: user namespaces" in refused.stderr
        visitor.ok(*LABKIT, "reset", "--force")


@pytest.mark.slow
def test_a_copy_on_a_full_disk_is_reported_and_the_lab_starts():
    small = f"--tmpfs={HOME}:size=900m,uid=1000"
    with lab_for_pods() as outer, pod(outer, "small", small) as visitor:
        visitor.ok(*LABKIT, "up", "--kernel", "machine")
        visitor.ok(*LABKIT, "docker", "volume", "create", "big")
        visitor.ok(*LABKIT, "down")
        file = ".local/share/labkit/hosts/default/docker/volumes/big/_data/file"
        visitor.ok("dd", "if=/dev/urandom", f"of={file}", "bs=1M", "count=450")
        output = visitor.ok(*LABKIT, "up")
        assert "kernel of its own" in output
        assert "not copied: no space left" in output
        assert visitor.ok("stat", "-c%s", file) == f"{450 << 20}\n"
        visitor.ok(*LABKIT, "down")


@pytest.mark.skipif(os.geteuid() == 0, reason="needs an ordinary user")
def test_an_ordinary_users_files_move_and_go_although_containers_own_them(short_tmp):
    lab = Lab(short_tmp, settings={"LABKIT_LINUX": str(need_kernel())})
    shell = ("run", "--rm", "-v", "data:/v", "busybox", "sh", "-c")
    try:
        output = ok(lab, "up", "--kernel", "machine")
        if "rootless" not in output or "one user id only" in output:
            pytest.skip("needs user namespaces and subordinate ids")
        lab.ok(*shell, "mkdir -m 700 /v/closed; touch /v/closed/file; chown -R 999 /v/closed")
        for kernel in ("own", "machine"):
            ok(lab, "move", kernel)
            ok(lab, "up")
            assert lab.ok(*shell, "stat -c %u /v/closed/file") == "999\n"
    finally:
        ok(lab, "down")
        ok(lab, "reset", "--force")
    assert not lab.paths.home.exists()
