"""The confinement of a running process: capabilities, seccomp, IDs and masked paths.

Everything is read from /proc/PID (proc_pid_status(5), proc_pid_mountinfo(5)), so it shows the
actual state, which may differ from the requested configuration.
"""

from __future__ import annotations

import errno as errors
import os
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, NotFound
from labkit.host.isolation.capabilities import (
    ALL_CAPABILITIES,
    DEFAULT_CAPABILITIES,
    names_from_mask,
)
from labkit.host.isolation.seccomp.profile import (
    Profile,
    applicable_rules,
    compile_profile,
    running_kernel,
)
from labkit.host.isolation.seccomp.rules import Rule, SeccompAction, syscall_numbers

_SETS = {
    "inheritable": "CapInh",
    "permitted": "CapPrm",
    "effective": "CapEff",
    "bounding": "CapBnd",
    "ambient": "CapAmb",
}
_SECCOMP_MODES = ("disabled", "strict", "filter")
_MAX_LINES = 340  # the kernel's limit for uid_map (user_namespaces(7))


def capability_catalogue() -> dict[str, list[str]]:
    """Return all capabilities in numeric order, and Docker's default set."""
    return {"all": list(ALL_CAPABILITIES), "default": sorted(DEFAULT_CAPABILITIES)}


def _read(pid: int, name: str) -> str:
    try:
        with open(f"/proc/{pid}/{name}", encoding="utf-8", errors="replace") as file:
            return file.read()
    except OSError as error:
        raise NotFound(f"process {pid} has ended") from error


def confinement_of(pid: int) -> dict[str, Any]:
    """Return the kernel's view of the restrictions on a process.

    The result has the capability sets, seccomp mode and filter count, no_new_privs, IDs and ID
    maps, and the masked and read-only paths in /proc and /sys. `pid` is a host PID. Raises NotFound
    if the process has exited.
    """
    status = dict(
        line.split(":", 1) for line in _read(pid, "status").splitlines() if ":" in line
    )  # fmt: skip
    masked, readonly = _masked_and_readonly_paths(_read(pid, "mountinfo"))
    mode = int(status.get("Seccomp", "0"))
    ids = {kind: _parent_id_and_map(pid, kind, status) for kind in ("uid", "gid")}
    return {
        "pid": pid,
        "capabilities": {
            name: _capability_names(int(status.get(key, "0"), 16)) for name, key in _SETS.items()
        },
        "no_new_privs": status.get("NoNewPrivs", "0").strip() == "1",
        "seccomp": {
            "mode": _SECCOMP_MODES[mode] if mode < len(_SECCOMP_MODES) else str(mode),
            # Seccomp_filters exists since Linux 5.9.
            "filters": int(status.get("Seccomp_filters", "1" if mode == 2 else "0")),
        },
        "uid": ids["uid"][0],
        "gid": ids["gid"][0],
        "uid_map": ids["uid"][1],
        "gid_map": ids["gid"][1],
        "masked": masked,
        "readonly": readonly,
    }


def cgroups_of(pid: int | str) -> dict[str, str]:
    """Return a process's cgroup in each hierarchy; the key "" stands for cgroup v2.

    Raises OSError when the process has ended.
    """
    lines = Path(f"/proc/{pid}/cgroup").read_text(encoding="utf-8").splitlines()
    fields = [line.split(":", 2) for line in lines]
    return {controllers: path for _, controllers, path in fields}


def _capability_names(mask: int) -> list[str]:
    names = names_from_mask(mask)
    return [name for name in ALL_CAPABILITIES if name in names]


def _parent_id_and_map(
    pid: int, kind: str, status: dict[str, str]
) -> tuple[int, list[dict[str, int]]]:
    """Return a process's UID or GID in its parent user namespace, and its ID map.

    The kernel reports IDs in the reader's namespace. In a rootless lab that is also the
    container's, so the ID must still be mapped to the parent.
    """
    number = int(status.get(kind.title(), "0").split()[0])
    rows = _parse_id_map(_read(pid, f"{kind}_map"))
    try:
        is_same_namespace = (
            os.stat(f"/proc/{pid}/ns/user").st_ino == os.stat("/proc/self/ns/user").st_ino
        )
    except OSError:  # another user's process cannot be in our user namespace
        is_same_namespace = False
    if is_same_namespace:
        for row in rows:
            if row["inside"] <= number < row["inside"] + row["count"]:
                return number - row["inside"] + row["outside"], rows
    return number, rows


def _parse_id_map(text: str) -> list[dict[str, int]]:
    """Parse uid_map or gid_map: `count` IDs from `inside` map to IDs from `outside` in the
    parent.
    """
    rows = [[int(token) for token in line.split()] for line in text.splitlines()[:_MAX_LINES]]
    return [{"inside": row[0], "outside": row[1], "count": row[2]} for row in rows if len(row) == 3]


