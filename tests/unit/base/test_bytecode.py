"""Bytecode in the lab's home, for those who may not or will not have it beside the source."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]

LOAD = """
import sys
from pathlib import Path
from labkit.base.bytecode import enable_bytecode_cache
sys.path.insert(0, sys.argv[1])
enable_bytecode_cache(Path(sys.argv[2]))
import module
print(module.word)
"""


def load(source, home, **env):
    args = [sys.executable, "-c", LOAD, str(source), str(home)]
    result = subprocess.run(
        args, env={**os.environ, **env}, cwd=ROOT, capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stderr
    return result.stdout.strip()


def kept(home):
    return [path.name.partition(".")[0] for path in home.rglob("module*.pyc")]


def test_unwritable_bytecode_is_cached_in_the_home_and_follows_the_source(tmp_path):
    source, home = tmp_path / "source", tmp_path / "home"
    source.mkdir()
    home.mkdir()
    for word in ("first", "another"):
        (source / "module.py").write_text(f"word = {word!r}")
        for _ in range(2):
            assert load(source, home, PYTHONDONTWRITEBYTECODE="1") == word
        assert kept(home) == ["module"]
    assert not list(source.rglob("*.pyc"))


def test_bytecode_in_a_writable_directory_is_cached_beside_the_source(tmp_path):
    (tmp_path / "module.py").write_text("word = 'said'")
    assert load(tmp_path, tmp_path / "home", PYTHONDONTWRITEBYTECODE="") == "said"
    assert kept(tmp_path) == ["module"]
    assert not (tmp_path / "home").exists()
