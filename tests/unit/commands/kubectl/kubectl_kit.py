"""An in-process API server, a namespace of objects, and an example line for each command."""

from __future__ import annotations

import asyncio
import contextlib
import json
import random
import shlex
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Self

from aiohttp.test_utils import TestServer

from labkit.base.lab.paths import LabPaths
from labkit.client.kube import KubeClient
from labkit.client.kube_api import KubeError
from labkit.client.kubeconfig import read_context
from labkit.client.selection import Selection
from labkit.commands.kubectl import main
from labkit.commands.surface import BufferSurface
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi
from tests.support.memory_store import MemoryStore

# Operands and flags that make each command with --dry-run write. NAME is the sandbox's name.
WRITING = {
    "annotate": ["configmap settings a=b"],
    "apply": ["-f new.json", "-f changed.json", "-f changed.json --server-side --force-conflicts"],
    "apply set-last-applied": ["-f changed.json --create-annotation"],
    "auth reconcile": ["-f role.json", "-f binding.json"],
    "autoscale": ["deployment web --max 2"],
    "cordon": ["NAME"],
    "create": ["-f new.json"],
    "create clusterrole": ["NAME --verb get --resource pods"],
    "create clusterrolebinding": ["NAME --clusterrole NAME --user NAME"],
    "create configmap": ["new"],
    "create cronjob": ["new --image busybox --schedule '0 0 1 1 *'"],
    "create deployment": ["new --image busybox --replicas 0"],
    "create ingress": ["new --rule shop.test/=web:80"],
    "create job": ["new --image busybox"],
    "create namespace": ["NAME-new"],
    "create poddisruptionbudget": ["new --selector a=b --min-available 1"],
    "create priorityclass": ["NAME --value 1"],
    "create quota": ["new --hard pods=9"],
    "create role": ["new --verb get --resource pods"],
    "create rolebinding": ["new --role new --user NAME"],
    "create secret docker-registry": ["new --docker-username a --docker-password b"],
    "create secret generic": ["new"],
    "create secret tls": ["new --cert new.json --key new.json"],
    "create service clusterip": ["new --tcp 80"],
    "create service externalname": ["new --external-name shop.test"],
    "create service loadbalancer": ["new --tcp 80"],
    "create service nodeport": ["new --tcp 80"],
    "create serviceaccount": ["new"],
    "delete": [
        "configmap settings",
        "-f changed.json",
        "configmaps -l app=web",
        "pod web --force",
    ],
    "drain": ["NAME --force --grace-period 0"],
    "expose": ["deployment web --port 80"],
    "label": ["configmap settings a=b"],
    "patch": [
        "configmap settings -p 'data: {a: c}'",
        "configmap settings --type merge -p 'data: {a: c}'",
        "configmap settings --type json -p '[{op: remove, path: /data/a}]'",
        "deployment web --subresource scale --type merge -p 'spec: {replicas: 1}'",
    ],
    "replace": ["-f changed.json", "-f changed.json --force"],
    "rollout undo": ["deployment/web --to-revision 7"],
    "run": ["new --image busybox", "new --image busybox --port 80 --expose --command -- true"],
    "scale": ["deployment web --replicas 1"],
    "set env": ["deployment/web A=b"],
    "set image": ["deployment/web web=alpine"],
    "set resources": ["deployment/web --limits cpu=1"],
    "set serviceaccount": ["deployment/web other"],
    "set selector": ["service front a=b"],
    "set subject": ["rolebinding readers --user ann"],
    "taint": ["nodes NAME a=b:NoSchedule"],
    "uncordon": ["NAME-cordoned"],
}

_NAMESPACED = {
    "/api/v1": "configmaps pods resourcequotas secrets serviceaccounts services",
    "/apis/apps/v1": "deployments replicasets",
    "/apis/autoscaling/v2": "horizontalpodautoscalers",
    "/apis/batch/v1": "cronjobs jobs",
    "/apis/networking.k8s.io/v1": "ingresses",
    "/apis/policy/v1": "poddisruptionbudgets",
    "/apis/rbac.authorization.k8s.io/v1": "rolebindings roles",
}
_CLUSTER_SCOPED = (
    "/api/v1/namespaces",
    "/api/v1/nodes",
    "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
    "/apis/rbac.authorization.k8s.io/v1/clusterroles",
    "/apis/scheduling.k8s.io/v1/priorityclasses",
)


