"""A course's site is built with one pull of each image, as the author would pull it."""

import base64
import json
import shutil
from datetime import UTC, datetime
from pathlib import Path

import pytest

from labkit.daemon.http.certificates import Authority
from tests.lab.host.offline.test_course_images import lock_of, mirror
from tests.support.online.internet import mock_internet
from tests.support.online.servers import HOSTS

pytestmark = [
    pytest.mark.release,
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.mounted_root,
    pytest.mark.other_ids,
]
COURSE = 'id = "cs"\ntitle = "CS"\n[[weeks]]\nchapters = ["30-first", "31-second", "32-third"]\n'
LOGIN = base64.b64encode(b"ada:plumtree").decode()


@pytest.fixture
def internet():
    with mock_internet(["busybox:latest"]) as internet:
        yield internet


def write_chapter(folder, name, options):
    sources = [
        ("markdown", f"# {name[:2]} · A chapter\n\n## 1. A part"),
        ("code", f'{options}\nimport labkit; labkit.part("{name[:2]}.1")'),
        ("code", "%docker run --rm busybox expr 1200 + 34\n!cat $DOCKER_CONFIG/* || true"),
    ]
    cells = []
    for number, (kind, source) in enumerate(sources):
        cells.append({"cell_type": kind, "id": f"c{number}", "metadata": {}, "source": source})
        if kind == "code":
            cells[-1] |= {"outputs": [], "execution_count": None}
    document = {"cells": cells, "metadata": {}, "nbformat": 4, "nbformat_minor": 5}
    (folder / "notebooks" / f"{name}.ipynb").write_text(json.dumps(document))


@pytest.fixture
def course(tmp_path, internet):
    folder = tmp_path / "course"
    (folder / "notebooks").mkdir(parents=True)
    (folder / "course.toml").write_text(COURSE)
    write_chapter(folder, "30-first", "#| lab: own\n#| pulls: busybox")
    write_chapter(folder, "31-second", "#| pulls: busybox")
    write_chapter(folder, "32-third", "#| lab: own\n#| pulls: busybox")
    config = {"auths": {"https://index.docker.io/v1/": {"auth": LOGIN}}}
    (tmp_path / "config.json").write_text(json.dumps(config))
    internet.env["DOCKER_CONFIG"] = str(tmp_path)
    return folder


def test_all_chapters_cost_one_pull_and_none_sees_the_login(internet, course, tmp_path):
    internet.labkit("course", "site", tmp_path / "site", cwd=course)
    assert internet.hub.pulls == ["busybox"]
    pages = [path.read_text() for path in tmp_path.glob("site/notebooks/3*.html")]
    assert len(pages) == 3
    assert all("1234" in page and LOGIN not in page for page in pages)


def test_the_pull_has_the_authors_login(internet, course, tmp_path):
    """The mock refuses a token only to a request with a login."""
    internet.hub.rejects_logins = True
    internet.labkit("course", "site", tmp_path / "site", "30", cwd=course)
    assert any(request.startswith("401 GET auth.") for request in internet.hub.requests)


@pytest.mark.slow
def test_the_pull_uses_the_authors_mirror(internet, course, tmp_path):
    etc = Path(internet.env["LABKIT_HOME"], "etc")
    with mirror(internet, lock_of(internet)) as (address, _):
        etc.mkdir(exist_ok=True)
        (etc / "daemon.json").write_text(json.dumps({"registry-mirrors": [f"http://{address}"]}))
        internet.hub.pulls.clear()
        internet.labkit("course", "site", tmp_path / "site", "30", cwd=course)
    assert internet.hub.pulls == []


@pytest.mark.slow
def test_the_pull_trusts_the_authors_certificates(internet, course, tmp_path):
    system = internet.directory / "ca.crt"
    for host in HOSTS:
        directory = Path(internet.env["LABKIT_HOME"], "etc/certs.d", host)
        directory.mkdir(parents=True)
        shutil.copy(system, directory)
    system.write_bytes(Authority.create("another", datetime.now(UTC)).certificate)
    internet.labkit("course", "site", tmp_path / "site", "30", cwd=course)
    assert internet.hub.pulls == ["busybox"]
