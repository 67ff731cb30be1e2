"""`labkit doctor`: checks of the host's features, with their effect on the lab and a fix.

Each check is a read-only function that yields findings. The mode comes from probe.py; this module
adds slower checks of versions, tools, directories and limits.
"""

from __future__ import annotations

import os
import platform
import resource
import shutil
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.base.linux.privileges import can_set_ids, effective_capabilities
from labkit.base.manual import manual_page
from labkit.host.isolation import apparmor
from labkit.host.isolation.capabilities import ALL_CAPABILITIES, names_from_mask
from labkit.host.isolation.cgroups.delegation import delegated_service, delegation_fix
from labkit.host.isolation.cgroups.layout import find_layout
from labkit.host.isolation.findings import SETUP_FIX, Finding, Probe
from labkit.host.isolation.idmap import mapping_problem, root_mapping, subordinate_ranges
from labkit.host.isolation.outbound import TOOLS
from labkit.host.isolation.probe import probe as run_probe

_GIB = 1 << 30
_NEEDED_BYTES = 2 * _GIB
_NEEDED_FILES = 4096
_USEFUL_CAPABILITIES = frozenset({"CAP_SYS_RESOURCE", "CAP_NET_ADMIN", "CAP_MKNOD", "CAP_BPF"})


def examine(paths: LabPaths, probe: Probe | None = None) -> list[Finding]:
    """Run all checks and return their findings, the mode first. Takes tens of milliseconds."""
    result = probe or run_probe(paths)
    findings = list(result.reasons)
    for check in _CHECKS:
        findings.extend(check(result, paths))
    return findings


def _read(path: str) -> str:
    try:
        return Path(path).read_text(encoding="ascii", errors="replace").strip()
    except OSError:
        return ""


