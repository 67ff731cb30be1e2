"""The example that a view offers when the lab has nothing to show in it."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.errors import Conflict

if TYPE_CHECKING:
    from labkit.client import LabClient


_SERVER = "busybox sh -c 'hostname > /tmp/index.html; exec httpd -f -h /tmp'"
_CONTAINERS = (
    f"%docker run -d --rm --init --name example-web -v /data {_SERVER}",
    "%docker run -d --rm --init --network container:example-web busybox sleep 1d",
)
_SERVICE = f"%swarm service create -d --init --name example --replicas 2 -p 80 {_SERVER}"
_DEPLOYMENT = (
    "%kubectl create deployment example --image busybox --replicas 2 -- httpd -f -h /etc",
    "%kubectl rollout status deployment/example --timeout 60s",
)

EXAMPLES: dict[str, tuple[str, ...]] = {
    "namespaces": _CONTAINERS,
    "lifecycle": _CONTAINERS,
    "mounts": _CONTAINERS,
    "events": _CONTAINERS,
    "layers": ("%docker run busybox sh -c 'echo >> /etc/passwd; rm /etc/group; date > /new'",),
    "packets": (
        _CONTAINERS[0],
        "%lab capture example-web -- docker run --rm --link example-web:web busybox wget -qO- web",
    ),
    "overlay": (_SERVICE,),
    "cluster": (_SERVICE,),
    "raft": (
        "%swarm up --clock fast",
        "%lab chaos kill leader",
        "%lab until ' leader ' -- labkit raft",
    ),
    "apply": _DEPLOYMENT,
    "objects": _DEPLOYMENT,
    "scheduler": _DEPLOYMENT,
    "request": (
        *_DEPLOYMENT,
        "%kubectl expose deployment example --port 80",
        "%lab until example- -- kubectl exec deploy/example -- wget -T 2 -qO- example/hostname",
    ),
    "rollout": (
        _SERVICE.replace("-d --init --name example", "-q --init --name rolling"),
        "%lab load rolling -- docker service update -q --force rolling",
    ),
}
"""The lines after which each view shows something."""


def example_text(name: str, program: str) -> str:
    """Return a view's example as lines for a cell (`%lab`) or for a terminal (`labkit`)."""
    lines = [*EXAMPLES[name], f"%lab view {name}"]
    if program == "%lab":
        return "\n".join(lines)
    # Typing takes longer than what a cell has to wait for.
    lines = [line for line in lines if not line.startswith("%lab until")]
    return "\n".join(f"labkit {line[1:].removeprefix('lab ')}" for line in lines)


def lacks_subject(name: str, lab: LabClient) -> bool:
    """Return whether a view that also opens on an empty lab has nothing of the user's to show."""
    if name == "raft":
        try:
            lab.json("GET", "/v1/raft")
        except Conflict:
            return True
    elif name == "namespaces":
        processes = lab.json("GET", "/v1/views/namespaces")
        has_box = any(process["owner"]["kind"] == "box" for process in processes["processes"])
        return not has_box and not any(processes["workloads"].values())
    elif EXAMPLES.get(name) == _CONTAINERS:
        return not lab.json("GET", "/v1/status")["leftovers"]["containers"]
    return False
