"""A classic BPF interpreter that runs a seccomp filter on one struct seccomp_data.

It supports the instructions that our compiler emits (Documentation/networking/filter.rst). It
reports the action that the kernel would take and the number of instructions executed, which is the
filter's cost for each system call.
"""

from __future__ import annotations

import struct
from collections.abc import Sequence

from labkit.host.isolation.seccomp.bpf import AUDIT_ARCH

_ACTIONS = {
    0x80000000: "KILL_PROCESS",
    0x00000000: "KILL_THREAD",
    0x00030000: "TRAP",
    0x00050000: "ERRNO",
    0x7FF00000: "TRACE",
    0x7FFC0000: "LOG",
    0x7FFF0000: "ALLOW",
}
_ACTION_BITS, _DATA_BITS = 0xFFFF0000, 0xFFFF
_LOAD, _AND, _JUMP, _RETURN = 0x20, 0x54, 0x05, 0x06
_JEQ, _JGT, _JGE = 0x15, 0x25, 0x35


def run(
    program: bytes, architecture: str, number: int, arguments: Sequence[int] = ()
) -> tuple[str, int, int]:
    """Run a filter on one call; return the action, its errno or 0, and the instruction count.

    `architecture` is a key of AUDIT_ARCH.
    """
    padded = [argument & 0xFFFFFFFFFFFFFFFF for argument in (*arguments, 0, 0, 0, 0, 0, 0)][:6]
    data = struct.pack("<IIQ6Q", number & 0xFFFFFFFF, AUDIT_ARCH[architecture], 0, *padded)
    instructions = list(struct.iter_unpack("=HBBI", program))
    accumulator = pc = steps = 0
    while True:
        code, if_true, if_false, constant = instructions[pc]
        pc += 1
        steps += 1
        if code == _LOAD:
            (accumulator,) = struct.unpack_from("<I", data, constant)
        elif code == _AND:
            accumulator &= constant
        elif code == _JUMP:
            pc += constant
        elif code == _RETURN:
            action = _ACTIONS[constant & _ACTION_BITS]
            return action, constant & _DATA_BITS if action == "ERRNO" else 0, steps
        else:
            is_true = {
                _JEQ: accumulator == constant,
                _JGT: accumulator > constant,
                _JGE: accumulator >= constant,
            }[code]
            pc += if_true if is_true else if_false
