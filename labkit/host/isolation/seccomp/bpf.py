"""A compiler from seccomp rules to a classic BPF program.

The program checks the architecture first, because call numbers differ between architectures. It
then finds the call number by binary search, about eight comparisons deep; argument tests and
verdicts follow. The kernel translates the program at every container start, so calls with the same
outcome share instructions. Classic BPF jumps only forward, so the program is emitted backwards and
every jump target already exists. A conditional jump reaches 255 instructions; longer ones go
through an unconditional jump.

A call number above the highest known one returns ENOSYS instead of the profile's error, so that
libc falls back to an older call. Calls with the x32 ABI (bit 30 of the number) also return ENOSYS,
since distributions build kernels without it.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence
from typing import NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.host.isolation.seccomp.rules import ArgumentTest, Rule, SeccompAction, syscall_numbers

MAX_INSTRUCTIONS = 4096  # BPF_MAXINSNS

AUDIT_ARCH = {"x86_64": 0xC000003E, "i386": 0x40000003, "aarch64": 0xC00000B7}

_ENOSYS = 38
_X32_BIT = 0x40000000

_LOAD = 0x20  # BPF_LD | BPF_W | BPF_ABS
_AND = 0x54
_JUMP = 0x05
_JEQ = 0x15
_JGT = 0x25
_JGE = 0x35
_RETURN = 0x06
_MAX_JUMP = 255
_MAX_EXCEPTIONS = 2  # per cluster; more would shorten the program but deepen the search
# The offsets in struct seccomp_data, and the SECCOMP_RET_* values (linux/seccomp.h).
_NUMBER_OFFSET, _ARCH_OFFSET, _ARGUMENTS_OFFSET = 0, 4, 16

_ACTION_BASE = {
    "KILL": 0x00000000,
    "KILL_THREAD": 0x00000000,
    "KILL_PROCESS": 0x80000000,
    "TRAP": 0x00030000,
    "ERRNO": 0x00050000,
    "TRACE": 0x7FF00000,
    "LOG": 0x7FFC0000,
    "ALLOW": 0x7FFF0000,
}


class Insn(NamedTuple):
    """One BPF instruction (struct sock_filter): opcode, jump if true, jump if false, constant."""

    code: int
    jt: int
    jf: int
    k: int


ConditionalVerdicts = tuple[tuple[tuple[ArgumentTest, ...], SeccompAction], ...]
"""Verdicts in order, each with the argument tests that must all hold for it."""


class SyscallOutcome(NamedTuple):
    """The outcome of one system call: the first verdict whose tests pass, or else `otherwise`."""

    tested: ConditionalVerdicts
    otherwise: SeccompAction


class SyscallRange(NamedTuple):
    """A range of call numbers that share one outcome, with a few single exceptions."""

    first: int
    usual: SyscallOutcome
    others: tuple[tuple[int, SyscallOutcome], ...]


def action_value(verdict: SeccompAction) -> int:
    """Return the SECCOMP_RET_ value that a filter returns for a verdict."""
    return _ACTION_BASE[verdict.action] | (verdict.errno & 0xFFFF)


def build_filter(default: SeccompAction, rules: Sequence[Rule], tables: Sequence[str]) -> bytes:
    """Build the BPF program for the system call tables `tables`.

    A call from any other architecture kills the process. Raises InvalidParameter if the program
    exceeds the kernel's size limit.
    """
    program = _Assembler()
    entry = program.answer(SeccompAction("KILL_PROCESS"))
    for table in reversed(tables):
        section = _emit_architecture(program, default, rules, table)
        entry = program.test(_JEQ, AUDIT_ARCH[table], section, entry)
    program.load(_ARCH_OFFSET, entry)
    if len(program.backwards) > MAX_INSTRUCTIONS:
        raise InvalidParameter(
            f"seccomp profile is too large: {len(program.backwards)} instructions, "
            f"the kernel's limit is {MAX_INSTRUCTIONS}"
        )
    return b"".join(struct.pack("=HBBI", *insn) for insn in reversed(program.backwards))


class _Assembler:
    """A BPF assembler that emits instructions from last to first.

    A label is an index in that order. Each method returns the label of the code it emitted.
    """

    def __init__(self) -> None:
        self.backwards: list[Insn] = []
        self._outcome_labels: dict[SyscallOutcome, int] = {}

    def _emit(self, code: int, k: int, jt: int = 0, jf: int = 0) -> int:
        self.backwards.append(Insn(code, jt, jf, k))
        return len(self.backwards) - 1

    def _distance(self, label: int) -> int:
        """Return the jump offset from the next emitted instruction to `label`; 0 falls through."""
        return len(self.backwards) - 1 - label

    def _reachable_label(self, label: int, reserve: int = 0) -> int:
        """Return `label` if a conditional jump can reach it; otherwise emit a long jump to it."""
        distance = self._distance(label)
        return label if distance + reserve <= _MAX_JUMP else self._emit(_JUMP, distance)

    def test(self, code: int, k: int, yes: int, no: int) -> int:
        """Emit a comparison of the accumulator with `k`."""
        # A long jump for `no` may be emitted next, which moves `yes` one instruction further away.
        yes = self._reachable_label(yes, reserve=1)
        no = self._reachable_label(no)
        return self._emit(code, k, self._distance(yes), self._distance(no))

    def load(self, offset: int, then: int, mask: int | None = None) -> int:
        """Emit a load of one word of struct seccomp_data, continuing at `then`."""
        if self._distance(then) > 0:
            self._emit(_JUMP, self._distance(then))
        if mask is not None:
            self._emit(_AND, mask)
        return self._emit(_LOAD, offset)

    def answer(self, verdict: SeccompAction) -> int:
        """Emit an instruction that returns `verdict` from the filter."""
        return self.decide(SyscallOutcome((), verdict))

    def decide(self, fate: SyscallOutcome) -> int:
        """Emit the code for a call's outcome, or reuse identical code that is within jump range."""
        existing = self._outcome_labels.get(fate)
        if existing is not None and self._distance(existing) < _MAX_JUMP:
            return existing
        if not fate.tested:
            label = self._emit(_RETURN, action_value(fate.otherwise))
        else:
            label = self.answer(fate.otherwise)
            for tests, verdict in reversed(fate.tested):
                on_match, on_mismatch = self.answer(verdict), label
                for test in reversed(tests):
                    on_match = self._compare(test, on_match, on_mismatch)
                label = on_match
        self._outcome_labels[fate] = label
        return label

    def _compare(self, test: ArgumentTest, yes: int, no: int) -> int:
        """Emit a 64-bit comparison as 32-bit steps, upper half first.

        All supported architectures are little-endian.
        """
        low = _ARGUMENTS_OFFSET + 8 * test.index
        high_value, low_value = test.value >> 32, test.value & 0xFFFFFFFF
        if test.comparison in ("SCMP_CMP_NE", "SCMP_CMP_LT", "SCMP_CMP_LE"):
            yes, no = no, yes  # these are the negations of EQ, GE and GT
        match test.comparison:
            case "SCMP_CMP_EQ" | "SCMP_CMP_NE":
                lower = self.load(low, self.test(_JEQ, low_value, yes, no))
                return self.load(low + 4, self.test(_JEQ, high_value, lower, no))
            case "SCMP_CMP_MASKED_EQ":
                equal = self.test(_JEQ, test.other & 0xFFFFFFFF, yes, no)
                lower = self.load(low, equal, mask=low_value)
                equal = self.test(_JEQ, test.other >> 32, lower, no)
                return self.load(low + 4, equal, mask=high_value)
        last = _JGE if test.comparison in ("SCMP_CMP_GE", "SCMP_CMP_LT") else _JGT
        lower = self.load(low, self.test(last, low_value, yes, no))
        equal = self.test(_JEQ, high_value, lower, no)
        return self.load(low + 4, self.test(_JGT, high_value, yes, equal))


