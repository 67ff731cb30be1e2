"""--chmod means what chmod(1) does with the same words."""

import random
import subprocess

import pytest

from labkit.base.errors import InvalidParameter
from labkit.host.image.builder.dockerfile.chmod import changed_mode


def symbolic_mode(rng):
    """A mode in letters."""
    clauses = []
    for _ in range(rng.randint(1, 3)):
        classes = "".join(rng.sample("ugo", rng.randint(1, 3))) if rng.random() < 0.8 else "a"
        bits = "".join(rng.sample("rwxXst", rng.randint(0, 4)))
        if rng.random() < 0.2:
            bits = rng.choice("ugo")
        clauses.append(classes + rng.choice("+-=") + bits)
    return ",".join(clauses)


def test_symbolic_modes_agree_with_chmod(tmp_path):
    rng = random.Random(5)
    file, folder = tmp_path / "file", tmp_path / "folder"
    file.touch()
    folder.mkdir()
    for _ in range(60):
        text = symbolic_mode(rng)
        for path in (file, folder):
            before = rng.randrange(0o1000)
            path.chmod(before)
            subprocess.run(["chmod", text, path], check=True)
            mode = changed_mode(text, before, is_folder=path is folder)
            assert oct(mode) == oct(path.stat().st_mode & 0o7777), (text, oct(before))


@pytest.mark.parametrize("text", ["", "9", "77777", "u", "u+q", "rw", "u+r,", "-1"])
def test_an_invalid_mode_is_refused(text):
    with pytest.raises(InvalidParameter, match="invalid chmod parameter"):
        changed_mode(text, 0o644, is_folder=False)
