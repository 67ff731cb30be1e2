"""Why a Pod's container does not run, from the Pod's status."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.commands.advice.kube_objects import hint_for_message
from labkit.commands.advice.messages import first_match
from labkit.commands.advice.processes import Process, explain_failure

_WAITING = (
    (r"runAsNonRoot", "`runAsNonRoot` needs a numeric user other than 0: set `runAsUser`"),
    (r"ContainerCreating|PodInitializing", "the Pod has not started yet: `describe` shows why"),
)


def explain_pod(pod: Json, logs: str = "") -> str | None:
    """Return why a container of the Pod is not running, or None."""
    specs = {container["name"]: container for container in pod["spec"]["containers"]}
    for status in pod["status"].get("containerStatuses") or ():
        state, spec = status["state"], specs[status["name"]]
        if "running" in state:
            continue
        waiting = " ".join(state.get("waiting", {}).values())
        if advice := first_match(_WAITING, waiting) or hint_for_message(waiting):
            return advice
        ended = state.get("terminated") or status.get("lastState", {}).get("terminated")
        if not ended:
            continue
        if ended["exitCode"]:
            argv = [*spec.get("command", ()), *spec.get("args", ())]
            output = f"{ended.get('message', '')}\n{logs}"
            return explain_failure(Process(argv, output, "a container’s `command` or `args`"))
        # A server that a failed probe stops may also exit with 0.
        has_probe = "livenessProbe" in spec or "startupProbe" in spec
        is_deleted = "deletionTimestamp" in pod["metadata"]
        if pod["spec"].get("restartPolicy") == "Always" and not has_probe and not is_deleted:
            return (
                f"the command of {spec['name']} ends without an error, and the Pod restarts it: "
                "give it one that keeps running, or use a Job or `--restart Never`"
            )
    return None
