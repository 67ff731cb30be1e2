"""Without openat2, as under gVisor, a path leads to the same file inside the root."""

import errno
import itertools
import os

import pytest

from labkit.host.image import confined_fs

LINKS = {"top": "/", "up": "../..", "loop": "loop", "last": "/dir/file", "nowhere": "absent"}
FLAGS = (
    os.O_RDONLY,
    os.O_PATH,
    os.O_PATH | os.O_NOFOLLOW,
    os.O_DIRECTORY,
    confined_fs.O_DIRECTORY_FLAGS,
)


def outcomes(root):
    results = {}
    for *names, flags in itertools.product(*[["dir", "file", "..", *LINKS]] * 3, FLAGS):
        try:
            fd = confined_fs.open_in_root(root, "/".join(names), flags)
        except OSError as error:
            results[*names, flags] = errno.errorcode[error.errno]
        else:
            results[*names, flags] = os.fstat(fd).st_ino
            os.close(fd)
    return results


def test_the_walk_agrees_with_the_kernel(tmp_path, monkeypatch):
    if not confined_fs._has_openat2():
        pytest.skip("needs openat2 to compare with")
    for directory in (tmp_path, tmp_path / "dir"):
        (directory / "dir").mkdir()
        (directory / "file").touch()
        for name, target in LINKS.items():
            (directory / name).symlink_to(target)
    root = confined_fs.open_directory(tmp_path)
    expected = outcomes(root)
    monkeypatch.setattr(confined_fs, "_has_openat2", lambda: False)
    assert outcomes(root) == expected
    os.close(root)