def _emit_architecture(
    program: _Assembler, default: SeccompAction, rules: Sequence[Rule], table: str
) -> int:
    numbers = syscall_numbers(table)
    enosys = SeccompAction("ERRNO", _ENOSYS)
    outcomes = [SyscallOutcome((), default)] * (max(numbers.values()) + 1)
    for name, number in numbers.items():
        outcomes[number] = _outcome_of(default, [rule for rule in rules if name in rule.names])
    label = _emit_search(program, _clusters(outcomes))
    unknown = program.answer(enosys if default.action == "ERRNO" else default)
    label = program.test(_JGT, len(outcomes) - 1, unknown, label)
    if table == "x86_64":
        label = program.test(_JGE, _X32_BIT, program.answer(enosys), label)
    return program.load(_NUMBER_OFFSET, label)


def _outcome_of(default: SeccompAction, rules: Sequence[Rule]) -> SyscallOutcome:
    """Return the outcome of one call's rules. An unconditional rule takes precedence."""
    for rule in rules:
        if not rule.tests:
            return SyscallOutcome((), rule.verdict)
    return SyscallOutcome(
        tuple((tuple(tests), rule.verdict) for rule in rules for tests in rule.alternatives),
        default,
    )


def _clusters(outcomes: Sequence[SyscallOutcome]) -> list[SyscallRange]:
    """Partition the call numbers into the ranges that need the fewest comparisons.

    Each boundary between ranges costs one comparison, and so does each exception within a range.
    """
    ranges: list[tuple[int, int, SyscallOutcome]] = []  # first, one past the last, outcome
    for number, outcome in enumerate(outcomes):
        if ranges and ranges[-1][2] == outcome:
            ranges[-1] = (ranges[-1][0], number + 1, outcome)
        else:
            ranges.append((number, number + 1, outcome))
    # best[i]: the fewest comparisons for the first i ranges, and the last cluster of that choice.
    best: list[tuple[int, int, SyscallRange | None]] = [(0, 0, None)]
    for end in range(1, len(ranges) + 1):
        choices = []
        for start in range(max(0, end - 2 * _MAX_EXCEPTIONS - 1), end):
            window = ranges[start:end]
            for common in {span[2]: None for span in window}:
                exceptions = [span for span in window if span[2] != common]
                if len(exceptions) <= _MAX_EXCEPTIONS and all(
                    last - first == 1 for first, last, _ in exceptions
                ):
                    singles = tuple((first, outcome) for first, _, outcome in exceptions)
                    cost = best[start][0] + len(exceptions) + 1
                    choices.append((cost, start, SyscallRange(window[0][0], common, singles)))
        best.append(min(choices, key=lambda choice: choice[0]))
    clusters: list[SyscallRange] = []
    index = len(ranges)
    while index > 0:
        _, index, cluster = best[index]
        assert cluster is not None
        clusters.append(cluster)
    return clusters[::-1]


def _emit_search(program: _Assembler, clusters: Sequence[SyscallRange]) -> int:
    """Emit a binary search over the ranges and return its label."""
    if len(clusters) == 1:
        label = program.decide(clusters[0].usual)
        for number, outcome in clusters[0].others:
            label = program.test(_JEQ, number, program.decide(outcome), label)
        return label
    middle = len(clusters) // 2
    right = _emit_search(program, clusters[middle:])
    left = _emit_search(program, clusters[:middle])
    return program.test(_JGE, clusters[middle].first, right, left)
