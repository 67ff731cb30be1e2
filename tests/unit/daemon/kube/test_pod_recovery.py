"""What a new kubelet makes of the containers that its predecessor left."""

from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock

from labkit.daemon.kube.kubelet.pod_runtime import PodRuntime


def created(name, error):
    labels = {"io.kubernetes.pod.uid": "uid", "io.kubernetes.container.name": name}
    state = {"Status": "created", "Running": False, "OOMKilled": False, "Error": error}
    state |= {"ExitCode": 127 if error else 0, "StartedAt": "", "FinishedAt": ""}
    return {"Id": name, "Config": {"Labels": labels}, "State": state}


async def recover(*items):
    """Return the recovered pod, and the IDs of the removed containers."""
    left = {item["Id"]: item for item in items}
    engine, containers = MagicMock(), AsyncMock()
    engine.containers.inspect = AsyncMock(side_effect=left.get)
    containers.find.return_value = [
        SimpleNamespace(id=name, labels=left[name]["Config"]["Labels"]) for name in left
    ]
    pods = await PodRuntime(MagicMock(), engine, containers, *[MagicMock()] * 7).recover()
    return pods["uid"], [call.args[0] for call in containers.remove.await_args_list]


async def test_a_container_that_was_never_started_is_no_finished_attempt():
    pod, removed = await recover(created("waiting", ""), created("failed", "no such file"))
    [attempt] = pod.containers
    assert (attempt.container, attempt.exit.code) == ("failed", 127)
    assert removed == ["waiting"]


async def test_only_a_sandbox_without_containers_is_created_again():
    sandbox = created("POD", "")
    sandbox["State"].update(Status="running", Running=True)
    pod, removed = await recover(sandbox)
    assert (pod.network, removed) == (None, ["POD"])
    pod, removed = await recover(sandbox, created("failed", "no such file"))
    assert (pod.network.id, removed) == ("POD", [])
