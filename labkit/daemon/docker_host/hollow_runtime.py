"""The container runtime of hollow mode, for machines without namespaces: every start fails.

Images can still be pulled and inspected and containers created, and the cluster chapters work
because they need no processes. A "container" must never run as an ordinary process of the machine.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING, Any, NoReturn

from labkit.base.errors import Unsupported

if TYPE_CHECKING:
    from labkit.host.isolation.cgroups import CgroupDriver
    from labkit.host.isolation.exit_status import ExitStatus
    from labkit.host.isolation.spec import ResourceLimits


class HollowRuntime:
    """An implementation of the engine's RuntimePort that cannot start any process."""

    def __init__(self, cgroups: CgroupDriver, explanation: str = "See `labkit doctor`.") -> None:
        self.cgroups = cgroups
        # Docker's API has no field for a hint, so the next step is part of the message.
        self._refusal = f"cannot start a process: this lab runs without containers. {explanation}"

    async def start(self, *_: Any, **__: Any) -> NoReturn:
        """Raise Unsupported."""
        raise Unsupported(self._refusal)

    async def exec(self, *_: Any, **__: Any) -> NoReturn:
        """Raise Unsupported."""
        raise Unsupported(self._refusal)

    def warnings_for(self, limits: ResourceLimits) -> list[str]:
        """Return Docker's warnings for the limits that cannot be enforced here."""
        return self.cgroups.warnings_for(limits)

    async def recover(self, directory: Path) -> ExitStatus:
        """Report as killed a container that a previous daemon started in another mode."""
        from labkit.host.isolation.exit_status import ExitStatus

        return ExitStatus(
            # 128 + SIGKILL.
            code=137,
            finished_at_ns=time.time_ns(),
            oom_killed=False,
            error=f"its lab host is gone ({directory.name})",
        )

    def close(self) -> None:
        """Do nothing: this runtime holds no resources."""