@contextlib.contextmanager
def api_server(folder: Path) -> Iterator[Path]:
    """Run labkit's API server without controllers in a thread, and yield its kubeconfig."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()

    async def start() -> TestServer:
        server = TestServer(KubeApi(await Cluster.open(MemoryStore(), random.Random(7))).app())
        await server.start_server()
        return server

    try:
        server = asyncio.run_coroutine_threadsafe(start(), loop).result()
        config = {
            "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": str(server.make_url(""))}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "users": [{"name": "test", "user": {}}],
        }
        (folder / "kubeconfig").write_text(json.dumps(config))
        try:
            yield folder / "kubeconfig"
        finally:
            asyncio.run_coroutine_threadsafe(server.close(), loop).result()
    finally:
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def config_map(name: str, **data: str) -> dict[str, Any]:
    metadata = {"name": name, "labels": {"app": "web"}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def _template(image: str) -> dict[str, Any]:
    spec = {"containers": [{"name": "web", "image": image}], "automountServiceAccountToken": False}
    return {"metadata": {"labels": {"app": "web"}}, "spec": spec}


class Sandbox:
    """A namespace and two Node objects, all called after `name`, and files in `folder`."""

    def __init__(self, kubeconfig: Path, folder: Path, name: str) -> None:
        self.kubeconfig, self.folder, self.name = kubeconfig, folder, name
        self.paths = LabPaths(folder / "home", folder / "run")
        self.client = KubeClient(
            read_context(Selection(self.paths), config=str(kubeconfig)),
            selection=Selection.from_environment(),
        )

    def __enter__(self) -> Self:
        (self.folder / "new.json").write_text(json.dumps(config_map("new")))
        (self.folder / "changed.json").write_text(json.dumps(config_map("settings", a="c")))
        name = self.name
        core, apps = f"/api/v1/namespaces/{name}", f"/apis/apps/v1/namespaces/{name}"
        self.create("/api/v1/namespaces", name)
        self.create("/api/v1/nodes", name)
        self.create("/api/v1/nodes", f"{name}-cordoned", spec={"unschedulable": True})
        with contextlib.suppress(KubeError):  # a real cluster's controller may have been faster
            self.create(f"{core}/serviceaccounts", "default")
        self.client.request("POST", f"{core}/configmaps", body=config_map("settings", a="b"))
        self.create(f"{core}/pods", "web", spec={**_template("busybox")["spec"], "nodeName": name})
        self.create(f"{core}/services", "front", spec={"clusterIP": "None"})
        rbac = "rbac.authorization.k8s.io"
        role = {"apiGroup": rbac, "kind": "Role", "name": "reader"}
        subjects = [{"apiGroup": rbac, "kind": "User", "name": "ann"}]
        for file, kind, title, fields in (
            ("role.json", "Role", "new", {}),
            ("binding.json", "RoleBinding", "readers", {"roleRef": role, "subjects": subjects}),
        ):
            header = {"apiVersion": f"{rbac}/v1", "kind": kind, "metadata": {"name": title}}
            (self.folder / file).write_text(json.dumps(header | fields))
        self.create(f"/apis/{rbac}/v1/namespaces/{name}/rolebindings", "readers", roleRef=role)
        spec = {"replicas": 0, "selector": {"matchLabels": {"app": "web"}}}
        web = self.create(
            f"{apps}/deployments", "web", spec={**spec, "template": _template("busybox")}
        )
        owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "controller": True}
        metadata = {
            "labels": {"app": "web"},
            "annotations": {"deployment.kubernetes.io/revision": "7"},
            "ownerReferences": [{**owner, "uid": web["metadata"]["uid"]}],
        }
        self.create(
            f"{apps}/replicasets", "old", metadata, spec={**spec, "template": _template("old")}
        )
        return self

    def __exit__(self, *_: object) -> None:
        now = {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0}
        for path in (f"/api/v1/namespaces/{self.name}/pods/web", *self._cluster_scoped()):
            with contextlib.suppress(KubeError):
                self.client.request("DELETE", path, body=now)
        self.client.close()

    def create(self, path: str, name: str, metadata: Any = None, **fields: Any) -> Any:
        body = {"metadata": {"name": name, **(metadata or {})}, **fields}
        return self.client.request("POST", path, body=body)[0]

    def run(self, line: str, *flags: str, surface: Any = None) -> tuple[int, BufferSurface]:
        """Run `kubectl LINE` with `flags`, which go before any `--`."""
        args = shlex.split(line.replace("NAME", self.name))
        end = args.index("--") if "--" in args else len(args)
        target = ["--kubeconfig", str(self.kubeconfig), "-n", self.name]
        surface = surface or BufferSurface()
        argv = [*target, *args[:end], *flags, *args[end:]]
        return main(
            argv, surface=surface, cwd=self.folder, selection=Selection(self.paths)
        ), surface

    def _cluster_scoped(self) -> dict[str, Any]:
        names = {self.name, f"{self.name}-new", f"{self.name}-cordoned"}
        return {
            f"{path}/{obj['metadata']['name']}": obj
            for path in _CLUSTER_SCOPED
            for name in names
            for obj in self.client.get(path, fieldSelector=f"metadata.name={name}")["items"]
        }

    def snapshot(self) -> dict[str, Any]:
        """Return all objects that the examples can touch, with their resourceVersions."""
        return self._cluster_scoped() | {
            f"{plural}/{obj['metadata']['name']}": obj
            for api, plurals in _NAMESPACED.items()
            for plural in plurals.split()
            for obj in self.client.get(f"{api}/namespaces/{self.name}/{plural}")["items"]
        }

    def settle(self) -> None:
        """Wait until a real cluster's controllers have stopped writing."""
        previous = None
        while (current := self.snapshot()) != previous:
            previous = current
            time.sleep(1)
