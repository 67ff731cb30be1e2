"""Known ways out of a container, each named after what must hold instead."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import os
import shlex
import struct
from dataclasses import replace
from pathlib import Path
from typing import Literal

import pytest

from labkit.base.errors import InvalidParameter
from labkit.host.isolation import defaults
from labkit.host.isolation.capabilities import ALL_CAPABILITIES
from labkit.host.isolation.shim_file import shim_path
from labkit.host.isolation.spec import CapabilitySets, Mount, NamespaceChoice
from labkit.host.isolation.start_errors import ContainerStartFailure
from tests.lab.host.isolation.isolation_kit import ALL_NEW, Host, process_state, syscall_number

F_GET_SEALS, F_SEAL_SEAL, F_SEAL_WRITE = 1034, 1, 8  # conda-forge's fcntl module lacks them

pytestmark = pytest.mark.quick
EVERY = frozenset(ALL_CAPABILITIES)
PRIVILEGED = {
    "capabilities": CapabilitySets(EVERY, EVERY, EVERY),
    "seccomp": None,
    "masked_paths": (),
    "readonly_paths": (),
}


# The program itself --------------------------------------------------------------------------


async def test_the_runtime_cannot_be_overwritten_through_proc_1_exe(host: Host) -> None:
    """CVE-2019-5736, with every capability: PID 1 of --init is our own program."""
    result = await host.sh(
        "readlink /proc/1/exe; (echo owned > /proc/1/exe) 2>/dev/null || echo refused",
        init=True,
        **PRIVILEGED,
    )
    assert result.stdout.split("\n")[0].startswith("/memfd:labkit-shim")
    assert result.stdout.split()[-1] == "refused"


async def test_the_running_shims_file_is_sealed_against_everyone(host: Host) -> None:
    shim = await host.start(host.spec("sleep", "100"))
    with pytest.raises(OSError, match=r"Text file busy|not permitted"):
        os.open(f"/proc/{shim.pid}/exe", os.O_WRONLY)
    handle = os.open(f"/proc/{shim.pid}/exe", os.O_RDONLY)
    seals = fcntl.fcntl(handle, F_GET_SEALS)
    os.close(handle)
    assert seals & F_SEAL_WRITE
    assert seals & F_SEAL_SEAL


def test_the_shim_loads_no_library_that_an_image_could_bring() -> None:
    """CVE-2019-14271: no interpreter, hence no dynamic linker, no NSS module."""
    data = shim_path().read_bytes()
    offset, size, count = (
        struct.unpack_from("=Q", data, 32)[0],
        *struct.unpack_from("=HH", data, 54),
    )
    types = [struct.unpack_from("=I", data, offset + i * size)[0] for i in range(count)]
    assert 3 not in types  # PT_INTERP


# Descriptors ---------------------------------------------------------------------------------


async def test_no_descriptor_of_the_host_leaks_in(host: Host) -> None:
    result = await host.sh("ls /proc/self/fd")
    assert result.stdout.split() == ["0", "1", "2", "3"]  # 3 is ls's own folder


async def test_no_descriptor_leaks_into_an_exec(host: Host) -> None:
    shim = await host.start(host.spec("sleep", "100"))
    result = await host.exec(shim, "ls", "/proc/self/fd")
    assert result.stdout.split() == ["0", "1", "2", "3"]


@pytest.mark.parametrize("number", range(3, 20))
async def test_a_working_folder_cannot_be_a_leaked_descriptor(host: Host, number: int) -> None:
    """CVE-2024-21626: WORKDIR /proc/self/fd/N."""
    try:
        result = await host.sh("pwd; ls ../../../../etc", cwd=f"/proc/self/fd/{number}")
    except ContainerStartFailure:
        return
    assert "shadow" not in result.stdout


async def test_an_exec_cannot_start_in_a_leaked_descriptor_either(host: Host) -> None:
    shim = await host.start(host.spec("sleep", "100"))
    for number in range(3, 12):
        with pytest.raises(ContainerStartFailure):
            await host.exec(shim, "pwd", cwd=f"/proc/self/fd/{number}")


# Images that lie -----------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["proc", "sys", "dev"])
async def test_an_image_cannot_move_a_kernel_file_system(
    host: Host, image: Path, name: str
) -> None:
    """CVE-2019-19921, 2023-28642, 2025-52881: the folder is a link to somewhere else.

    Alone, because what is mounted below it would be refused as well.
    """
    (image / name).symlink_to("/tmp")
    mounts = tuple(mount for mount in defaults.default_mounts() if mount.target == f"/{name}")
    with pytest.raises(ContainerStartFailure, match="too many levels of symbolic links"):
        await host.sh("true", lower=image, mounts=mounts, devices=())


async def test_a_mount_target_that_is_a_link_stays_inside(host: Host, image: Path) -> None:
    """CVE-2021-30465 without the race: the link is resolved inside the root."""
    source = host.folder / "volume"
    source.mkdir()
    (source / "mark").write_text("volume\n")
    outside = host.folder / "outside"
    outside.mkdir()
    (image / "data").symlink_to(f"../../../../../../..{outside}")
    mount = Mount("bind", "/data/sub", source=str(source))
    try:
        result = await host.sh(f"cat {outside}/sub/mark", lower=image, extra_mounts=(mount,))
        assert result.stdout == "volume\n"
    except ContainerStartFailure:
        pass
    assert os.listdir(outside) == []


async def test_folders_are_not_made_outside_the_root(host: Host, image: Path) -> None:
    """CVE-2024-45310: creating the target of a mount must not leave the root."""
    outside = host.folder / "outside"
    outside.mkdir()
    (image / "link").symlink_to(str(outside))
    spec = host.spec(
        "true",
        lower=image,
        extra_mounts=(Mount("tmpfs", "/link/new", data="size=1m"),),
    )
    with contextlib.suppress(ContainerStartFailure):
        await host.finish(await host.start(spec, hold=True))
    assert os.listdir(outside) == []


async def test_targets_swapped_while_mounting_stay_inside(host: Host) -> None:
    """CVE-2021-30465: a second container swaps a shared folder for a link all the time."""
    shared, outside = host.folder / "shared", host.folder / "outside"
    (shared / "inner").mkdir(parents=True)
    outside.mkdir()
    bind = Mount("bind", "/shared", source=str(shared))
    script = (
        f"cd /shared; ln -s {outside} evil; while :; do mv inner aside; mv evil inner; "
        "mv inner evil; mv aside inner; done"
    )
    attacker = await host.start(host.spec("sh", "-c", script, extra_mounts=(bind,)))
    inner = Mount("tmpfs", "/shared/inner/deep", data="size=1m")
    for _ in range(15):
        try:
            await host.run("true", extra_mounts=(bind, inner))
        except ContainerStartFailure:
            continue
    await attacker.cleanup()
    assert os.listdir(outside) == []


async def test_masked_paths_do_not_use_the_images_dev_null(host: Host, image: Path) -> None:
    """CVE-2025-31133: an image's /dev/null is not what hides kernel files.

    No /dev of ours lies over the image's, or its null device would be the true one anyway.
    """
    (image / "dev").mkdir()
    (image / "dev/null").write_text("the image's own\n")
    mounts = tuple(mount for mount in defaults.default_mounts() if mount.target == "/proc")
    script = "cat /proc/keys /proc/timer_list; stat -c %F /proc/keys"
    result = await host.sh(script, lower=image, mounts=mounts, devices=())
    assert result.stdout == "character special file\n"


async def test_the_console_is_not_mounted_over_a_link(host: Host, image: Path) -> None:
    """CVE-2025-52565: without a /dev of ours the image's own is used, links refused."""
    for name in ("dev/pts", "proc"):
        (image / name).mkdir(parents=True)
    (image / "dev/console").symlink_to("/etc/passwd")
    spec = host.spec("sh", "-c", "cat /etc/passwd", lower=image, tty=True)
    mounts = tuple(m for m in spec.mounts if m.target in ("/proc", "/dev/pts"))
    with pytest.raises(ContainerStartFailure, match="symbolic links"):
        await host.start(replace(spec, mounts=mounts, devices=()))


