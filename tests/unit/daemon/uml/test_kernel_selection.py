"""When the lab starts a kernel of its own, and what that needs."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.daemon.uml import kernel, kernel_selection


@pytest.mark.parametrize(
    ("requested", "mode", "available_mode", "selected"),
    [
        ("auto", "auto", "rootful", False),
        ("auto", "auto", "rootless", False),
        ("auto", "auto", "hollow", True),
        ("auto", "hollow", "hollow", False),
        ("machine", "auto", "hollow", False),
        ("own", "auto", "rootful", True),
    ],
)
def test_a_kernel_is_started_where_nothing_else_works_or_on_request(
    requested, mode, available_mode, selected
):
    assert kernel_selection.is_chosen(requested, mode, available_mode) is selected


def test_labkit_kernel_selects_the_kernel_and_refuses_unknown_values(monkeypatch):
    monkeypatch.delenv("LABKIT_KERNEL", raising=False)
    assert kernel_selection.requested_kernel() == "auto"
    monkeypatch.setenv("LABKIT_KERNEL", "own")
    assert kernel_selection.requested_kernel() == "own"
    monkeypatch.setenv("LABKIT_KERNEL", "windows")
    with pytest.raises(InvalidParameter, match="windows"):
        kernel_selection.requested_kernel()


@pytest.mark.parametrize(
    ("named", "mode", "noted", "reason"),
    [
        ("", "auto", "disk", ""),
        ("own", "auto", "disk", "it was asked for"),
        ("", "auto", "disk.asked", "it was asked for"),
        ("", "auto", "disk.moved", "the lab was moved there"),
        ("machine", "auto", "disk.moved", ""),
        ("", "hollow", "disk.asked", ""),
    ],
)
def test_a_manual_kernel_selection_persists_across_restarts(
    monkeypatch, tmp_path, named, mode, noted, reason
):
    monkeypatch.setenv("LABKIT_KERNEL", named)
    (tmp_path / noted).touch()
    assert kernel_selection.manual_selection_reason(tmp_path, mode) == reason


@pytest.mark.uml_host
def test_a_missing_kernel_is_reported_with_a_build_hint(monkeypatch, tmp_path):
    monkeypatch.setattr("platform.machine", lambda: "x86_64")
    monkeypatch.setenv("LABKIT_LINUX", str(tmp_path / "linux"))
    with pytest.raises(Unsupported, match="linux") as refused:
        kernel.find_kernel()
    assert "make kernel" in refused.value.hint


def test_an_unsupported_architecture_is_named(monkeypatch):
    monkeypatch.setattr("platform.machine", lambda: "aarch64")
    with pytest.raises(Unsupported, match="aarch64"):
        kernel.find_kernel()


@pytest.mark.uml_host
def test_guest_memory_needs_a_directory_that_allows_execution(tmp_path):
    choices = [str(tmp_path / "missing"), str(tmp_path)]
    assert kernel.find_memory(choices, 1 << 40) == (str(tmp_path), 2048)
    with pytest.raises(Unsupported, match="folder"):
        kernel.find_memory(choices[:1], 1 << 40)


@pytest.mark.uml_host
def test_guest_memory_goes_to_a_directory_with_enough_free_space(monkeypatch, tmp_path):
    free = {"small": 300 << 20, "large": 1 << 30, "larger": 1 << 40}
    for name in free:
        (tmp_path / name).mkdir()
    monkeypatch.setattr(
        "shutil.disk_usage", lambda folder: SimpleNamespace(free=free[Path(folder).name])
    )

    def select_memory(names, available):
        folder, mib = kernel.find_memory([str(tmp_path / name) for name in names], available)
        return Path(folder).name, mib

    assert select_memory(["small", "large", "larger"], 1 << 30) == ("large", 768)
    assert select_memory(["small", "large"], 1 << 40) == ("large", 1024)
    assert select_memory(["small"], 1 << 40) == ("small", 300)
    with pytest.raises(Unsupported, match="needs 256 MB, and there are 150") as refused:
        select_memory(["large"], 200 << 20)
    assert "limit" in refused.value.hint
    free["small"] = 0
    with pytest.raises(Unsupported, match="there are 0") as refused:
        select_memory(["small"], 1 << 40)
    assert "TMPDIR" in refused.value.hint


def test_paths_with_spaces_reach_the_kernel_whole(tmp_path):
    args = kernel.command(
        Path("/opt/linux"), disk=Path("/home/a b/disk"), memory=3, bell=4, mib=512,
        run=Path("/run/x"), devices=("vec0:x",),
    )  # fmt: skip
    assert 'ubd0="/home/a b/disk"' in args
    assert args.index("vec0:x") < args.index("--")


@pytest.mark.uml_host
def test_a_kernel_with_memfd_support_needs_no_memory_directory(tmp_path):
    program = tmp_path / "linux"
    program.write_text("#!/bin/sh\necho memfd\n")
    program.chmod(0o700)
    assert kernel.place_memory(program, [], 1 << 30) == ("", 768)
    with pytest.raises(Unsupported, match="needs 256 MB"):
        kernel.place_memory(program, [str(tmp_path)], 100 << 20)
    program.write_text("#!/bin/sh\n")
    assert kernel.place_memory(program, [str(tmp_path)], 1 << 30) == (str(tmp_path), 768)
    program.write_text("no program")
    with pytest.raises(Unsupported, match="Exec format error"):
        kernel.place_memory(program, [], 1 << 30)
