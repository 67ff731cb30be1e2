"""Seccomp policies in Docker's profile format: parsing, selection and evaluation.

A profile is a default action and a list of rules. Whether a rule applies depends on the container's
capabilities, the architecture and the kernel (`includes`, `excludes`). `compile_profile` compiles
the applicable rules to classic BPF. `verdict` evaluates one call without compiling; it is used for
explanations and as the reference in the compiler's tests.

Format: docs.docker.com "Seccomp security profiles for Docker". Kernel side: seccomp(2).
"""

from __future__ import annotations

import functools
import os
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from importlib import resources
from typing import Any

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.base.files.json_text import load_json
from labkit.host.isolation.seccomp.bpf import build_filter
from labkit.host.isolation.seccomp.rules import (
    UINT64_MAX,
    ArgumentTest,
    Condition,
    Rule,
    SeccompAction,
)

_COMPARISONS = frozenset(
    f"SCMP_CMP_{name}" for name in ("NE", "LT", "LE", "EQ", "GE", "GT", "MASKED_EQ")
)
_ACTIONS = frozenset(
    f"SCMP_ACT_{name}"
    for name in ("KILL", "KILL_THREAD", "KILL_PROCESS", "TRAP", "ERRNO", "TRACE", "ALLOW", "LOG")
)
_EPERM = 1

ARCHITECTURES: Mapping[str, tuple[str, str, tuple[str, ...]]] = {
    "x86_64": ("SCMP_ARCH_X86_64", "amd64", ("i386",)),
    "aarch64": ("SCMP_ARCH_AARCH64", "arm64", ()),
}
"""For each architecture (uname -m): libseccomp's name, Go's name, and its sub-architectures."""

_SUB_ARCHITECTURES = {"SCMP_ARCH_X86": "i386"}


@dataclass(frozen=True, slots=True, eq=False)
class Profile:
    """A seccomp profile. `tables` maps an architecture to its additional system call tables.

    Profiles compare by identity, because one is a cache key at every start and has hundreds of
    rules.
    """

    default: SeccompAction
    rules: tuple[Rule, ...]
    tables: tuple[tuple[str, tuple[str, ...]], ...] = ()


# Parsing ---------------------------------------------------------------------------------


def load_profile(source: str | None) -> Profile | None:
    """Load the profile that `--security-opt seccomp=SOURCE` names.

    None, `builtin` and `default` select the bundled profile, and `unconfined` returns None. Text
    that begins with a brace is parsed as JSON; anything else is a file path. Raises
    InvalidParameter with Docker's message if the profile is unreadable or invalid.
    """
    if source in (None, "", "builtin", "default"):
        return _default_profile()
    assert source is not None
    if source == "unconfined":
        return None
    if source.lstrip().startswith("{"):
        return parse_profile(source)
    try:
        with open(source, encoding="utf-8") as file:
            text = file.read()
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or str(error)
        raise InvalidParameter(
            f"opening seccomp profile ({source}) failed: open {source}: {reason.lower()}"
        ) from error
    return parse_profile(text)


@functools.cache
def _default_profile() -> Profile:
    file = resources.files("labkit.host.isolation") / "seccomp_default.json"
    return parse_profile(file.read_text(encoding="utf-8"))


@functools.lru_cache(maxsize=16)
def parse_profile(text: str) -> Profile:
    """Parse a profile from JSON. Results are cached, so equal text gives the same object."""
    try:
        data = load_json(text)
    except ValueError as error:
        raise InvalidParameter(f"Decoding seccomp profile failed: {error}") from error
    if not isinstance(data, dict):
        raise InvalidParameter("Decoding seccomp profile failed: it is not a JSON object")
    if data.get("architectures") and data.get("archMap"):
        raise InvalidParameter(
            "both 'architectures' and 'archMap' are specified in the seccomp profile, "
            "use either 'architectures' or 'archMap'"
        )
    default = _parse_verdict(data.get("defaultAction"), data.get("defaultErrnoRet"))
    rules = tuple(_parse_rule(entry) for entry in _object_list(data, "syscalls"))
    return Profile(default, rules, _parse_architectures(data))


def _object_list(data: Mapping[str, Any], key: str) -> list[dict[str, Any]]:
    value = data.get(key) or []
    if not isinstance(value, list) or not all(isinstance(item, dict) for item in value):
        raise InvalidParameter(f"Decoding seccomp profile failed: {key} is not a list of objects")
    return value


