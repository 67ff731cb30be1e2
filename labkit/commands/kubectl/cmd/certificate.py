"""The `kubectl certificate approve` and `kubectl certificate deny` commands."""

from __future__ import annotations

from collections.abc import Callable

from labkit.base.kubeapi.conditions import conditions_of, without_condition
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import AT_LEAST_ONE

COMMANDS = (
    Command(
        "certificate approve",
        "NAME",
        "Approve a CertificateSigningRequest",
        "cmd.certificate:approve",
        operands=AT_LEAST_ONE,
    ),
    Command(
        "certificate deny",
        "NAME",
        "Deny a CertificateSigningRequest",
        "cmd.certificate:deny",
        operands=AT_LEAST_ONE,
    ),
)


def _csr_condition_handler(type_: str, reason: str, verb: str) -> Callable[[Call], int]:
    def decide(call: Call) -> int:
        kind = call.kinds.find("certificatesigningrequests")
        for arg in call.args:
            name = arg.rpartition("/")[2]
            csr = call.client.get(kind.path("", name))
            status = csr.get("status") or {}
            others = without_condition(conditions_of(status), type_)
            message = f"This CSR was {verb} by kubectl certificate {call.name.split()[-1]}."
            condition = {"type": type_, "status": "True", "reason": reason, "message": message}
            value = {**csr, "status": {**status, "conditions": [*others, condition]}}
            call.write("PUT", kind.path("", name, "approval"), value)
            call.out(f"{kind.display_name(name)} {verb}")
        return 0

    return decide


approve = _csr_condition_handler("Approved", "KubectlApprove", "approved")
deny = _csr_condition_handler("Denied", "KubectlDeny", "denied")