@pytest.mark.parametrize("kind", ["bind", "tmpfs"])
async def test_nothing_is_mounted_inside_proc(host: Host, kind: Literal["bind", "tmpfs"]) -> None:
    source = host.folder / "fake"
    source.mkdir()
    mount = Mount(kind, "/proc/sys", source=str(source) if kind == "bind" else "")
    with pytest.raises(ContainerStartFailure, match="a mount inside /proc is refused"):
        await host.run("true", extra_mounts=(mount,))


@pytest.mark.parametrize("key", ["../../etc/passwd", "net/../../../mem", "net..ipv4", "net/./x"])
async def test_path_traversal_in_a_sysctl_name_is_refused(host: Host, key: str) -> None:
    with pytest.raises(InvalidParameter, match="invalid sysctl name"):
        await host.run("true", sysctls={key: "1"})


@pytest.mark.parametrize("key", ["kernel.printk", "vm.swappiness", "fs.file-max", "kernel"])
async def test_a_sysctl_of_the_whole_machine_is_refused(host: Host, key: str) -> None:
    with pytest.raises(InvalidParameter, match="not in a separate kernel namespace"):
        await host.run("true", sysctls={key: "7"})


async def test_a_sysctl_of_a_shared_namespace_is_refused(host: Host) -> None:
    shared = {"net": NamespaceChoice.HOST}
    with pytest.raises(InvalidParameter, match="not in a separate kernel namespace"):
        await host.run("true", namespaces=shared, sysctls={"net.ipv4.ip_forward": "1"})


