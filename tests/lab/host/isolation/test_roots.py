"""What a root file system may be: a stack with or without a place to write, or a plain folder."""

from __future__ import annotations

import os
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from labkit.host.isolation.spec import ContainerSpec, Mount, RootSpec
from labkit.host.isolation.start_errors import ContainerStartFailure
from tests.lab.host.isolation.isolation_kit import Host


def with_root(spec: ContainerSpec, root: RootSpec) -> ContainerSpec:
    return replace(spec, root=root)


def prepared(rootfs: Path) -> None:
    """Mount points cannot be made in a root nobody may write to."""
    for name in ("proc", "sys", "dev"):
        (rootfs / name).mkdir(exist_ok=True)


async def test_a_plain_folder_can_be_the_root(host: Host) -> None:
    copy = host.folder / "copy"
    shutil.copytree(host.rootfs, copy, symlinks=True)
    spec = with_root(host.spec("sh", "-c", "echo kept > /file; ls /"), RootSpec(path=copy))
    result = await host.finish(await host.start(spec, hold=True))
    assert "etc" in result.stdout.split()
    assert (copy / "file").read_text() == "kept\n"


async def test_one_layer_alone_is_read_only(host: Host) -> None:
    layer = host.folder / "layer"
    shutil.copytree(host.rootfs, layer, symlinks=True)
    prepared(layer)
    spec = with_root(host.spec("sh", "-c", "touch /x || echo refused"), RootSpec(lowers=(layer,)))
    result = await host.finish(await host.start(spec, hold=True))
    assert result.stdout == "refused\n"
    assert not (layer / "x").exists()


@pytest.mark.parametrize("count", [2, 60, 126])
async def test_many_layers_stack_topmost_first(host: Host, count: int) -> None:
    layers = []
    for number in range(count - 1):
        layer = host.folder / ("a folder whose name takes room, with: odd signs" + str(number))
        layer.mkdir()
        (layer / "which").write_text(f"{number}\n")
        (layer / f"own{number}").touch()
        layers.append(layer)
    spec = host.spec("sh", "-c", "cat /which; ls / | grep -c own")
    root = replace(spec.root, lowers=(*layers, host.rootfs))
    result = await host.finish(await host.start(with_root(spec, root), hold=True))
    assert result.stdout == f"0\n{count - 1}\n"


async def test_a_missing_layer_is_named(host: Host) -> None:
    spec = host.spec("true")
    root = replace(spec.root, lowers=(host.folder / "gone",))
    with pytest.raises(ContainerStartFailure, match=r"mount overlay root: .*/gone: no such file"):
        await host.start(with_root(spec, root))


async def test_a_missing_volume_is_named(host: Host) -> None:
    mount = Mount("bind", "/data", source=str(host.folder / "gone"))
    with pytest.raises(ContainerStartFailure, match="gone") as caught:
        await host.run("true", extra_mounts=(mount,))
    assert 'to rootfs at "/data"' in caught.value.message


async def test_a_volatile_overlay_remounts_only_after_its_incompat_marker_is_removed(
    host: Host,
) -> None:
    release = tuple(int(part) for part in os.uname().release.split(".")[:2])
    if release < (6, 5):
        pytest.skip("older kernels get the plain mount")
    spec = host.spec("sh", "-c", "grep ' / ' /proc/mounts; echo more >> /file; cat /file")
    spec = with_root(spec, replace(spec.root, volatile=True))
    result = await host.finish(await host.start(spec, hold=True))
    assert "volatile" in result.stdout.splitlines()[0]
    with pytest.raises(ContainerStartFailure, match="overlay"):
        await host.start(spec)
    assert spec.root.work is not None
    shutil.rmtree(spec.root.work / "work" / "incompat")
    result = await host.finish(await host.start(spec, hold=True))
    assert result.stdout.splitlines()[1:] == ["more", "more"]
