"""The course's locked images, on a machine behind the mock Docker Hub."""

import json
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import replace

import pytest

from labkit.records.course.editions import Editions
from labkit.records.course.image_lock import LOCK_NAME, format_lock, read_lock
from tests.support.online.internet import ROOT, mock_internet

pytestmark = [
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.mounted_root,
    pytest.mark.other_ids,
]
BUSYBOX, MUSL = "busybox:latest", "busybox:musl"
COURSE = (sys.executable, "-m", "tests.tools.rootless.course")
UNKNOWN_DIGEST = "sha256:" + "0" * 64


@pytest.fixture
def internet():
    with mock_internet([BUSYBOX, MUSL]) as internet:
        yield internet


def lock_of(internet, name=BUSYBOX, **changes):
    """Write a lock with one of the mock's images, and return its path."""
    path = internet.directory / "own.lock"
    image = read_lock(internet.directory / LOCK_NAME)[name]
    path.write_text(format_lock([replace(image, **changes)]))
    return path


def digests_of(internet, name):
    (details,) = json.loads(internet.labkit("docker", "image", "inspect", name))
    return [reference.partition("@")[2] for reference in details["RepoDigests"]]


def start_another_lab(internet):
    internet.labkit("down")
    internet.env["LABKIT_HOME"] += "-2"


@contextmanager
def mirror(internet, lock):
    """Run the room's mirror, and yield its address and what it printed while it was filled."""
    serve = [sys.executable, "-m", "labkit.cli", "images", "serve", "--listen=127.0.0.1:0"]
    argv = internet.command(*serve, "--mirror", "--lock", lock)
    with subprocess.Popen(argv, env=internet.env, stdout=subprocess.PIPE, text=True) as process:
        try:
            output = ""
            while "listening on" not in output:
                output += next(process.stdout)
            yield output.split()[-1], output
        finally:
            process.terminate()


def test_a_swarm_solution_earns_full_marks_with_one_pull(internet):
    # This edition needs only busybox, which the mock builds without downloads.
    solution = Editions(ROOT / "exercises/12-swarm").folder("0.4") / "solution.ipynb"
    folder = internet.directory / "12-swarm"
    folder.mkdir()
    (folder / "12-swarm.ipynb").write_bytes(solution.read_bytes())
    assert "14 of 14" in internet.labkit("rehearse", cwd=folder)
    assert internet.hub.pulls == ["busybox"]


@pytest.mark.long
def test_the_course_follows_the_lock_and_a_typed_pull_follows_the_tag(internet):
    locked, newer = internet.hub.tags[BUSYBOX], internet.hub.tags[MUSL]
    internet.hub.tags[BUSYBOX] = newer
    fetch = ("images", "fetch", "--lock", lock_of(internet))
    internet.hub.bytes_per_s = 5_000_000
    assert "as locked" in internet.labkit(*fetch)
    assert digests_of(internet, "busybox") == [locked]
    internet.labkit("docker", "pull", "busybox")
    assert "kept, although it is not the locked" in internet.labkit(*fetch)
    assert digests_of(internet, "busybox") == [newer]
    assert len(internet.hub.pulls) == 2


def test_a_missing_digest_falls_back_to_the_version_until_the_lock_is_renewed(internet):
    expected = lock_of(internet).read_text()
    path = lock_of(internet, digest=UNKNOWN_DIGEST, size=1)
    assert "lacks the locked digest" in internet.labkit("images", "fetch", "--lock", path)
    assert digests_of(internet, "busybox") == [internet.hub.tags[BUSYBOX]]
    internet.hub.tags["busybox:9.0.0"] = internet.hub.tags[MUSL]  # newer, but not `latest`
    internet.labkit("images", "lock", "--lock", path, "busybox", "misspelt", status=1)
    assert UNKNOWN_DIGEST in path.read_text()
    assert "new digest" in internet.labkit("images", "lock", "--lock", path)
    assert path.read_text() == expected


def test_a_stand_in_replaces_a_missing_network_but_not_a_rate_limit(internet):
    fetch = ("images", "fetch", "--lock", lock_of(internet))
    internet.hub.pull_limit = 0
    assert "docker login" in internet.labkit(*fetch, status=1)
    assert internet.labkit("docker", "images", "-q") == ""
    internet.cut()
    output = internet.labkit(*fetch)
    assert "busybox:latest: a stand-in" in output
    assert "lacks the locked digest" not in output


def test_a_filled_mirror_serves_the_locked_digest_without_docker_hub(internet):
    lock = lock_of(internet)
    with mirror(internet, lock) as (_, output):
        assert "): copied" in output
    assert internet.hub.pulls == ["busybox", "busybox"]  # amd64 and arm64
    internet.cut()
    with mirror(internet, lock) as (address, output):
        assert "): present" in output
        internet.env["LABKIT_REGISTRY_MIRRORS"] = f"http://{address}"
        assert "as locked" in internet.labkit("images", "fetch", "--lock", lock)
        assert internet.labkit("docker", "run", "--rm", "busybox", "echo", "hi") == "hi\n"
        internet.labkit("docker", "pull", "--platform=linux/arm64", "busybox")
        internet.labkit("docker", "tag", "busybox", f"{address}/library/busybox")
        internet.labkit("docker", "push", f"{address}/library/busybox")
    with mirror(internet, lock) as (_, output):
        assert "the tag latest stays with the image that was pushed" in output


@pytest.mark.slow
@pytest.mark.parametrize("name", ["python:slim", "alpine:latest"])
def test_a_bundle_brings_an_image_and_its_packages_to_a_lab_without_a_network(name):
    with mock_internet([name]) as internet:
        lock, bundle = lock_of(internet, name), internet.directory / "course.tar"
        internet.labkit("images", "fetch", "--lock", lock, "-o", bundle)
        internet.cut()
        start_another_lab(internet)
        internet.labkit("images", "load-bundle", bundle)
        assert internet.hub.tags[name] in digests_of(internet, name)
        internet.labkit("docker", "run", "--rm", name, "sh", "-c", read_lock(lock)[name].install)


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_chapters_and_a_milestone_run_again_after_the_network_is_cut():
    sample = ("chapter:00", "chapter:05", "milestone:1")
    with mock_internet() as internet:
        # Chapter 12's nodes need the images of chapter 07, which include a second tag of busybox.
        internet.run(*COURSE, *sample, "chapter:07", "network:cut", *sample, "chapter:12")
        # An assigned milestone also has redis:7, for projects begun with 0.5.0 or earlier.
        expected = ["alpine", "busybox", "busybox", "debian", "python", "redis", "redis"]
        assert sorted(internet.hub.pulls) == expected
