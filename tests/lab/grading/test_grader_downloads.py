"""The grader fetches what an exercise declares, and a submission reaches nothing else."""

import json
import sys

import pytest

from labkit.records.course.notebook_file import notebook_cell, notebook_text
from tests.support.online.internet import mock_internet
from tests.support.online.servers import SERVER_ADDRESS

pytestmark = [pytest.mark.root, pytest.mark.user_namespaces, pytest.mark.slow]

CHECKS = """
from labkit.lessons.checks.checks import check, expect

@check(title="bash is installed, and the outside is out of reach", points=1)
def installed(world):
    code = world.container("job").exit_code
    return expect(code == 0, expected=0, found=code)
"""
JOB = f"apk add bash && ! nc -w 1 {SERVER_ADDRESS} 80"


def score(net, directory, settings, image="alpine", job=JOB):
    directory.mkdir(exist_ok=True)
    code = f"%load_ext labkit\n%docker run --name job {image} sh -c '{job}'"
    for name, source in (
        (directory.name, "# YOUR CODE HERE"),
        ("solution", code),
        ("../mine", code),
    ):
        cell = notebook_cell("code", "job", source, is_solution=True)
        (directory / f"{name}.ipynb").write_text(notebook_text([cell]))
    (directory / "checks.py").write_text(CHECKS)
    (directory / "exercise.toml").write_text(f'images = ["{image}"]\n{settings}')
    output = net.run(
        "sh",
        "-c",
        f'"$0" -m labkit.cli rehearse --json --exercise {directory} mine.ipynb; true',
        sys.executable,
        cwd=directory.parent,
    )
    reports = [line for line in output.splitlines() if line.startswith("{")]
    assert reports, output
    return json.loads(reports[0])["score"]


def test_only_declared_packages_install_unless_the_exercise_allows_any(tmp_path):
    with mock_internet(["alpine:latest"]) as net:
        assert score(net, tmp_path / "any", 'needs = ["packages"]') == 1
        assert not (net.directory / "run/docker.sock").exists()
        net.hub.requests.clear()
        assert score(net, tmp_path / "undeclared", "") == 0
        assert not net.hub.requests
        assert score(net, tmp_path / "declared", 'packages = { alpine = "apk add bash" }') == 1
        assert len(net.hub.pulls) == 1


def test_an_image_may_be_declared_by_digest(tmp_path):
    with mock_internet(["alpine:latest"]) as net:
        image = f"alpine@{net.hub.tags['alpine:latest']}"
        assert (
            score(net, tmp_path / "pinned", f'packages = {{ "{image}" = "apk add bash" }}', image)
            == 1
        )


def test_a_regrade_without_a_network_survives_expired_and_replaced_lists(tmp_path):
    def grade(package):
        job = f"apt-get update && apt-get install -y {package}"
        return score(net, tmp_path / package, f'packages = {{ debian = "{job}" }}', "debian", job)

    with mock_internet(["debian:latest"]) as net:
        net.publish_debian(age_days=77)
        assert grade("hello-mock") == 1
        net.publish_debian(age_days=40, version=2)
        assert grade("make") == 1
        net.cut()
        assert grade("hello-mock") == 1
