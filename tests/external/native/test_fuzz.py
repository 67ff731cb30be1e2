"""A short coverage-guided run of each C parser under ASan and UBSan, from a fixed seed.

For a longer search, set LABKIT_FUZZ_SCALE to a factor and LABKIT_FUZZ_SEED to another seed.
"""

from __future__ import annotations

import os
import shutil
import struct
import subprocess
from pathlib import Path

import pytest

SOURCE = Path(__file__).parents[3] / "native"
TARGETS = Path(__file__).with_name("fuzz")

RUNS = {"frames": 30_000, "spec": 50_000, "log": 500, "path": 1000}
# Valid inputs, from which mutations reach the deeper branches sooner.
CORPUS = {
    "frames": [b'{"log":"a\\ud83d\\ude00\\n","stream":"stdout","time":"2024-05-01T10:00:00.5Z"}\n'],
    "log": [b"\0" + 'é<"\u2028😀\n'.encode(), b"\xff" + "long €".encode() * 9],
    "box": [struct.pack("=II4sI1s", 13, 4, b"kill", 1, b"9")],
    "shim": [struct.pack("=BHHI24x", 9, 1, kind, 1) for kind in range(10)],
    "spec": [
        struct.pack("=HHI", tag, 0, size) + bytes(size) for tag in range(48) for size in (4, 16, 64)
    ],
    "path": [b"/a/./b/../c"],
    "text": [b"1 2 3\n0 1000 1\n", b"1 (a) b)" + b" 7" * 22, b"/bin::bin", b"mode=755,,ro"],
}


def run(*command, cwd=None):
    return subprocess.run(
        command, cwd=cwd, capture_output=True, text=True, errors="replace", check=False
    )


@pytest.fixture(scope="module")
def programs(tmp_path_factory):
    for tool in ("cmake", "clang"):
        if shutil.which(tool) is None:
            pytest.skip(f"{tool} is missing")
    if not any(Path(run("clang", "-print-resource-dir").stdout.strip()).rglob("*.fuzzer*.a")):
        pytest.skip("libFuzzer is missing (libclang-rt-dev)")
    build = tmp_path_factory.mktemp("fuzz")
    for arguments in (
        ("-S", SOURCE, "-B", build, "-DLABKIT_FUZZ=ON", "-DCMAKE_C_COMPILER=clang"),
        ("--build", build),
    ):
        result = run("cmake", *arguments)
        assert result.returncode == 0, result.stdout + result.stderr
    return build / "fuzz"


def fuzz(program, target, directory):
    corpus = directory / "corpus"
    corpus.mkdir()
    for number, data in enumerate(CORPUS[target]):
        (corpus / str(number)).write_bytes(data)
    runs = RUNS.get(target, 10_000) * int(os.environ.get("LABKIT_FUZZ_SCALE", "1"))
    seed = os.environ.get("LABKIT_FUZZ_SEED", "1")
    # Addresses steer the mutations too, and older ASan runtimes crash under 32-bit ASLR.
    fixed_addresses = ("setarch", "-R") if run("setarch", "-R", "true").returncode == 0 else ()
    return run(*fixed_addresses, program, f"-seed={seed}", f"-runs={runs}", corpus, cwd=directory)


@pytest.mark.parametrize("target", sorted(path.stem for path in TARGETS.glob("*.c")))
def test_no_input_makes_a_parser_misbehave(programs, target, tmp_path):
    result = fuzz(programs / f"fuzz_{target}", target, tmp_path)
    print(result.stderr[-6000:])
    assert result.returncode == 0


@pytest.mark.usefixtures("programs")
def test_the_run_is_long_enough_to_find_an_overflow(tmp_path):
    """Remove the bound that keeps a truncated record's text inside the output buffer."""
    faulty, program = tmp_path / "faulty.c", tmp_path / "faulty"
    faulty.write_text((SOURCE / "frames.c").read_text().replace("end - stamp, text", "end, text"))
    sources = (faulty, TARGETS / "frames.c")
    compiled = run("clang", "-fsanitize=fuzzer,address", f"-I{SOURCE}", "-o", program, *sources)
    assert compiled.returncode == 0, compiled.stderr
    assert "heap-buffer-overflow" in fuzz(program, "frames", tmp_path).stderr
