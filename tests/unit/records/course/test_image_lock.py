"""The format of an image lock, and the course's own lock."""

import json
import tomllib

import pytest

from labkit.base.errors import CommandError
from labkit.host.image.registry.releases import version_candidates
from labkit.records.course.course_directory import course_files
from labkit.records.course.editions import Editions
from labkit.records.course.image_lock import (
    LockedImage,
    course_lock,
    find_locked,
    format_lock,
    read_lock,
)
from labkit.records.course.markup import read_marks
from tests.support.online.images import PUBLISHED

ENTRY = f'["docker.io/library/redis"]\nversion = "8.0.1"\ndigest = "sha256:{"a" * 64}"\n'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_lock_is_read_as_editors_save_it(tmp_path, encoding):
    path = tmp_path / "images.lock"
    path.write_text(ENTRY, encoding, newline="\r\n")
    assert read_lock(path)["redis:latest"].by_version.familiar == "redis:8.0.1"


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("redis = 7", "redis needs a version and a digest"),
        (ENTRY + "instal = 'x'", "unknown key instal"),
        (ENTRY.replace('"8.0.1"', "8.0"), "must be of type str"),
        (ENTRY.replace("8.0.1", "../x"), "invalid"),
        (ENTRY.replace("aaaa", "a"), "invalid"),
        ("[redis:7]", "line 1"),
    ],
)
def test_a_broken_lock_is_refused_with_the_reason(tmp_path, text, reason):
    path = tmp_path / "images.lock"
    path.write_text(text)
    with pytest.raises(CommandError, match=rf"images\.lock: .*{reason}"):
        read_lock(path)


@pytest.mark.parametrize(
    ("tag", "expected"),
    [
        ("latest", ["3.10.2", "3.10", "3.9.20", "2.7.18"]),
        ("slim", ["3.10.2-slim"]),
        ("3.9", ["3.9.20"]),
        ("3.9.20", []),
    ],
)
def test_a_tag_is_matched_with_exact_versions_of_its_series_and_variant(tag, expected):
    tags = "2.7.18 20260101 3 3.10 3.10.2 3.10.2-slim 3.10.2-slim-trixie 3.11.0rc1 3.9.20 slim"
    assert version_candidates(tag, tags.split()) == expected


def test_every_image_that_the_course_declares_is_locked():
    declared = []
    for path in course_files().glob("notebooks/*.ipynb"):
        for cell in read_marks(json.loads(path.read_text()))["cells"]:
            declared += cell["metadata"].get("labkit", {}).get("pulls", [])
    for path in course_files().glob("exercises/*/exercise.toml"):
        editions = Editions(path.parent)
        for folder in (path.parent, *map(editions.folder, editions.earlier)):
            declared += tomllib.loads((folder / path.name).read_text()).get("images", [])
    lock = read_lock(course_lock())
    declared.append("redis:7")  # in projects that were begun with 0.5.0 or earlier
    assert {find_locked(lock, name) for name in declared} == set(lock.values())
    assert format_lock(lock.values()) == course_lock().read_text()


def test_the_mock_has_the_published_configuration_of_each_locked_version():
    for name, image in read_lock(course_lock()).items():
        env = " ".join(PUBLISHED[name].get("Env", []))
        if "_VERSION=" in env:
            assert f"_VERSION={image.version.partition('-')[0]}" in env


def test_a_shorter_version_finds_its_entry():
    image = LockedImage("python:slim", "3.15.0-slim", "sha256:" + "0" * 64)
    lock = {image.name: image}
    for name in ("python:slim", "python:3-slim", "library/python:3.15-slim"):
        assert find_locked(lock, name) == image
    for name in ("python", "python:3.15", "python:3.1-slim", "mine/python:3-slim"):
        assert find_locked(lock, name) is None
