"""What the kernel says holds a process, and what a filter does with a call."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from labkit.base.errors import InvalidParameter, NotFound
from labkit.host.isolation.capabilities import DEFAULT_CAPABILITIES
from labkit.host.isolation.confinement import confinement_of, syscall_verdict
from labkit.host.isolation.seccomp.profile import load_profile, verdict
from labkit.host.isolation.seccomp.rules import syscall_numbers

MACHINE = "x86_64"


def ask(name: str, *arguments: int, add: frozenset[str] = frozenset()) -> dict[str, object]:
    capabilities = frozenset(DEFAULT_CAPABILITIES) | add
    return syscall_verdict(load_profile(None), capabilities, name, arguments, machine=MACHINE)


def test_a_call_reserved_for_a_capability_names_it() -> None:
    verdict = ask("mount")
    assert (verdict["allowed"], verdict["errno"]) == (False, "EPERM")
    assert verdict["capabilities"] == ["CAP_SYS_ADMIN"]
    assert ask("mount", add=frozenset({"CAP_SYS_ADMIN"}))["allowed"]


def test_an_unlisted_syscall_is_denied_by_default() -> None:
    verdict = ask("keyctl")
    assert not verdict["allowed"]
    assert "not on the list" in str(verdict["because"])


def test_syscall_arguments_decide_where_the_profile_filters_them() -> None:
    assert ask("socket", 2)["allowed"]  # AF_INET
    refused = ask("socket", 40)  # AF_VSOCK
    assert not refused["allowed"]
    assert "other arguments" in str(refused["because"])


def test_without_a_filter_everything_passes() -> None:
    verdict = syscall_verdict(None, (), "mount", machine=MACHINE)
    assert verdict["allowed"]
    assert verdict["instructions"] == 0


def test_a_call_that_does_not_exist_is_named() -> None:
    with pytest.raises(InvalidParameter, match="no system call"):
        ask("mountt")


def test_the_program_and_the_policy_agree_on_every_call() -> None:
    profile, capabilities = load_profile(None), frozenset(DEFAULT_CAPABILITIES)
    assert profile is not None
    differing = [
        name
        for name in syscall_numbers(MACHINE)
        if ask(name)["action"] != verdict(profile, capabilities, name, machine=MACHINE).action
    ]
    assert differing == []


def test_a_running_process_is_described_by_the_kernel() -> None:
    confinement = confinement_of(os.getpid())
    assert confinement["uid"] == os.getuid()
    assert set(confinement["capabilities"]) == {
        "inheritable",
        "permitted",
        "effective",
        "bounding",
        "ambient",
    }
    assert confinement["uid_map"]


def test_ids_in_a_user_namespace_are_reported_as_host_ids() -> None:
    if os.readlink("/proc/self/ns/user") != os.readlink(f"/proc/self/task/{os.getpid()}/ns/user"):
        pytest.skip("this kernel's /proc does not identify user namespaces")
    code = (
        "import os; from labkit.host.isolation.confinement import confinement_of as of;"
        "found = of(os.getpid()); print(os.getuid(), found['uid'], found['uid_map'][0]['outside'])"
    )
    command = ["unshare", "--user", "--map-user=5", sys.executable, "-c", code]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode:
        pytest.skip(f"no user namespace here: {result.stderr.strip()}")
    assert result.stdout.split() == ["5", str(os.getuid()), str(os.getuid())]


def test_a_process_that_has_ended_is_not_found() -> None:
    with subprocess.Popen([sys.executable, "-c", ""]) as gone:
        gone.wait()
    with pytest.raises(NotFound, match="has ended"):
        confinement_of(gone.pid)
