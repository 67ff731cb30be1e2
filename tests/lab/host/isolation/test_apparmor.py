"""AppArmor profiles are applied by the kernel (Debian's own has them: tests/tools/vm)."""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import Iterator

import pytest

from labkit.host.isolation import apparmor
from labkit.host.isolation.spec import CapabilitySets, IoSpec, ProcessSpec
from labkit.host.isolation.start_errors import ContainerStartFailure
from tests.lab.host.isolation.isolation_kit import ALL_NEW, CAPS, Host, read_proc

pytestmark = pytest.mark.skipif(
    not apparmor.can_load_profiles(), reason="this kernel has no AppArmor, or we are not its root"
)

ADMIN = CAPS | {"CAP_SYS_ADMIN"}


@pytest.fixture
def profile() -> Iterator[str]:
    """The rules of a lab, under a name of this test."""
    name = apparmor.default_profile(f"labkit-test-{uuid.uuid4().hex[:8]}")
    if not name:
        pytest.skip("apparmor_parser is missing (Debian package apparmor)")
    yield name
    apparmor.remove_profile(name)
    assert name not in apparmor.loaded_profiles()


async def test_a_container_and_what_is_executed_in_it_are_confined(
    host: Host, profile: str
) -> None:
    shim = await host.start(host.spec("sleep", "100", apparmor=profile))
    args = ("cat", "/proc/self/attr/current")
    result = await host.exec(shim, *args, apparmor=profile)
    assert result.stdout.strip() == f"{profile} (enforce)"
    assert (await host.exec(shim, "cat", "/proc/1/attr/current", apparmor=profile)).stdout == (
        result.stdout
    )
    await shim.signal(9)
    await shim.wait()
    await shim.cleanup()


async def test_the_profile_denies_mount_even_with_sys_admin(host: Host, profile: str) -> None:
    """Capabilities and the filter are taken out of the way: what is left is the profile."""
    options = {"capabilities": CapabilitySets(ADMIN, ADMIN, ADMIN), "seccomp": None}
    script = "mkdir /m && mount -t tmpfs none /m"
    assert (await host.sh(script, **options)).code == 0
    refused = await host.sh(script, apparmor=profile, **options)
    assert refused.code != 0
    assert "ermission denied" in refused.stderr


async def test_the_profile_denies_sysctl_writes_even_if_proc_is_writable(
    host: Host, profile: str
) -> None:
    script = "cat /proc/sys/kernel/printk > /proc/sys/kernel/printk"
    options = {"readonly_paths": (), "masked_paths": ()}
    assert (await host.sh(script, **options)).code == 0
    assert "ermission denied" in (await host.sh(script, apparmor=profile, **options)).stderr


async def test_the_profile_allows_ordinary_commands(host: Host, profile: str) -> None:
    script = "touch /x && chown 5 /x && ps >/dev/null && kill -0 1 && echo fine >/dev/stdout"
    result = await host.sh(script, apparmor=profile, init=True, namespaces=ALL_NEW)
    assert result.stdout == "fine\n"


async def test_a_container_that_covers_its_proc_cannot_unconfine_an_exec(
    host: Host, profile: str
) -> None:
    """Its own /proc may be anything (CVE-2023-28642): the word goes through the lab host's."""
    script = "umount -l /proc; mount -t tmpfs none /proc; echo covered; sleep 100"
    options = {"capabilities": CapabilitySets(ADMIN, ADMIN, ADMIN), "seccomp": None}
    shim = await host.start(host.spec("sh", "-c", script, **options))
    log = host.folder.glob("*/log.json")
    while not any("covered" in file.read_text() for file in log):
        await asyncio.sleep(0.02)
        log = host.folder.glob("*/log.json")
    folder = host.folder / "exec"
    folder.mkdir(mode=0o700)
    process = ProcessSpec(("sleep", "100"), env=("PATH=/bin",), apparmor=profile)
    inside = await host.runtime.exec(shim, process, IoSpec(), folder)
    label = read_proc(inside.init_pid, "attr/current").decode()
    assert label.strip() == f"{profile} (enforce)"
    await shim.signal(9)
    await shim.wait()
    await inside.wait()
    await inside.cleanup()
    await shim.cleanup()


async def test_a_profile_that_is_not_loaded_is_named(host: Host) -> None:
    with pytest.raises(ContainerStartFailure, match="apparmor profile no-such") as caught:
        await host.run("true", apparmor="no-such")
    assert "apparmor_parser" in str(caught.value.hint)
