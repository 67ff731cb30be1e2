"""Decoys: a learner's own objects, made in a terminal, which the course must leave unchanged."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Mapping
from contextlib import closing
from io import BytesIO
from pathlib import Path
from typing import Any

from labkit.base.lab.paths import LabPaths
from labkit.client import Client, LabClient
from labkit.client.selection import Selection
from labkit.commands import docker_cli, kubectl
from labkit.commands.surface import BufferSurface

_NAME = r"([a-z][\w.-]+)(?=\s)"
_PATTERNS = {
    "containers": rf"docker (?:run|create)\b.*? --name {_NAME}",
    "volumes": r"docker .*?(?:-v |source=|src=|volume (?:create|rm) (?:-f )?)([a-z][\w-]+)[:,\s]",
    "networks": rf"network create (?:-\S+ \S+ )*{_NAME}",
    "images": r"(?:build\b.*? -t|docker tag \S+) ([a-z][\w.-]+(?::\w+)?)(?=\s)",
    "namespaces": r"(?:create namespace |kind: Namespace\nmetadata:\s*\{?name: )([\w-]+)",
    "deployments": r"(?:create deployment |kind: Deployment\nmetadata:\s*\{?name: )([\w-]+)",
}
_FORMATS = {
    "container": "{{.Id}} {{.Name}} {{.State.Status}} {{.State.StartedAt}} {{json .Mounts}} "
    "{{len .NetworkSettings.Networks}}",
    "volume": "{{.CreatedAt}} {{json .Labels}}",
    "network": "{{.Id}} {{json .Containers}}",
    "image": "{{.Id}} {{json .RepoTags}}",
    "secret": "{{.ID}}",
}


def names_in(source: str, declared: Mapping[str, Any]) -> dict[str, set[str]]:
    """Return the names that a notebook's code uses, whether it declares them or not."""
    names = {
        kind: {*re.findall(pattern, source + "\n"), *declared.get(kind, ())}
        for kind, pattern in _PATTERNS.items()
    }
    objects = (name.partition("/") for name in declared.get("objects", ()))
    names["deployments"] |= {name for plural, _, name in objects if plural == "deployments"}
    return names


def terminal(line: str, stdin: str = "") -> tuple[int, str]:
    """Run a docker or kubectl command as the learner. `docker on NODE …` selects a node."""
    program, *args = shlex.split(line)
    surface, paths = BufferSurface(stdin=BytesIO(stdin.encode())), LabPaths.from_environment()
    if program == "kubectl":
        known: dict[Any, Any] = {}
        args = ["--kubeconfig", str(paths.kubeconfig), *args]
        code = kubectl.main(
            args,
            surface=surface,
            cwd=Path.cwd(),
            selection=Selection.from_environment(),
            known=known,
        )
        for client in known.values():
            client.close()
    else:
        address = None
        if args[0] == "on":
            address, args = f"unix://{paths.run}/nodes/{args[1]}/docker.sock", args[2:]
        with closing(Client(Selection.from_environment(), address)) as client:
            code = docker_cli.main(args, client=client, surface=surface, cwd=Path.cwd())
    return code, surface.stdout + surface.stderr


def succeed(line: str, stdin: str = "") -> str:
    code, output = terminal(line, stdin)
    assert code == 0, f"{line}: {output}"
    return output


def lab_api(method: str, path: str, body: object = None) -> Any:
    with closing(LabClient(Selection.from_environment(), timeout_s=None)) as client:
        return client.json(method, path, body)