def _parse_verdict(action: object, errno: object) -> SeccompAction:
    if action not in _ACTIONS:
        hint = "actions are " + ", ".join(sorted(_ACTIONS))
        if action == "SCMP_ACT_NOTIFY":
            hint = "seccomp user notifications are not supported"
        raise InvalidParameter(f"invalid seccomp action: {action!r}", hint=hint)
    name = str(action).removeprefix("SCMP_ACT_")
    if name not in ("ERRNO", "TRACE"):
        return SeccompAction(name)
    if errno is None:
        return SeccompAction(name, _EPERM)
    if not isinstance(errno, int) or not 0 <= errno <= 0xFFFF:
        raise InvalidParameter(f"invalid seccomp errnoRet: {errno!r}")
    return SeccompAction(name, errno)


def _parse_rule(entry: Mapping[str, Any]) -> Rule:
    names = entry.get("names") or []
    if entry.get("name"):
        if names:
            raise InvalidParameter(
                "both 'name' and 'names' are specified in the seccomp profile, "
                "use either 'name' or 'names'"
            )
        names = [entry["name"]]
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise InvalidParameter("Decoding seccomp profile failed: names is not a list of strings")
    return Rule(
        tuple(names),
        _parse_verdict(entry.get("action"), entry.get("errnoRet")),
        tuple(_parse_argument_test(test) for test in _object_list(entry, "args")),
        _parse_condition(entry.get("includes")),
        _parse_condition(entry.get("excludes")),
    )


def _parse_argument_test(entry: Mapping[str, Any]) -> ArgumentTest:
    index, comparison = entry.get("index", 0), entry.get("op")
    value, value_two = entry.get("value", 0), entry.get("valueTwo", 0)
    if not isinstance(index, int) or not 0 <= index <= 5:
        raise InvalidParameter(f"invalid seccomp argument index: {index!r}")
    if comparison not in _COMPARISONS:
        raise InvalidParameter(f"invalid seccomp comparison: {comparison!r}")
    for number in (value, value_two):
        if not isinstance(number, int) or not 0 <= number <= UINT64_MAX:
            raise InvalidParameter(f"invalid seccomp argument value: {number!r}")
    return ArgumentTest(index, str(comparison), value, value_two)


def _parse_condition(data: object) -> Condition:
    if not data:
        return Condition()
    if not isinstance(data, dict):
        raise InvalidParameter("Decoding seccomp profile failed: a condition is not an object")
    kernel = None
    if text := data.get("minKernel"):
        kernel = _kernel_version(str(text))
    return Condition(frozenset(data.get("caps") or ()), frozenset(data.get("arches") or ()), kernel)


def _kernel_version(text: str) -> tuple[int, int]:
    match = re.match(r"(\d+)\.(\d+)", text)
    if match is None:
        raise InvalidParameter(f"invalid kernel version in seccomp profile: {text!r}")
    return int(match[1]), int(match[2])


def _parse_architectures(data: Mapping[str, Any]) -> tuple[tuple[str, tuple[str, ...]], ...]:
    sub_architectures: dict[str, list[str]] = {}
    for entry in _object_list(data, "archMap"):
        sub_architectures[str(entry.get("architecture"))] = list(
            entry.get("subArchitectures") or ()
        )
    if isinstance(flat := data.get("architectures"), list):
        sub_architectures = {str(name): [str(other) for other in flat] for name in flat}
    tables = []
    for machine, (scmp, _, _) in ARCHITECTURES.items():
        subs = [
            _SUB_ARCHITECTURES[s]
            for s in sub_architectures.get(scmp, ())
            if s in _SUB_ARCHITECTURES
        ]
        tables.append((machine, tuple(subs)))
    return tuple(tables)


# Evaluation ------------------------------------------------------------------------------


def applicable_rules(
    profile: Profile, capabilities: Iterable[str], machine: str, kernel: tuple[int, int]
) -> tuple[Rule, ...]:
    """Return the rules that apply to a container with these capabilities, architecture and
    kernel.
    """
    granted = frozenset(capabilities)
    architecture = ARCHITECTURES[machine][1] if machine in ARCHITECTURES else machine
    return tuple(
        rule for rule in profile.rules if _rule_applies(rule, granted, architecture, kernel)
    )


