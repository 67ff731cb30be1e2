"""The course runs beside other labs on one machine, and with the official images."""

import json
import re
import socket

import pytest

from labkit import free_port
from labkit.host.offline.standins.busybox import build_busybox, find_busybox
from labkit.records.course.course_directory import course_files
from labkit.records.course.markup import source_of

NOTEBOOKS = sorted(
    [*course_files().glob("notebooks/*.ipynb"), *course_files().glob("exercises/*/*.ipynb")]
)


@pytest.fixture
def stopped_lab(lab_paths, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(lab_paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab_paths.run))


def lines_matching(pattern: str) -> list[str]:
    """Return the lines of the course's code cells in which `pattern` is found."""
    assert NOTEBOOKS
    return [
        f"{path.parent.name}/{path.name}: {line}"
        for path in NOTEBOOKS
        for cell in json.loads(path.read_text(encoding="utf-8"))["cells"]
        if cell["cell_type"] == "code"
        for line in source_of(cell).splitlines()
        if re.search(pattern, line)
    ]


@pytest.mark.usefixtures("stopped_lab")
def test_a_port_stays_the_same_until_another_program_takes_it():
    port = free_port("shop")
    assert free_port("shop") == port
    with socket.create_server(("127.0.0.1", port)):
        assert free_port("shop") != port


@pytest.mark.usefixtures("stopped_lab")
def test_a_preferred_port_is_chosen_only_when_it_is_free():
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        assert free_port("shop", preferred=port) == free_port("shop")
    assert free_port("shop", preferred=port) == port


def test_no_notebook_publishes_a_fixed_port():
    assert lines_matching(r'(-p |--publish-add |")\d{2,5}:\d+["\s]') == []
    # After `exec`, localhost is the container's own.
    assert lines_matching(r"^(?!.* exec ).*localhost:\d") == []


def test_images_whose_majors_differ_are_pinned():
    # postgres 18 moved its data directory, and registry 3 its configuration.
    assert lines_matching(r"(FROM|image:|docker run .*) (postgres|registry)(:latest)?$") == []


def test_no_notebook_uses_both_alpine_and_httpd():
    # The official alpine has no httpd. Its stand-in does, so running the notebook would not fail.
    with_alpine, with_httpd = (
        {line.partition(":")[0] for line in lines_matching(pattern)}
        for pattern in (r"\balpine\b", r"\bhttpd\b")
    )
    assert with_alpine
    assert with_alpine & with_httpd == set()


@pytest.mark.skipif(find_busybox() is None, reason="this machine has no busybox")
def test_the_busybox_stand_in_has_no_directory_that_the_official_image_lacks():
    paths = set(build_busybox().root.paths())

    def children(directory):
        return {path.rpartition("/")[2] for path in paths if path.rpartition("/")[0] == directory}

    official = {"bin", "dev", "etc", "home", "lib", "lib64", "root", "tmp", "usr", "var"}
    assert {"bin", "etc"} <= children("") <= official
    assert children("etc") <= {"group", "localtime", "network", "nsswitch.conf", "passwd", "shadow"}
    assert children("var") == {"spool", "www"}