class Decoys:
    """The decoys of one test, each with its state when it was made."""

    def __init__(self) -> None:
        self._states: dict[str, tuple[Callable[[], object], object]] = {}
        self._removals: list[str] = []
        self._count = 0
        succeed("docker pull -q busybox")

    def _watch(self, title: str, state: Callable[[], object]) -> None:
        self._states[title] = (state, state())

    def docker(self, kind: str, name: str, create: str, stdin: str = "", *, on: str = "") -> None:
        """Create an object, unless its name is taken. Without a name, the output names it."""
        docker = f"docker on {on}" if on else "docker"
        if name and terminal(f"{docker} {kind} inspect {name}")[0] == 0:
            return
        output = succeed(f"{docker} {create}", stdin)
        name = name or output.split()[-1]
        line = f"{docker} {kind} inspect -f {shlex.quote(_FORMATS[kind])} {name}"
        self._watch(f"{kind} {name}", lambda: terminal(line))
        force = "-f" if kind in ("container", "image") else ""
        self._removals.append(f"{docker} {kind} rm {force} {name}")

    def image(self, tag: str, base: str = "busybox") -> None:
        self._count += 1
        dockerfile = f"FROM {base}\nENV DECOY={self._count}\n"
        self.docker("image", tag, f"build -q {f'-t {tag}' if tag else ''} -", dockerfile)

    def kube(self, kind: str, name: str, arguments: str = "") -> None:
        if terminal(f"kubectl create {kind} {name} {arguments}")[0] == 0:
            line = f"kubectl get {kind} {name} -o jsonpath='{{.metadata.uid}} {{.spec}} {{.data}}'"
            self._watch(f"{kind} {name}", lambda: terminal(line))

    def file(self, path: Path) -> None:
        if not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("mine")
            self._watch(str(path), lambda: path.is_file() and path.read_text())

    def swarm(self) -> None:
        succeed("docker swarm init")
        self._watch("the swarm's services", lambda: terminal("docker service ls -q"))
        self._watch(
            "the swarm's node", lambda: terminal("docker node inspect -f '{{json .Spec}}' self")
        )
        self._watch(
            "the swarm",
            lambda: terminal(
                "docker info -f '{{json .Swarm.Cluster.Spec}} {{.Swarm.NodeID}} {{.Swarm.Nodes}}'"
            ),
        )
        self.docker("secret", "thesis", "secret create thesis -", "mine")

    def cluster(self) -> None:
        lab_api("POST", "/v1/kube", {})
        fields = "{.items[*].metadata.uid} {.items[*].metadata.labels} {.items[*].spec}"
        self._watch("the cluster", lambda: terminal(f"kubectl get nodes -o jsonpath='{fields}'"))

    def pod(self, name: str) -> None:
        """Run a pod that a drain would evict, which no setting of a node would show afterwards."""
        program = "sh -c 'trap exit TERM; sleep 1d & wait'"
        self.kube("deployment", name, f"--image busybox -- {program}")
        succeed(f"kubectl rollout status deployment/{name} --timeout=120s")
        line = f"kubectl exec deployment/{name} -- hostname"
        self._watch(f"the pod of {name}", lambda: terminal(line))

    def under(self, names: Mapping[str, set[str]]) -> None:
        """Take each of these names that is free."""
        for name in sorted(names["containers"]):
            self.docker("container", name, f"create --name {name} busybox")
        for kind in ("volume", "network"):
            for name in sorted(names[f"{kind}s"])[:12]:  # the address pools are finite
                self.docker(kind, name, f"{kind} create {name}")
        for tag in sorted(names["images"]):
            self.image(tag)
        if LabPaths.from_environment().kubeconfig.exists():
            for name in sorted(names["namespaces"]):
                self.kube("namespace", name)
            for name in sorted(names["deployments"]):
                self.kube("deployment", name, "--image busybox --replicas 0")

    def unused(self, name: str) -> None:
        """Make one of everything that `prune` or a sweep by time would take."""
        self.docker("container", name, f"create --name {name} busybox")
        self.docker("network", name, f"network create {name}")
        self.docker("volume", name, f"volume create {name}")
        self.docker("volume", "", "volume create")
        self.image("")

    def heirs(self, label: str) -> None:
        """Make an image and a container that inherit a label from an image of the course."""
        listing = succeed(f"docker images -f label={label} --format json").splitlines()
        images = [image for image in map(json.loads, listing) if image["Tag"] != "<none>"]
        if images:
            self.image("heir", f"{images[0]['Repository']}:{images[0]['Tag']}")
            self.docker("container", "heir", "create --name heir heir true")

    def inside_clusters(self) -> None:
        """Put an object into the swarm and the cluster that exist, whoever created them."""
        if LabPaths.from_environment().kubeconfig.exists():
            self.kube("configmap", "thesis", "--from-literal draft=1")
        for node in ("", *lab_api("GET", "/v1/inventory")["running"]):
            if terminal(f"docker {f'on {node}' if node else ''} secret ls")[0] == 0:
                self.docker("secret", "thesis", "secret create thesis -", "mine", on=node)
                return

    def changed(self) -> list[str]:
        """Return the decoys that are gone or different."""
        return [title for title, (state, first) in self._states.items() if state() != first]

    def remove(self) -> None:
        for line in reversed(self._removals):
            terminal(line)