def _rule_applies(
    rule: Rule, granted: frozenset[str], architecture: str, kernel: tuple[int, int]
) -> bool:
    includes, excludes = rule.includes, rule.excludes
    if includes.architectures and architecture not in includes.architectures:
        return False
    if not includes.capabilities <= granted:
        return False
    if includes.min_kernel is not None and kernel < includes.min_kernel:
        return False
    if architecture in excludes.architectures or excludes.capabilities & granted:
        return False
    return excludes.min_kernel is None or kernel < excludes.min_kernel


def running_kernel() -> tuple[int, int]:
    """Return the running kernel's version as (major, minor)."""
    return _kernel_version(os.uname().release)


def verdict(
    profile: Profile,
    capabilities: Iterable[str],
    name: str,
    arguments: Sequence[int] = (0, 0, 0, 0, 0, 0),
    *,
    machine: str | None = None,
    kernel: tuple[int, int] | None = None,
) -> SeccompAction:
    """Return the profile's verdict for one system call.

    A rule without argument tests takes precedence over rules with them; otherwise the first match
    wins.
    """
    rules = applicable_rules(
        profile, capabilities, machine or os.uname().machine, kernel or running_kernel()
    )
    matching_rules = [rule for rule in rules if name in rule.names]
    for rule in matching_rules:
        if not rule.tests:
            return rule.verdict
    padded = (*arguments, 0, 0, 0, 0, 0, 0)
    for rule in matching_rules:
        if any(all(test.holds(padded) for test in tests) for tests in rule.alternatives):
            return rule.verdict
    return profile.default


def compile_profile(
    profile: Profile | None,
    capabilities: Iterable[str] = (),
    arch: str | None = None,
    *,
    kernel: tuple[int, int] | None = None,
) -> bytes | None:
    """Compile a profile to an array of struct sock_filter for seccomp(2); None gives None.

    `arch` is an architecture as in `uname -m` and defaults to the host's. Filters are cached, since
    most containers use the same one. Raises Unsupported for an architecture without a system call
    table.
    """
    if profile is None:
        return None
    machine = arch or os.uname().machine
    if machine not in ARCHITECTURES:
        raise Unsupported(
            f"seccomp: no system call table for {machine}",
            hint="run with --security-opt seccomp=unconfined",
        )
    return _compiled(profile, frozenset(capabilities), machine, kernel or running_kernel())


@functools.lru_cache(maxsize=64)
def _compiled(
    profile: Profile, capabilities: frozenset[str], machine: str, kernel: tuple[int, int]
) -> bytes:
    rules = applicable_rules(profile, capabilities, machine, kernel)
    tables = (machine, *dict(profile.tables).get(machine, ()))
    program = build_filter(profile.default, rules, tables)
    _SOURCES[program] = (profile.default, rules, tables)
    return program


_SOURCES: dict[bytes, tuple[SeccompAction, tuple[Rule, ...], tuple[str, ...]]] = {}
_SCMP_TABLES = {
    "i386": "SCMP_ARCH_X86",
    **{name: names[0] for name, names in ARCHITECTURES.items()},
}


def source_of(program: bytes) -> dict[str, Any]:
    """Return the rules that a filter was compiled from, as linux.seccomp of an OCI bundle.

    Other runtimes compile their own filter from them. Raises Unsupported for a filter that this
    module did not compile.
    """
    if program not in _SOURCES:
        raise Unsupported("the source of this system call filter is not known")
    default, rules, tables = _SOURCES[program]
    entries = []
    for rule in rules:
        for tests in rule.alternatives:
            arguments = [
                {"index": t.index, "value": t.value, "valueTwo": t.other, "op": t.comparison}
                for t in tests
            ]
            entry: dict[str, Any] = {
                "names": list(rule.names),
                **_action_fields("action", rule.verdict),
            }
            entries.append({**entry, "args": arguments} if arguments else entry)
    return {
        **_action_fields("defaultAction", default),
        "architectures": [_SCMP_TABLES[table] for table in tables],
        "syscalls": entries,
    }


def _action_fields(key: str, verdict: SeccompAction) -> dict[str, Any]:
    fields: dict[str, Any] = {key: f"SCMP_ACT_{verdict.action}"}
    if verdict.action in ("ERRNO", "TRACE"):
        fields["errnoRet" if key == "action" else "defaultErrnoRet"] = verdict.errno
    return fields
