"""Reading a log file while it grows."""

import pytest

from labkit.host.engine.logs.log_files import LogFiles


@pytest.mark.parametrize(
    ("tail", "follow", "expected"), [(0, False, b""), (1, False, b"b\n"), (1, True, b"b\nc\n")]
)
def test_a_tail_includes_later_lines_only_when_following(tmp_path, tail, follow, expected):
    path = tmp_path / "log"
    path.write_bytes(b"a\nb\n")
    reader = LogFiles(path)
    reader.open(tail, follow=follow)
    with path.open("ab") as file:
        file.write(b"c\n")
    assert b"".join(iter(reader.read, b"")) == expected
    reader.close()
