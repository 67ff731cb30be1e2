"""A learner's labs behind the mock Docker Hub: each image costs one pull."""

import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.support.online.internet import mock_internet

pytestmark = [
    pytest.mark.slow,
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.mounted_root,
    pytest.mark.other_ids,
]
IN_LESSON = """
import os, pathlib, sys
from labkit.records.labs.labs import lab_of
from labkit.client.selection import Selection
own = Selection.from_environment()
lesson = own.in_lab(lab_of(sys.argv[1], pathlib.Path("/"), own.paths).paths)
os.execve(sys.executable, [sys.executable, *sys.argv[2:]], lesson.environment())
"""
FETCH = "from labkit.jupyter.magics.course_images import *; fetch_images(['busybox'])"
PREFETCH = (
    "from labkit.jupyter.magics.prefetch import *;"
    "prefetch_images(['busybox'], Selection.from_environment())"
)


@pytest.fixture
def internet():
    with mock_internet(["busybox:latest"]) as internet:
        yield internet


def python_in(internet, chapter, *arguments):
    return internet.run(sys.executable, "-c", IN_LESSON, f"chapter:{chapter}", *arguments)


def labkit_in(internet, chapter, line):
    return python_in(internet, chapter, "-m", "labkit.cli", *line.split())


def test_two_lessons_at_once_a_node_and_the_learners_lab_share_one_pull(internet):
    internet.hub.bytes_per_s = 1_000_000
    with ThreadPoolExecutor() as threads:
        list(threads.map(lambda chapter: labkit_in(internet, chapter, "docker pull busybox"), "12"))
    labkit_in(internet, "1", "docker system prune -af")
    assert "space: 0B" in internet.labkit("images", "prune")
    labkit_in(internet, "1", "nodes add n1")
    assert "hi\n" in labkit_in(internet, "1", "docker -c n1 run --rm busybox echo hi")
    internet.cut()
    assert internet.labkit("docker", "images", "-q") == ""
    assert "Cache: " in internet.labkit("docker", "run", "--rm", "busybox", "true")
    assert internet.hub.pulls == ["busybox"]


def test_an_image_is_prefetched_once_and_enters_no_lessons_lab(internet):
    labkit_in(internet, "1", "up")
    for _ in range(2):
        python_in(internet, "1", "-c", PREFETCH)
    assert labkit_in(internet, "1", "docker images -q") == ""
    internet.cut()
    assert "Fetching" not in python_in(internet, "2", "-c", FETCH)
    assert "stand-in" not in labkit_in(internet, "2", "docker inspect busybox")
    assert internet.hub.pulls == ["busybox"]


def test_a_lesson_takes_an_image_from_under_the_learners_running_container(internet):
    internet.labkit("docker", "run", "-d", "--init", "--name=mine", "busybox", "sleep", "600")
    internet.cut()
    assert "Fetching" not in python_in(internet, "1", "-c", FETCH)
    assert labkit_in(internet, "1", "docker run --rm busybox echo hi") == "hi\n"
    assert "root:" in internet.labkit("docker", "exec", "mine", "cat", "/etc/passwd")
    assert internet.hub.pulls == ["busybox"]


def test_cached_files_belong_to_the_root_of_a_remapped_container(internet):
    labkit_in(internet, "1", "up --userns-remap=default")
    assert labkit_in(internet, "1", "docker run -q --rm busybox stat -c %u /etc/passwd") == "0\n"


def test_a_lessons_lab_starts_with_the_options_of_labkit_up_until_labkit_down(internet):
    internet.labkit("up", "--mode=hollow", "--offline")
    assert "(without containers," in labkit_in(internet, "1", "up")
    assert "Stand-in: " in labkit_in(internet, "1", "docker pull busybox")
    internet.labkit("down")
    assert "(rootful," in labkit_in(internet, "2", "up")
    assert "Stand-in: " not in labkit_in(internet, "2", "docker pull busybox")