def _masked_and_readonly_paths(mountinfo: str) -> tuple[list[str], list[str]]:
    """Return the masked and the read-only paths under /proc and /sys.

    A path is masked by /dev/null or an empty read-only tmpfs, and made read-only by a read-only
    bind mount of itself.
    """
    masked, readonly = [], []
    for line in mountinfo.splitlines():
        fields, _, rest = line.partition(" - ")
        columns, kind = fields.split(), rest.split(" ", 1)[0]
        if len(columns) < 6 or not columns[4].startswith(("/proc/", "/sys/")):
            continue
        point, root, options = columns[4], columns[3], columns[5].split(",")
        if kind in ("tmpfs", "devtmpfs") and (root.endswith("/null") or "ro" in options):
            masked.append(point)
        elif kind == "proc" and "ro" in options:
            readonly.append(point)
    return masked, readonly


# -- the verdict on one system call -------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class _Explanation:
    text: str
    capabilities: tuple[str, ...] = ()


def syscall_verdict(
    profile: Profile | None,
    capabilities: Iterable[str],
    name: str,
    arguments: Sequence[int] = (),
    *,
    machine: str | None = None,
) -> dict[str, Any]:
    """Return the seccomp verdict for a system call, by running the BPF program given to the kernel.

    Keys: call, number, action (ALLOW, ERRNO, …), errno (its name or ""), allowed, because (an
    explanation of the rule), capabilities (those that would allow the call, sorted) and
    instructions (the number executed). Raises InvalidParameter if the architecture has no such
    call.
    """
    machine = machine or os.uname().machine
    number = syscall_numbers(machine).get(name)
    if number is None:
        raise InvalidParameter(
            f'there is no system call "{name}" on {machine}',
            hint="names are listed by syscalls(2), for example mount, unshare or keyctl",
        )
    granted = frozenset(capabilities)
    program = compile_profile(profile, granted, machine)
    if profile is None or program is None:
        action, error_number, steps = "ALLOW", 0, 0
        explanation = _Explanation("no filter is installed: every call is allowed")
    else:
        from labkit.host.isolation.seccomp.interpreter import run

        action, error_number, steps = run(program, machine, number, arguments)
        explanation = _explain_verdict(
            profile, granted, machine, name, allowed=action in ("ALLOW", "LOG")
        )
    return {
        "call": name,
        "number": number,
        "action": action,
        "errno": errors.errorcode.get(error_number, "") if error_number else "",
        "allowed": action in ("ALLOW", "LOG"),
        "because": explanation.text,
        "capabilities": list(explanation.capabilities),
        "instructions": steps,
    }


def _explain_verdict(
    profile: Profile, granted: frozenset[str], machine: str, name: str, *, allowed: bool
) -> _Explanation:
    """Explain which rule decided the verdict, and which capabilities would change it."""
    matching_rules = [
        rule
        for rule in applicable_rules(profile, granted, machine, running_kernel())
        if name in rule.names
    ]
    has_argument_tests = any(rule.tests for rule in matching_rules)
    enabling_capabilities = sorted(
        {
            capability
            for rule in profile.rules
            if name in rule.names and rule.verdict.allowed and not rule.tests
            for capability in rule.includes.capabilities - granted
        }
    )
    if allowed:
        needed = sorted(
            {capability for rule in matching_rules for capability in rule.includes.capabilities}
        )
        if needed:
            return _Explanation(f"allowed because the container holds {' or '.join(needed)}")
        return _Explanation(
            "allowed for these arguments; others are refused"
            if has_argument_tests
            and not any(_allows_unconditionally(rule) for rule in matching_rules)
            else "on the list of calls that every container may make"
        )
    if enabling_capabilities:
        alternatives = " or ".join(enabling_capabilities)
        return _Explanation(
            f"allowed only to a container that holds {alternatives}", tuple(enabling_capabilities)
        )
    if has_argument_tests:
        return _Explanation("allowed for other arguments than these")
    if matching_rules:
        return _Explanation("a rule of the policy refuses it by name")
    return _Explanation(
        "not on the list; the policy's answer to everything else is "
        f"{_format_default_action(profile)}"
    )


def _allows_unconditionally(rule: Rule) -> bool:
    return rule.verdict.allowed and not rule.tests


def _format_default_action(profile: Profile) -> str:
    verdict: SeccompAction = profile.default
    number = errors.errorcode.get(verdict.errno, "") if verdict.errno else ""
    return f"{verdict.action} {number}".strip()
