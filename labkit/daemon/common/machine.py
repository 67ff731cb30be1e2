"""Set-up of the lab host before the event loop starts: the capability probe and the anchor.

Without root this must run while the process has a single thread, because only then can it enter a
user namespace (setns(2)). Afterwards the daemon is uid 0 in its lab.
"""

from __future__ import annotations

import contextlib
import os
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labkit.base.errors import Unsupported
from labkit.base.lab.modes import describe_mode
from labkit.base.lab.paths import LabPaths
from labkit.base.network.local_peer import keep_machine_view

if TYPE_CHECKING:
    from labkit.host.isolation.findings import Finding, Probe
    from labkit.host.isolation.spec import HostNamespaces


DEFAULT_NODE = "default"


@dataclass(frozen=True, slots=True)
class Machine:
    """The mode, capabilities and lab host that the daemon runs on. `host` is None in
    hollow mode.
    """

    mode: str
    probe: Probe
    host: HostNamespaces | None
    node: str = DEFAULT_NODE
    findings: tuple[Finding, ...] = ()
    """The doctor's findings, if they had to be collected before entering a user namespace."""


def prepare_machine(paths: LabPaths, mode: str) -> Machine:
    """Probe the machine, then reuse the lab host of a previous daemon or start a new one.

    With `mode` auto the probe selects the mode. Raises Unsupported if this machine does not support
    the requested mode.
    """
    from labkit.host.isolation import anchor
    from labkit.host.isolation.features import record_features
    from labkit.host.isolation.probe import probe

    if mode != "hollow" and os.geteuid() != 0:
        from labkit.host.isolation.cgroups.delegation import enter_delegated_scope

        # Do this first: the probe must see the cgroups that this user may create.
        enter_delegated_scope(paths.instance)
    capabilities = probe(paths)
    if mode not in ("auto", capabilities.mode, "hollow"):
        raise Unsupported(
            f"cannot run in {mode} mode: on this machine, the lab runs "
            + describe_mode(capabilities.mode),
            hint="`labkit doctor` shows what is missing",
        )
    if "hollow" in (mode, capabilities.mode):
        record_features(paths, capabilities if mode == "auto" else None)
        return Machine("hollow", capabilities, None)
    host = anchor.find_anchor(paths, DEFAULT_NODE)
    if host is None:
        record_features(paths, capabilities)
        host = anchor.start_anchor(paths, DEFAULT_NODE, capabilities)
    findings: tuple[Finding, ...] = ()
    if capabilities.mode == "rootless":
        from labkit.host.isolation.doctor import examine

        # Examine the machine first: in the user namespace this process is uid 0 and looks like
        # root.
        from labkit.host.isolation.outbound import start_outbound
        from labkit.host.network.machine_routes import machine_routes

        outbound = start_outbound(paths, DEFAULT_NODE, host.anchor_pid, machine_routes())
        others = (
            finding for finding in examine(paths, capabilities) if finding.name != outbound.name
        )
        findings = (*others, outbound)
        keep_machine_view()
        anchor.enter_user_namespace(host)
    _lower_oom_score()
    return Machine(capabilities.mode, capabilities, host, findings=findings)


def _lower_oom_score() -> None:
    """Make the OOM killer prefer other processes. Only root may set a negative score."""
    with contextlib.suppress(OSError), open("/proc/self/oom_score_adj", "w") as file:
        # dockerd's systemd unit has the same score.
        file.write("-500" if os.geteuid() == 0 else "0")
