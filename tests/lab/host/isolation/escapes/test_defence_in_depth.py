"""Defences of the start that another one usually covers: each is met here by itself.

Every test was seen to fail in a build without the line that it is about, which is named in its
docstring (native/…: what was taken out).
"""

from __future__ import annotations

import asyncio
import ctypes
import os
import re
import select
import signal
from pathlib import Path
from typing import Any

import pytest

from labkit.base.linux.syscalls import pidfd_open
from labkit.host.isolation import defaults, spec_encoding
from labkit.host.isolation.capabilities import ALL_CAPABILITIES
from labkit.host.isolation.exit_status import ExitStatus
from labkit.host.isolation.spec import (
    CapabilitySets,
    IdMapping,
    IoSpec,
    Mount,
    NamespaceChoice,
    ProcessSpec,
)
from labkit.host.isolation.start_errors import ContainerStartFailure
from tests.lab.host.isolation.isolation_kit import (
    ALL_NEW,
    Host,
    has_all_ids,
    read_proc,
    syscall_number,
)

pytestmark = pytest.mark.quick

EVERY = frozenset(ALL_CAPABILITIES)
ALL_SETS = CapabilitySets(EVERY, EVERY, EVERY)
OWN_USERS: dict[str, Any] = {
    "namespaces": {**ALL_NEW, "user": NamespaceChoice.NEW},
    "uid_map": (IdMapping(0, 100_000, 65_536),),
    "gid_map": (IdMapping(0, 100_000, 65_536),),
}
_JOIN_SESSION, _READ, _SESSION = 1, 11, -3


def call(name: str, *arguments: int | bytes) -> int:
    """One system call of this process."""
    number = syscall_number(name)
    function = ctypes.CDLL(None, use_errno=True).syscall
    function.restype = ctypes.c_long
    args = [
        argument if isinstance(argument, bytes) else ctypes.c_long(argument)
        for argument in arguments
    ]
    return int(function(ctypes.c_long(number), *args))


# The process that is about to become the container's ------------------------------------------


@pytest.mark.user_namespaces
async def test_root_of_a_user_namespace_cannot_inspect_an_exec_during_setup(
    host: Host, image: Path
) -> None:
    """native/nursery.c, launch.c, child.c: PR_SET_DUMPABLE.

    In its own user namespace the container's root has every capability over the process that joins
    it, and could read the runtime's memory and descriptors, were it not for this.
    """
    if not has_all_ids():
        pytest.skip("needs more ids than this user namespace has")
    host.folder.chmod(0o755)
    options: dict[str, Any] = {"capabilities": ALL_SETS, "seccomp": None}
    spec = host.spec("sleep", "100", lower=image, **options, **OWN_USERS)
    for folder in ("upper", "work"):
        os.chown(host.place(spec) / folder, 100_000, 100_000)
    target = await host.start(spec)
    path = host.folder / "held"
    path.mkdir(mode=0o700)
    process = ProcessSpec(("true",), env=("PATH=/bin",), capabilities=ALL_SETS)
    paused = await host.runtime.exec(target, process, IoSpec(), path, hold=True)
    inside = re.findall(r"NSpid:.*\t(\d+)", read_proc(paused.init_pid, "status").decode())[0]
    script = (
        f"cd /proc/{inside} || exit 1; (ls fd; readlink exe; readlink root; head -c 1 mem)"
        " 2>/dev/null; echo end"
    )
    looked = await host.exec(target, "sh", "-c", script, **options)
    assert looked.stdout == "end\n"
    await host.finish(paused)


@pytest.mark.user_namespaces
async def test_a_process_about_to_join_cannot_be_traced_or_read(host: Host, image: Path) -> None:
    """native/child.c: PR_SET_DUMPABLE, which its parent has to take back for a moment.

    /proc then gives the process to the machine's root, not to the ids that it has taken.
    """
    if not has_all_ids():
        pytest.skip("needs more ids than this user namespace has")
    host.folder.chmod(0o755)
    spec = host.spec("true", lower=image, **OWN_USERS)
    for folder in ("upper", "work"):
        os.chown(host.place(spec) / folder, 100_000, 100_000)
    shim = await host.start(spec, hold=True)
    assert "Uid:\t100000" in read_proc(shim.init_pid, "status").decode()
    assert os.stat(f"/proc/{shim.init_pid}/mem").st_uid == 0
    await host.finish(shim)


async def test_the_container_has_a_session_keyring_of_its_own(host: Host, armed: Path) -> None:
    """native/child.c: KEYCTL_JOIN_SESSION_KEYRING. Keys of the daemon's session stay there."""
    ours = call("keyctl", _JOIN_SESSION, 0)
    if ours < 0:
        pytest.skip("this kernel has no keyrings")
    result = await unfiltered(host, armed, "keyctl", 0, _SESSION, 0)
    assert result > 0
    assert result != ours


