"""A server's answer to the dry run of a manifest, without what differs between any two servers."""

from __future__ import annotations

import base64
import contextlib
import hashlib
import json
import re
import ssl
import tempfile
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import aiohttp
import yaml
from aiohttp.test_utils import TestServer

from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.server import KubeApi
from tests.support.differential.kubernetes.cases import CATALOG
from tests.support.memory_store import MemoryStore

_LEVELS = ("baseline", "restricted")
_TABLE = {"Accept": "application/json;as=Table;v=v1;g=meta.k8s.io"}
_GENERATED = (
    "clusterIP", "clusterIPs", "creationTimestamp", "healthCheckNodePort",
    "lastPhaseTransitionTime", "lastTransitionTime", "managedFields", "nodePort", "resourceVersion",
)  # fmt: skip
_VARYING = (
    (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "UID"),
    (r"(?<=kube-api-access-)\w{5}", "SUFFIX"),
    (
        r"^10\.(9[6-9]|1[01]\d)\.\d+\.\d+$|(?<=:)3\d{4}(?=/)|^\d+s$|^\d{4}-\d\d-\d\dT.*Z$",
        "GENERATED",
    ),
    (r"(?<= of type )\S+$", "GO-TYPE"),  # such as v1.RestartPolicy, where the lab says string
    # kube-apiserver prints a structure in Go's syntax, with pointers; the lab prints JSON.
    (r'(?<=value: )(?:[\w.\[\]*]*[{\[].*[}\]]|[\w.\[\]]+\(nil\)|"?null"?)(?=: |$)', "STRUCTURE"),
)


def session_of(kubeconfig: Path) -> aiohttp.ClientSession:
    """Return a session with the first cluster and user of a kubeconfig that embeds certificates."""
    config = yaml.safe_load(kubeconfig.read_text())
    cluster, user = config["clusters"][0]["cluster"], config["users"][0]["user"]
    authority = base64.b64decode(cluster["certificate-authority-data"]).decode()
    context = ssl.create_default_context(cadata=authority)
    with tempfile.NamedTemporaryFile() as file:
        for field in ("client-certificate-data", "client-key-data"):
            file.write(base64.b64decode(user[field]))
        file.flush()
        context.load_cert_chain(file.name)
    return aiohttp.ClientSession(cluster["server"], connector=aiohttp.TCPConnector(ssl=context))


@contextlib.asynccontextmanager
async def lab_session() -> AsyncIterator[aiohttp.ClientSession]:
    """Run the lab's API server in this process, and yield a session with it."""
    app = KubeApi(await Cluster.open(MemoryStore())).app()
    async with TestServer(app) as server, aiohttp.ClientSession(server.make_url("")) as session:
        await prepare(session)
        yield session


async def prepare(session: aiohttp.ClientSession) -> None:
    """Create what the cases need, unless it exists. Nothing else is ever stored."""
    objects = []
    for level in _LEVELS:
        labels = {"pod-security.kubernetes.io/enforce": level}
        objects.append(("/api/v1/namespaces", {"metadata": {"name": level, "labels": labels}}))
        objects.append(
            (f"/api/v1/namespaces/{level}/serviceaccounts", {"metadata": {"name": "default"}})
        )
    for path, name, annotation, fields in (
        (
            "storage.k8s.io/v1/storageclasses",
            "standard",
            "storageclass",
            {"provisioner": "a.test/b"},
        ),
        (
            "networking.k8s.io/v1/ingressclasses",
            "nginx",
            "ingressclass",
            {"spec": {"controller": "a.test/b"}},
        ),
    ):
        annotations = {f"{annotation}.kubernetes.io/is-default-class": "true"}
        objects.append(
            (f"/apis/{path}", {"metadata": {"name": name, "annotations": annotations}, **fields})
        )
    for path, body in objects:
        async with session.post(path, json=body) as response:
            assert response.status in (201, 409), await response.text()


async def answer_of(session: aiohttp.ClientSession, name: str, manifest: Any) -> dict[str, Any]:
    """Return the status, and the errors or else the warnings, defaults and table of a case."""
    group_version = manifest["apiVersion"]
    resource = CATALOG.of_kind(group_version, manifest["kind"])
    level = name.partition("/")[2].partition("-")[0]
    scope = f"/namespaces/{level if level in _LEVELS else 'default'}" if resource.namespaced else ""
    path = f"/{'apis' if resource.group else 'api'}/{group_version}{scope}/{resource.plural}"
    query = {"dryRun": "All", "fieldValidation": "Strict"}
    async with session.post(path, json=manifest, params=query) as response:
        body, warnings = await response.json(), response.headers.getall("Warning", ())
    if not response.ok:
        causes = (body.get("details") or {}).get("causes") if response.status == 422 else ()
        errors = {f"{cause.get('field', '')}: {cause['message']}" for cause in causes or ()}
        return {
            "status": response.status,
            "errors": sorted(stable([*errors] or [body["message"]])),
        }
    if body["metadata"].get("generateName"):
        body = json.loads(json.dumps(body).replace(body["metadata"]["name"], "NAME"))
    answer = {
        "status": response.status,
        "warnings": sorted(text for text in warnings if "has no effect in this lab" not in text),
        "object": body,
    }
    if " " not in name and "generateName" not in body["metadata"]:
        async with session.post(path, json=manifest, params=query, headers=_TABLE) as response:
            table = await response.json()
        columns = [column["name"] for column in table["columnDefinitions"]]
        answer["table"] = columns, table["rows"][0]["cells"]
    return stable(answer)


def stable(value: Any) -> Any:
    """Drop generated fields and zero values, which Go omits or adds by the type of the field."""
    if isinstance(value, dict):
        children = {key: stable(child) for key, child in value.items() if key not in _GENERATED}
        return {key: child for key, child in children.items() if child}
    if isinstance(value, list | tuple):
        return [stable(child) for child in value]
    for pattern, replacement in _VARYING if isinstance(value, str) else ():
        value = re.sub(pattern, replacement, value)
    return value


def is_accepted(answer: dict[str, Any]) -> bool:
    """Return whether a server created a manifest, or a kubectl line succeeded."""
    return answer["status"] in (0, 201)


def digest_of(answer: dict[str, Any]) -> str:
    """Return the status and a hash of an answer."""
    text = json.dumps(answer, sort_keys=True).encode()
    return f"{answer['status']} {hashlib.sha256(text).hexdigest()[:8]}"