# Privileges ----------------------------------------------------------------------------------


async def test_inheritable_capabilities_are_empty(host: Host) -> None:
    """CVE-2022-29162, for the container and for an exec."""
    shim = await host.start(host.spec("sleep", "100"))
    result = await host.exec(shim, "grep", "CapInh", "/proc/self/status", "/proc/1/status")
    assert result.stdout.count("0000000000000000") == 2


async def test_control_groups_cannot_be_written(host: Host) -> None:
    """CVE-2022-0492, CVE-2023-25809."""
    result = await host.sh(
        "for d in /sys/fs/cgroup /sys/fs/cgroup/*; do mkdir $d/x 2>/dev/null && echo made; done; "
        "echo 1 > /sys/fs/cgroup/memory/cgroup.procs; ls /sys/fs/cgroup/*/release_agent; echo end"
    )
    assert result.stdout == "end\n"


def sockets_of(pid: int) -> set[str]:
    """The inodes of a process's sockets."""
    names = (os.readlink(entry.path) for entry in os.scandir(f"/proc/{pid}/fd"))
    return {name[8:-1] for name in names if name.startswith("socket:[")}


async def test_the_host_network_shows_no_control_socket(host: Host) -> None:
    """CVE-2020-15257: a container in the host's network may reach abstract sockets.

    Their names begin with `@`; the shim's socket has a path, which the container cannot follow.
    """
    shim = await host.start(host.spec("sleep", "100", namespaces={"net": NamespaceChoice.HOST}))
    observed = (await host.exec(shim, "cat", "/proc/net/unix")).stdout.splitlines()
    ours = sockets_of(shim.pid) | sockets_of(os.getpid())
    named = [
        line.split()[7] for line in observed if len(line.split()) > 7 and line.split()[6] in ours
    ]
    assert named, "the shim listens nowhere: the test shows nothing"
    assert not [name for name in named if name.startswith("@")]


@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("socket", (38, 5, 0)),  # AF_ALG
        ("socket", (40, 1, 0)),  # AF_VSOCK
        ("mount", (0, 0, 0, 0, 0)),
        ("umount2", (0, 0)),
        ("unshare", (0x10000000,)),  # CLONE_NEWUSER
        ("setns", (0, 0)),
        ("pivot_root", (0, 0)),
        ("keyctl", (0, -3, 0)),
        ("add_key", (0, 0, 0, 0, -3)),
        ("request_key", (0, 0, 0, -3)),
        ("bpf", (0, 0, 0)),
        ("syslog", (3, "buffer", 100)),
        ("kexec_load", (0, 0, 0, 0)),
        ("init_module", (0, 0, 0)),
        ("perf_event_open", (0, 0, -1, -1, 0)),
        ("open_by_handle_at", (-100, "buffer", 0)),
        ("settimeofday", ("buffer", 0)),
        ("clock_settime", (0, "buffer")),
        ("reboot", (0, 0, 0, 0)),
        ("swapon", (0, 0)),
        ("acct", (0,)),
        ("open_tree", (-100, "buffer", 1)),
        ("fsopen", ("buffer", 0)),
        ("userfaultfd", (0,)),
    ],
)
async def test_a_dangerous_call_is_refused(
    host: Host, armed: Path, name: str, arguments: tuple[object, ...]
) -> None:
    number = syscall_number(name)
    result = await host.run("rawcall", str(number), *map(str, arguments), lower=armed)
    assert int(result.stdout) in (errno.EPERM, errno.ENOSYS, errno.EAFNOSUPPORT)


