"""Every reader of exercise.toml accepts the same files."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.grading.handin.instant import _image_names
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.course.incident_files import read_variant_lists


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_file_from_any_editor_is_read(tmp_path, encoding):
    text = 'images = ["busybox"]\r\n[variants]\r\nvolumes = ["volumes-owner"]\r\n'
    (tmp_path / "exercise.toml").write_bytes(text.encode(encoding))
    assert _image_names(tmp_path) == ["busybox"]
    assert read_variant_lists(tmp_path) == {"volumes": ("volumes-owner",)}


def test_the_file_is_optional_and_an_invalid_one_is_named(tmp_path):
    assert read_exercise_settings(tmp_path) == {}
    (tmp_path / "exercise.toml").write_text("images = [")
    with pytest.raises(InvalidParameter, match=f"{tmp_path.name}/exercise.toml: "):
        read_exercise_settings(tmp_path)
    assert _image_names(tmp_path) == []
