"""The few changes that a check may make to a lab, to see whether the student's work survives."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from labkit.base.errors import Conflict, InvalidParameter, NotFound, SystemFailure
from labkit.base.polling import wait_until
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.errors import Missing

_STOP_TIMEOUT_S = 2
_RETRY_S = 10.0
_TRIAL_S = 60


class Disturber:
    """The changes that a check may make, such as a restart. Each ignores a missing object."""

    def __init__(self, docker: BoundedHttpClient, lab: Callable[[], BoundedHttpClient]) -> None:
        self._docker = docker
        self._lab = lab

    def restart(self, *containers: str) -> None:
        """Stop all containers, then start them in this order, as after a reboot.

        A container's state shows if it could not start again.
        """
        for action, query in (("stop", {"t": str(_STOP_TIMEOUT_S)}), ("start", {})):
            for container in containers:
                with suppress(NotFound, SystemFailure):
                    self._docker.read("POST", f"/containers/{container}/{action}", query=query)

    @contextmanager
    def trial_container(
        self, image: str, *, env: Sequence[str] = (), user: str = "", **host_config: object
    ) -> Iterator[str]:
        """Yield the ID of a new, idle container of an image, without a network, for `world.exec`.

        `host_config` has fields of Docker's HostConfig, such as `CapDrop=["ALL"]`. The container
        is removed after the block, or removes itself if the check is killed. Raises Missing.
        """
        body = {
            "Image": image,
            "Entrypoint": ["sleep", str(_TRIAL_S)],
            "Env": list(env),
            "User": user,
            "Healthcheck": {"Test": ["NONE"]},
            "HostConfig": {"AutoRemove": True, "NetworkMode": "none", **host_config},
        }
        container = self._docker.post("/containers/create", body)["Id"]
        try:
            try:
                self._docker.read("POST", f"/containers/{container}/start")
            except InvalidParameter:
                raise Missing(f"a container of {image}", found="it cannot be started") from None
            yield container
        finally:
            with suppress(NotFound, Conflict):
                self._docker.read(
                    "DELETE", f"/containers/{container}", query={"force": "1", "v": "1"}
                )

    def replace_tasks(self, service: str) -> None:
        """Start an update of a swarm service, like `docker service update --force`."""

        def try_update() -> bool:
            current = self._docker.get(f"/services/{service}")
            spec, version = current["Spec"], {"version": str(current["Version"]["Index"])}
            spec["TaskTemplate"]["ForceUpdate"] = spec["TaskTemplate"].get("ForceUpdate", 0) + 1
            try:
                self._docker.read("POST", f"/services/{service}/update", query=version, body=spec)
            except SystemFailure as error:
                if "update out of sequence" not in error.message:
                    raise
                return False
            return True

        with suppress(NotFound):
            wait_until(try_update, _RETRY_S, every_s=0.2)

    def delete_pod(self, name: str, namespace: str) -> None:
        """Delete a pod with its own grace period, and do not wait."""
        self._lab().post("/v1/kube/delete-object", {"key": f"pods/{namespace}/{name}"})

    def add_cluster_node(self, name: str) -> None:
        """Start a node that joins the cluster cordoned, so that only DaemonSets use it."""
        self._lab().post("/v1/nodes", {"names": [name]})
        self._lab().post("/v1/kube/join", {"node": name})

    def remove_cluster_node(self, name: str) -> None:
        """Remove a node that `add_cluster_node` has started."""
        with suppress(NotFound):
            self._lab().read("DELETE", "/v1/nodes", body={"names": [name]})
        self._lab().post("/v1/kube/delete-object", {"key": f"nodes/{name}"})