async def test_sysrq_trigger_and_kernel_sysctls_are_not_writable(host: Host) -> None:
    files = "/proc/sysrq-trigger /proc/sys/kernel/core_pattern /proc/sys/kernel/panic"
    result = await host.sh(
        f"for f in {files}; do (echo 1 > $f) 2>/dev/null && echo wrote $f; done; true"
    )
    assert result.stdout == ""


def disks() -> list[str]:
    """The machine's, as mknod(1) wants them."""
    numbers = (file.read_text().strip() for file in Path("/sys/block").glob("*/dev"))
    return [f"b {number.replace(':', ' ')}" for number in numbers]


def in_initial_user_namespace() -> bool:
    return Path("/proc/self/uid_map").read_text().split() == ["0", "0", "4294967295"]


async def test_devices_of_the_machine_cannot_be_opened(host: Host) -> None:
    """mknod is allowed, as in Docker; of what one has made only the null device opens."""
    numbers = ["c 1 3", "c 1 1", "c 1 2", "c 1 4", "c 1 11", "c 10 229", *disks()]
    result = await host.sh(
        f"for n in {shlex.join(numbers)}; do mknod /tmp/d $n && (: < /tmp/d) 2>/dev/null && "
        "echo opened $n; rm -f /tmp/d; done; true"
    )
    if in_initial_user_namespace():
        assert result.stdout == "opened c 1 3\n"
    else:  # in a user namespace, the kernel already refuses mknod
        assert (result.stdout, result.stderr.count("not permitted")) == ("", len(numbers))


async def test_another_containers_processes_are_out_of_reach(host: Host) -> None:
    victim = await host.start(host.spec("sleep", "100"))
    result = await host.sh(
        f"kill -9 {victim.init_pid} 2>/dev/null || echo nothing; ls /proc | grep -c sleep"
    )
    assert result.stdout.split()[0] == "nothing"
    await asyncio.sleep(0.05)
    assert process_state(victim.init_pid) in ("S", "R")


# Boundaries ----------------------------------------------------------------------------------


@pytest.mark.parametrize("field", ["args", "env", "cwd", "hostname", "mount"])
async def test_a_nul_byte_cannot_cut_a_value_short(host: Host, field: str) -> None:
    spec = host.spec("true")
    process = spec.process
    if field == "args":
        spec = replace(spec, process=replace(process, args=("true", "a\0b")))
    elif field == "env":
        spec = replace(spec, process=replace(process, env=("A=1\0B=2",)))
    elif field == "cwd":
        spec = replace(spec, process=replace(process, cwd="/\0etc"))
    elif field == "hostname":
        spec = replace(spec, hostname="a\0b")
    else:
        spec = replace(spec, mounts=(Mount("tmpfs", "/tmp\0/x"),))
    with pytest.raises(InvalidParameter, match="NUL"):
        await host.start(spec)


async def test_seventeen_megabytes_are_refused_before_they_are_sent(host: Host) -> None:
    with pytest.raises(InvalidParameter, match="too long"):
        await host.start(host.spec("true", env=("A=" + "x" * (17 << 20),)))


async def test_a_path_of_five_thousand_letters_is_an_error(host: Host) -> None:
    with pytest.raises(ContainerStartFailure, match=r"(?i)file name too long"):
        await host.start(host.spec("true", cwd="/" + "a/" * 2500))


async def test_ten_thousand_device_nodes_are_handled(host: Host, image: Path) -> None:
    (image / "dev").mkdir()
    for number in range(10_000):
        (image / "dev" / f"f{number}").touch()
    assert (await host.sh("ls /dev | wc -l", lower=image)).stdout.strip() == "15"


def test_every_namespace_is_new_by_default() -> None:
    assert set(ALL_NEW) == {"mnt", "pid", "ipc", "uts", "net", "cgroup"}
