"""`--dry-run`: report the actions of a plan without running them."""

from __future__ import annotations

import threading

from labkit.commands.compose.execution.executor import PlanExecutor
from labkit.commands.compose.execution.task_runner import ReportProgress
from labkit.commands.compose.output.progress import DONE, WORKING
from labkit.commands.compose.planning.plan import (
    COMPLETED,
    STARTED,
    Action,
    Create,
    CreateNetwork,
    CreateVolume,
    Remove,
    RemoveImage,
    RemoveNetwork,
    RemoveVolume,
    Rename,
    Start,
    Stop,
    Wait,
)

_FINAL_STATUS = {COMPLETED: "Exited", STARTED: "Started"}


class DryRunExecutor(PlanExecutor):
    """An executor that reports each action as if it had run, and changes nothing."""

    def execute_action(
        self,
        action: Action,
        tell: ReportProgress,
        unwanted: threading.Event,  # noqa: ARG002
    ) -> None:
        match action:
            case CreateNetwork(name=name):
                progress = (f"Network {name}", "Creating", "Created")
            case CreateVolume(name=name):
                progress = (f"Volume {name}", "Creating", "Created")
            case RemoveNetwork(name=name) | RemoveVolume(name=name) | RemoveImage(name=name):
                kind = type(action).__name__.removeprefix("Remove")
                progress = (f"{kind} {name}", "Removing", "Removed")
            case Create(name=name, instead_of=None):
                progress = (f"Container {name}", "Creating", "Created")
            case Stop(container=container, quietly=False):
                progress = (f"Container {container.name}", "Stopping", "Stopped")
            case Remove(container=container, quietly=False):
                progress = (f"Container {container.name}", "Removing", "Removed")
            case Rename(name=name):
                progress = (f"Container {name}", "Recreate", "Recreated")
            case Start(name=name):
                progress = (f"Container {name}", "Starting", "Started")
            case Wait(names=names, condition=condition):
                for name in names:
                    tell(f"Container {name}", "Waiting", WORKING)
                    tell(f"Container {name}", _FINAL_STATUS.get(condition, "Healthy"), DONE)
                return
            case _:
                return  # reported as part of another action
        tell(progress[0], progress[1], WORKING)
        tell(progress[0], progress[2], DONE)
