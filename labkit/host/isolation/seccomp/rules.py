"""The parts of a seccomp policy (rules, argument tests, actions) and the system call numbers."""

from __future__ import annotations

import functools
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from importlib import resources

from labkit.base.errors import Unsupported

UINT64_MAX = (1 << 64) - 1


@dataclass(frozen=True, slots=True)
class ArgumentTest:
    """A comparison of one 64-bit system call argument.

    For MASKED_EQ, `value` is the mask and `other` is the expected result.
    """

    index: int
    comparison: str
    value: int
    other: int = 0

    def holds(self, arguments: Sequence[int]) -> bool:
        argument = arguments[self.index] & UINT64_MAX
        match self.comparison:
            case "SCMP_CMP_NE":
                return argument != self.value
            case "SCMP_CMP_LT":
                return argument < self.value
            case "SCMP_CMP_LE":
                return argument <= self.value
            case "SCMP_CMP_EQ":
                return argument == self.value
            case "SCMP_CMP_GE":
                return argument >= self.value
            case "SCMP_CMP_GT":
                return argument > self.value
            case _:
                return argument & self.value == self.other


@dataclass(frozen=True, slots=True)
class SeccompAction:
    """A seccomp action without its SCMP_ACT_ prefix, and the errno for ERRNO and TRACE."""

    action: str
    errno: int = 0

    @property
    def allowed(self) -> bool:
        return self.action in ("ALLOW", "LOG")


@dataclass(frozen=True, slots=True)
class Condition:
    """A rule's `includes` or `excludes` condition: capabilities, architectures and minimum
    kernel.
    """

    capabilities: frozenset[str] = frozenset()
    architectures: frozenset[str] = frozenset()
    min_kernel: tuple[int, int] | None = None


@dataclass(frozen=True, slots=True)
class Rule:
    """A seccomp rule that gives `verdict` for the calls in `names` if all `tests` pass.

    As in OCI runtimes, several tests on the same argument are alternatives instead.
    """

    names: tuple[str, ...]
    verdict: SeccompAction
    tests: tuple[ArgumentTest, ...] = ()
    includes: Condition = Condition()
    excludes: Condition = Condition()

    @property
    def alternatives(self) -> tuple[tuple[ArgumentTest, ...], ...]:
        indexes = [test.index for test in self.tests]
        if len(set(indexes)) < len(indexes):
            return tuple((test,) for test in self.tests)
        return (self.tests,)


@functools.cache
def syscall_numbers(table: str) -> Mapping[str, int]:
    """Return the system call numbers of `x86_64`, `i386` or `aarch64` by name (up to
    Linux 6.17).
    """
    file = resources.files("labkit.host.isolation") / "syscalls.json"
    tables: dict[str, dict[str, int]] = json.loads(file.read_text(encoding="utf-8"))
    if table not in tables:
        raise Unsupported(f"seccomp: no system call table for {table}")
    return tables[table]