async def unfiltered(host: Host, armed: Path, name: str, *arguments: object) -> int:
    """The result of one system call in a container without a filter."""
    args = ("rawcall", str(syscall_number(name)), *map(str, arguments))
    env = ("PATH=/bin", "RESULT=1")
    spec = host.spec(*args, lower=armed, seccomp=None, env=env)
    return int((await host.finish(await host.start(spec, hold=True))).stdout)


async def test_keys_of_the_daemons_session_are_not_inherited(host: Host, armed: Path) -> None:
    """native/child.c: the same. A key can be read by whoever has a keyring that leads to it."""
    if call("keyctl", _JOIN_SESSION, 0) < 0:
        pytest.skip("this kernel has no keyrings")
    key = call("add_key", b"user", b"labkit-test", b"secret", 6, _SESSION)
    assert call("keyctl", _READ, key, 0, 0) == 6
    assert await unfiltered(host, armed, "keyctl", _READ, key, "buffer", 100) == -1


async def test_every_setup_descriptor_is_close_on_exec(host: Host) -> None:
    """native/child.c: close_range, the net below close-on-exec at birth."""
    shim = await host.start(host.spec("true"), hold=True)
    for name in os.listdir(f"/proc/{shim.init_pid}/fdinfo"):
        text = read_proc(shim.init_pid, f"fdinfo/{name}").decode()
        flags = int(re.findall(r"flags:\t(\d+)", text)[0], 8)
        assert int(name) <= 2 or flags & os.O_CLOEXEC, name
    await host.finish(shim)


# Kernel parameters ----------------------------------------------------------------------------


@pytest.fixture
def unchecked(monkeypatch: pytest.MonkeyPatch) -> None:
    """A daemon that sends whatever name it was given."""
    monkeypatch.setattr(
        spec_encoding, "_encode_sysctl_path", lambda spec, key: key.encode() + b"\0"
    )


@pytest.mark.usefixtures("unchecked")
async def test_the_core_also_refuses_path_traversal_in_a_sysctl_name(host: Host) -> None:
    """native/namespaces.c: the search for `..` in set_sysctl."""
    with pytest.raises(ContainerStartFailure, match="set kernel parameter"):
        await host.run("true", sysctls={"net/../kernel/domainname": "x"})


async def test_a_sysctl_is_not_written_into_a_file_of_the_image(host: Host, image: Path) -> None:
    """native/namespaces.c: PROC_SUPER_MAGIC in set_sysctl. Without our /proc it is the image's."""
    planted = image / "proc/sys/net/ipv4/ip_forward"
    planted.parent.mkdir(parents=True)
    planted.write_text("planted")
    with pytest.raises(ContainerStartFailure, match="/proc is not procfs"):
        await host.run(
            "true", lower=image, mounts=(), devices=(), sysctls={"net.ipv4.ip_forward": "1"}
        )
    assert planted.read_text() == "planted"


async def test_a_sysctl_is_not_written_through_a_symlink(host: Host, image: Path) -> None:
    """native/namespaces.c: RESOLVE_NO_SYMLINKS in set_sysctl. The image says where /proc leads."""
    (image / "elsewhere").mkdir()
    (image / "proc").symlink_to("elsewhere")
    mounts = (Mount("proc", "/elsewhere"),)
    with pytest.raises(ContainerStartFailure, match="set kernel parameter"):
        await host.run(
            "true", lower=image, mounts=mounts, devices=(), sysctls={"net.ipv4.ip_forward": "1"}
        )


# The old root ---------------------------------------------------------------------------------


async def test_nothing_of_the_old_root_is_mounted_any_more(host: Host) -> None:
    """native/rootfs.c: umount2(MNT_DETACH) after pivot_root."""
    result = await host.sh("cat /proc/self/mountinfo")
    mounts = [line.split() for line in result.stdout.splitlines()]
    assert [fields[4] for fields in mounts].count("/") == 1
    targets = {mount.target for mount in defaults.default_mounts()} | {"/"}
    for fields in mounts:
        below = any(fields[4].startswith(target + "/") for target in targets if target != "/")
        assert fields[4] in targets or below, fields[4]


async def test_a_container_dies_with_its_shim(
    host: Host,
) -> None:
    """native/child.c: PR_SET_PDEATHSIG."""
    shim = await host.start(host.spec("sleep", "100"))
    host.shims.remove(shim)
    handle = pidfd_open(shim.init_pid)
    shim.detach()
    os.kill(shim.pid, signal.SIGKILL)
    poll = select.poll()
    poll.register(handle, select.POLLIN)
    ended = await asyncio.to_thread(poll.poll, 10_000)
    os.close(handle)
    left = await host.runtime.recover(shim.directory)  # this would end it
    assert isinstance(left, ExitStatus)
    assert ended
