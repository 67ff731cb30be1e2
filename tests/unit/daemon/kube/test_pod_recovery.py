"""What a new kubelet makes of the containers that its predecessor left."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock

from labkit.daemon.kube.kubelet.pod_runtime import PodRuntime


def created(name, error):
    labels = {"io.kubernetes.pod.uid": "uid", "io.kubernetes.container.name": name}
    state = {"Status": "created", "Running": False, "OOMKilled": False, "Error": error}
    state |= {"ExitCode": 127 if error else 0, "StartedAt": "", "FinishedAt": ""}
    return {"Id": name, "Config": {"Labels": labels}, "State": state}


async def test_a_container_that_was_never_started_is_no_finished_attempt():
    left = {"waiting": created("waiting", ""), "failed": created("failed", "no such file")}
    engine, containers = MagicMock(), AsyncMock()
    engine.containers.inspect = AsyncMock(side_effect=left.get)
    containers.find.return_value = [
        SimpleNamespace(id=name, labels=left[name]["Config"]["Labels"]) for name in left
    ]
    runtime = PodRuntime(MagicMock(), engine, containers, *[MagicMock()] * 7)
    [attempt] = (await runtime.recover())["uid"].containers
    assert (attempt.container, attempt.exit.code) == ("failed", 127)
    containers.remove.assert_awaited_once_with("waiting")
