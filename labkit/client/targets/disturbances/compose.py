"""The disturbances of a Compose service."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NoReturn

from labkit.base.types import JsonDict
from labkit.client import Client, LabClient
from labkit.client.targets.disturbances.workload import NotApplicable, Plan, Workload
from labkit.load.compose_subject import REPLACED_SUFFIX, is_anonymous
from labkit.load.record import Replica

_ONE_MACHINE = "Compose runs on one machine"


class ComposeService(Workload):
    """A service of a Compose project, on one of the lab's engines or on another."""

    def __init__(self, client: Client, lab: LabClient | None, sender: str) -> None:
        super().__init__(f"compose {sender or client.address}", lab, sender, client.selection.paths)
        self._client = client

    def close(self) -> None:
        self._client.close()

    def engine_of(self, replica: Replica) -> Client | None:
        return super().engine_of(replica) or self._client

    def plan_crash(self, replicas: Sequence[Replica]) -> Plan:
        """Plan a SIGKILL. `docker kill` suspends the restart policy, so the plan applies it."""
        victim = replicas[0]
        container = self._restartable(victim)

        def kill() -> str | None:
            self.journal.add("stopped", f"the container {victim.object_name}", id=victim.container)
            self._client.request("POST", f"/containers/{victim.container}/kill")
            if container["HostConfig"]["RestartPolicy"]["Name"] in ("", "no"):
                return f"nothing restarts {victim.object_name}. Set `restart: unless-stopped`"
            self.restore()
            return None

        return Plan(f"kill the container {victim.object_name}", kill, victim.name)

    def plan_delete(self, replicas: Sequence[Replica]) -> Plan:
        """Plan what `compose down` and `up` do to a container. Anonymous volumes stay behind."""
        old = self._restartable(replicas[0])
        name = old["Name"].removeprefix("/")
        for row in self._client.json("GET", "/containers/json"):
            if row["HostConfig"]["NetworkMode"] == f"container:{old['Id']}":
                raise NotApplicable(f"{row['Names'][0][1:]} uses the network of {name}")

        def replace() -> None:
            self.journal.add("replaced", f"the container {name}", id=old["Id"], name=name)
            self._rename(old["Id"], name + REPLACED_SUFFIX)
            self._client.request("POST", f"/containers/{old['Id']}/stop")
            body = self._definition_of(old)
            self._client.request("POST", "/containers/create", query={"name": name}, json=body)
            self.restore()

        return Plan(f"remove the container {name}, and create it again", replace)

    def _restartable(self, replica: Replica) -> JsonDict:
        container: JsonDict = self._client.json("GET", f"/containers/{replica.container}/json")
        bindings = (container["HostConfig"].get("PortBindings") or {}).values()
        if any(item.get("HostPort", "") in ("", "0") for items in bindings for item in items or ()):
            raise NotApplicable("the engine would choose another published port for it")
        return container

    def _definition_of(self, container: JsonDict) -> JsonDict:
        """Return the body that creates a container like this one."""
        short_id, config = container["Id"][:12], dict(container["Config"])
        if config["Hostname"] == short_id:
            del config["Hostname"]
        image = self._client.request("GET", f"/images/{config['Image']}/json", check=False)
        if image.status != 200 or image.json()["Id"] != container["Image"]:  # it was built again
            config["Image"] = container["Image"]
        mounts = [
            {**mount, "Source": ""} if is_anonymous(mount.get("Source", "")) else mount
            for mount in container["HostConfig"].get("Mounts") or ()
        ]
        endpoints = {
            network: {
                "Aliases": [alias for alias in endpoint.get("Aliases") or () if alias != short_id],
                **{key: endpoint.get(key) for key in ("IPAMConfig", "Links", "DriverOpts")},
            }
            for network, endpoint in container["NetworkSettings"]["Networks"].items()
        }
        return {
            **config,
            "HostConfig": {**container["HostConfig"], "Mounts": mounts},
            "NetworkingConfig": {"EndpointsConfig": endpoints},
        }

    def _rename(self, identifier: str, name: str) -> None:
        self._client.request("POST", f"/containers/{identifier}/rename", query={"name": name})

    def _identifier_of(self, reference: str) -> str:
        response = self._client.request("GET", f"/containers/{reference}/json", check=False)
        return "" if response.status == 404 else str(response.json()["Id"])

    def _undo_entry(self, entry: JsonDict) -> None:
        """Start the container, or its replacement if that was created."""
        old = self._identifier_of(entry["id"])
        current = self._identifier_of(entry["name"]) if entry["kind"] == "replaced" else old
        if old and not current:
            # The engine finishes an interrupted stop, which would end it after the start below.
            self._client.request("POST", f"/containers/{old}/stop")
            self._rename(old, entry["name"])
        if current or old:
            self._client.request("POST", f"/containers/{current or old}/start")
        if old and current not in ("", old):
            self._client.request("DELETE", f"/containers/{old}")

    def plan_scale(self, _replicas: Sequence[Replica]) -> NoReturn:
        raise NotApplicable("only Compose itself can scale a service")

    def plan_node(self, _replicas: Sequence[Replica], _store_nodes: Collection[str]) -> NoReturn:
        raise NotApplicable(_ONE_MACHINE)

    def plan_drain(self, _replicas: Sequence[Replica]) -> NoReturn:
        raise NotApplicable(_ONE_MACHINE)

    def plan_rollout(self, _replicas: Sequence[Replica]) -> NoReturn:
        raise NotApplicable("Compose replaces a container only as `delete` does")