def _check_kernel(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del probe, paths
    if not sys.platform.startswith("linux"):
        return
    release = platform.release()
    digits = "".join(c if c.isdigit() else " " for c in release).split()
    version = tuple(int(number) for number in digits[:2])
    ok = version >= (5, 11) or os.geteuid() == 0
    yield Finding(
        "kernel",
        ok,
        f"Linux {release}, {platform.machine()}",
        "" if ok else "rootless overlay mounts need Linux 5.11 or later",
        "" if ok else "run as root, or use a newer kernel",
    )


def _check_privileges(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del paths
    if os.geteuid() != 0:
        yield Finding("user", True, f"uid {os.geteuid()}", "the lab runs without root")
        return
    capabilities = names_from_mask(effective_capabilities())
    missing = sorted(_USEFUL_CAPABILITIES - capabilities)
    identity = "root" if probe.initial_userns else "root of a user namespace"
    count = f"{identity}, {len(capabilities)} of {len(ALL_CAPABILITIES)} capabilities"
    meaning = ""
    if missing:
        meaning = f"without {', '.join(missing)} some limits and options are refused"
    yield Finding("user", True, count, meaning)


def _check_user_namespaces(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del paths
    if probe.mode == "hollow":  # the probe has reported the cause
        return
    problems = []
    if _read("/proc/sys/user/max_user_namespaces") == "0":
        problems.append(
            ("user.max_user_namespaces is 0", "sysctl -w user.max_user_namespaces=10000")
        )
    if _read("/proc/sys/kernel/unprivileged_userns_clone") == "0":
        fix = "sysctl -w kernel.unprivileged_userns_clone=1"
        problems.append(("kernel.unprivileged_userns_clone is 0", fix))
    for problem, fix in problems:
        meaning = "ordinary users cannot run containers" if os.geteuid() else ""
        yield Finding("user namespaces", True, problem, meaning, f"as root: {fix}")
    if not problems and probe.userns:  # otherwise the probe has already reported the reason
        limit = _read("/proc/sys/user/max_user_namespaces") or "no limit known"
        yield Finding("user namespaces", True, f"allowed, at most {limit}")


def _check_overlay(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    if probe.mode == "hollow":
        return
    kind = filesystem_type(paths.home)
    slower = "layers are copied for each container: this is slower and uses more disk space"
    if probe.attempts.get("overlay", 0) != 0:
        reason = os.strerror(probe.attempts["overlay"])
        yield Finding("overlay", False, reason, slower, "modprobe overlay, as root")
    elif not probe.overlay:
        problem = f"not on {kind or 'the file system'} under {paths.home}"
        fix = "set LABKIT_HOME to a directory on ext4, xfs, btrfs or tmpfs"
        yield Finding("overlay", False, problem, slower, fix)
    else:
        yield Finding(
            "overlay", True, f"works; {paths.home} is on {kind or 'an unknown file system'}"
        )


def filesystem_type(path: Path) -> str:
    """Return the type of the file system that holds `path` or its nearest existing parent."""
    existing = path
    while not existing.exists() and existing != existing.parent:
        existing = existing.parent
    device = os.stat(existing).st_dev
    number = f"{os.major(device)}:{os.minor(device)}"
    for line in _read("/proc/self/mountinfo").splitlines():
        mount_fields, _, filesystem_fields = line.partition(" - ")
        if mount_fields.split(" ")[2:3] == [number]:
            return filesystem_fields.split(" ")[0]
    return ""


def _check_cgroups(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del paths
    if probe.mode == "hollow":
        return
    expected = {"memory", "cpu", "pids", "cpuset", "io"}
    missing = sorted(expected - probe.controllers)
    if probe.cgroup == "none":
        host_kind = find_layout().kind
        fix = delegation_fix(find_layout())
        if host_kind in ("v1", "hybrid"):
            fix = "cgroup v1 cannot be shared with ordinary users: run as root, or boot with v2"
        yield Finding(
            "cgroups",
            False,
            "not writable by this user" if host_kind != "none" else "not mounted",
            "the lab enforces --memory itself; other limits, such as --cpus, print a warning",
            fix,
        )
        return
    summary = f"{probe.cgroup}: {', '.join(sorted(probe.controllers & expected))}"
    meaning = f"no limits for {', '.join(missing)}" if missing else ""
    fix = "no action needed: this kernel or its boot options disable them" if missing else ""
    if missing and os.geteuid() != 0:
        fix = SETUP_FIX
    yield Finding("cgroups", not missing, summary, meaning, fix)
    if probe.cgroup == "v2" and os.geteuid() != 0 and not delegated_service(find_layout()):
        session = Path(os.getenv("XDG_RUNTIME_DIR") or f"/run/user/{os.getuid()}", "bus")
        ok = session.exists() and shutil.which("busctl") is not None
        yield Finding(
            "systemd user session",
            ok,
            "available" if ok else "not available",
            "" if ok else "a delegated scope cannot be requested",
            "" if ok else "loginctl enable-linger, then log in again",
        )


def _check_seccomp(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del paths
    yield Finding(
        "seccomp",
        probe.seccomp,
        "filters work" if probe.seccomp else "not in this kernel",
        "" if probe.seccomp else "containers run without a system call filter, with a warning",
    )


def _check_apparmor(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del paths
    if probe.mode != "rootful":
        return
    if not apparmor.is_enabled():
        yield Finding("AppArmor", True, "not in this kernel", "no profile can be applied")
    elif not apparmor.can_load_profiles():
        problem = "only the machine's root user can load profiles"
        yield Finding("AppArmor", True, problem, "containers run without the lab's profile")
    elif apparmor.parser() is None:
        meaning = "containers run without the lab's profile"
        fix = "as root: apt-get install apparmor"
        yield Finding("AppArmor", False, "apparmor_parser is missing", meaning, fix)
    else:
        yield Finding("AppArmor", True, "containers get a profile")


def _check_subordinate_ids(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del paths
    if probe.mode != "rootless":
        return
    cause = mapping_problem("uid") or mapping_problem("gid")
    if not cause:
        yield Finding("sub-ids", True, f"{sum(m.count for m in root_mapping('uid')[1:])} ids")
        return
    fix = SETUP_FIX
    if not can_set_ids():
        fix = (
            "ask an administrator to turn off NoNewPrivileges for the service or container that "
            f"runs the lab: {manual_page('hosting.md')} has a hub's settings"
        )
    elif shutil.which("newuidmap") and subordinate_ranges("uid") and subordinate_ranges("gid"):
        fix = (
            f"show that error to an administrator: {shutil.which('newuidmap')} and newgidmap must "
            "be able to map your ranges in /etc/subuid and /etc/subgid"
        )
    yield Finding(
        "sub-ids",
        False,
        cause,
        "one id only: files cannot belong to other users, and programs that switch users may fail",
        fix,
    )


def _check_network(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del paths
    if probe.mode == "rootless":
        tool = next((name for name in TOOLS if shutil.which(name)), "")
        yield Finding(
            "outbound network",
            bool(tool),
            tool or f"neither {' nor '.join(TOOLS)}",
            "" if tool else "containers can reach the lab but not external networks",
            "" if tool else SETUP_FIX,
        )
        if tool and not os.access("/dev/net/tun", os.R_OK | os.W_OK):
            yield Finding(
                "tap devices",
                False,
                "/dev/net/tun cannot be opened by this user",
                f"{tool} cannot connect the lab to external networks",
                "as root: modprobe tun; chmod 666 /dev/net/tun",
            )
    # Only a running lab can tell that nftables works: it tries its rules.
    if probe.mode != "hollow" and (code := probe.attempts.get("nftables")):
        yield Finding(
            "nftables",
            False,
            os.strerror(code),
            "container networks and published ports do not work",
            "as root: modprobe nf_tables",
        )


def _check_disk(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del probe
    existing = paths.home
    while not existing.exists() and existing != existing.parent:
        existing = existing.parent
    usage = shutil.disk_usage(existing)
    ok = usage.free >= _NEEDED_BYTES
    yield Finding(
        "disk",
        ok,
        f"{usage.free / _GIB:.1f} GiB free for {paths.home}",
        "" if ok else "images may not fit",
        "" if ok else "free some space, or set LABKIT_HOME elsewhere",
    )
    writable = os.access(existing, os.W_OK | os.X_OK)
    if not writable:
        yield Finding(
            "LABKIT_HOME",
            False,
            f"{existing} is not writable",
            "the lab cannot store its state",
            "set LABKIT_HOME and LABKIT_RUN to directories that you own",
        )


def _check_rlimits(probe: Probe, paths: LabPaths) -> Iterable[Finding]:
    del probe, paths
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    ok = hard == resource.RLIM_INFINITY or hard >= _NEEDED_FILES
    yield Finding(
        "open files",
        ok,
        "no limit" if hard == resource.RLIM_INFINITY else f"at most {hard}",
        "" if ok else "running many containers at once may fail",
        "" if ok else "raise the hard limit: ulimit -Hn, limits.conf(5)",
    )


_CHECKS: tuple[Callable[[Probe, LabPaths], Iterable[Finding]], ...] = (
    _check_kernel,
    _check_privileges,
    _check_user_namespaces,
    _check_overlay,
    _check_cgroups,
    _check_seccomp,
    _check_apparmor,
    _check_subordinate_ids,
    _check_network,
    _check_disk,
    _check_rlimits,
)
