"""The next step towards a kernel follows what is installed and what is being built."""

import os

import pytest

from labkit.base.linux.available_memory import compiler_jobs
from labkit.base.packages import uml_installation


def test_the_advice_follows_the_build(tmp_path, monkeypatch):
    monkeypatch.delenv("LABKIT_LINUX", raising=False)
    monkeypatch.setattr(uml_installation, "BUILT_KERNEL", tmp_path / "linux")
    monkeypatch.setattr(uml_installation, "BUILD_PROGRESS", tmp_path / "linux.progress")
    assert "`make kernel" in uml_installation.build_advice()
    (tmp_path / "linux.progress").write_text("42\n")
    assert "42% done" in uml_installation.build_advice()
    os.utime(tmp_path / "linux.progress", (0, 0))  # the build was killed
    assert "`make kernel" in uml_installation.build_advice()
    (tmp_path / "linux").touch(mode=0o755)
    assert "is built" in uml_installation.build_advice()


def test_without_a_clone_the_advice_needs_neither_make_nor_a_package(tmp_path, monkeypatch):
    monkeypatch.setattr("sys.prefix", str(tmp_path))
    monkeypatch.setattr("shutil.which", lambda name: name)
    monkeypatch.setattr(uml_installation, "DOWNLOAD_FAILURE", tmp_path / "failure")
    assert "-m labkit.setup.own_kernel --wait" in uml_installation.installation_advice()


@pytest.mark.parametrize(
    ("release", "is_too_new"),
    [("6.1.176", False), ("6.2.0", False), ("6.18.9-1", False), ("6.19", True), ("7.0.1", True)],
)
def test_kernels_without_shared_memory_are_too_new(release, is_too_new):
    assert bool(uml_installation.why_too_new(release)) == is_too_new


@pytest.mark.parametrize(
    ("quota", "memory_mib", "jobs"),
    [("max", 8192, 16), ("200000", 8192, 2), ("50000", 8192, 1), ("max", 800, 3), ("max", 100, 1)],
)
def test_a_build_stays_within_a_containers_limits(tmp_path, monkeypatch, quota, memory_mib, jobs):
    monkeypatch.setattr(os, "cpu_count", lambda: 64)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(16))
    (tmp_path / "self").mkdir()
    files = {
        "self/cgroup": "0::/\n",
        "cpu.max": f"{quota} 100000",
        "memory.max": str(memory_mib << 20),
        "memory.current": "0",
        "memory.stat": "",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    assert compiler_jobs(tmp_path, tmp_path) == jobs
