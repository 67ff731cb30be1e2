"""The versions in the mock Docker Hub's images, and their programs beside the stand-ins'."""

import re

import pytest

from labkit.records.course.image_lock import read_lock
from tests.lab.conftest import private_lab
from tests.support.online.images import FROM_PACKAGES, LOCK, PUBLISHED, ROOT, major_version
from tests.support.online.internet import mock_internet

pytestmark = [
    pytest.mark.release,
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.mounted_root,
    pytest.mark.other_ids,
]
VERSION_COMMANDS = {
    "debian": "cat /etc/debian_version",
    "nginx": "nginx -v",
    "node": "node --version",
    "postgres": "postgres --version",
    "python": "python --version",
    "redis": "redis-server --version",
}
LIST_PROGRAMS = (
    "IFS=:; for d in $PATH; do for f in $d/*; do test ! -x $f || echo ${f##*/}; done; done"
)
FOR_APT = {"apt-key", "gpgv"}
"""Debian 12's apt cannot verify a signature without these, so its stand-ins keep them."""


@pytest.fixture(scope="module")
def internet():
    with mock_internet(tuple(FROM_PACKAGES)) as internet:
        yield internet


@pytest.fixture(scope="module")
def offline_lab():
    with private_lab(LABKIT_OFFLINE="images") as lab:
        yield lab


def shell_in(image, script):
    return ("run", "--rm", "--quiet", "--entrypoint", "sh", image, "-c", script)


def programs_in(listing):
    """Return the names of programs, without the version that some have, as in python3.11."""
    return {re.sub(r"\d+(\.\d+)+", "X.Y", name) for name in listing.split()}


def documented_versions():
    """Return the manual's locked and tested version of each image."""
    manual = (ROOT / "docs/machines.md").read_text()
    section = manual.partition("### The official images")[2].partition("\n## ")[0]
    rows = re.findall(r"(?m)^\| `(\S+)` \| (\S+) \| ([^|]+) \|", section)
    return {name: (locked, tested) for name, locked, tested in rows}


def test_the_manual_lists_each_image_with_its_locked_version():
    listed = {name: locked for name, (locked, _) in documented_versions().items()}
    assert listed == {name: read_lock(LOCK)[name].version for name in PUBLISHED}


@pytest.mark.parametrize("name", FROM_PACKAGES)
def test_an_image_from_packages_runs_the_locked_major_version(internet, name):
    output = internet.labkit("docker", *shell_in(name, VERSION_COMMANDS[name.partition(":")[0]]))
    locked, tested = read_lock(LOCK)[name].version, re.search(r"\d+(\.\d+)+", output)[0]
    print(f"{name}: locked {locked}, tested {tested}")
    assert major_version(name, tested) == major_version(name, locked)
    assert documented_versions()[name][1].startswith(f"{major_version(name, tested)}, ")


@pytest.mark.parametrize("name", FROM_PACKAGES)
def test_a_stand_in_has_no_program_that_the_closer_image_lacks(internet, offline_lab, name):
    command = shell_in(name, LIST_PROGRAMS)
    closer = programs_in(internet.labkit("docker", *command))
    stand_in = programs_in(offline_lab.ok(*command, timeout_s=300))
    assert "sed" in stand_in
    assert stand_in - closer - FOR_APT == set()
