"""Endpoints of the swarm itself: inspect, update and the unlock key."""

from __future__ import annotations

import hashlib
from dataclasses import replace

from aiohttp import web

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.types import Json
from labkit.cluster.control import Write
from labkit.cluster.swarm.api.clusters import complete_swarm_spec
from labkit.cluster.swarm.errors import invalid, out_of_sequence
from labkit.cluster.swarm.objects import EMPTY, Cluster
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, get, post
from labkit.daemon.swarm.api.manager import Manager
from labkit.daemon.swarm.api.responses import cluster_json
from labkit.daemon.swarm.ca import root_rotation
from labkit.daemon.swarm.ca.autolock import new_unlock_key
from labkit.daemon.swarm.ca.root_rotation import start_rotation
from labkit.daemon.swarm.ca.signer import new_tokens


def root_digest(cluster: Cluster) -> str:
    """Return the digest by which a join token identifies the root certificate."""
    return hashlib.sha256(cluster.root_ca["Cert"].encode()).hexdigest()


def tls_info(cluster: Cluster) -> Json:
    """Return the Docker API's TLSInfo, with the new root during a rotation."""
    return root_rotation.tls_info((cluster.root_ca.get("Rotation") or cluster.root_ca)["Cert"])


async def inspect(call: Call[Manager]) -> web.Response:
    """GET /swarm."""
    manager = call.state
    cluster = manager.view.get(f"clusters/{manager.cluster.id}")
    assert cluster is not None
    return json_response(cluster_json(cluster, tls_info(manager.cluster), tokens=True))


async def summary(call: Call[Manager]) -> web.Response:
    """Handle GET /swarm/info: the swarm's part of `docker info`."""
    manager = call.state
    cluster = manager.view.get(f"clusters/{manager.cluster.id}")
    assert cluster is not None
    nodes = [stored.value for stored in manager.view.every("nodes")]
    return json_response(
        {
            "Nodes": len(nodes),
            "Managers": sum(node.role == "manager" for node in nodes),
            "Cluster": cluster_json(cluster, tls_info(manager.cluster), tokens=False),
        }
    )


def _root(cluster: Cluster, ca_config: Json, now: float) -> Json:
    """Return the root CA record, with a rotation started if the request asks for one."""
    certificate, key = (
        str(ca_config.get(f"SigningCA{suffix}") or "") for suffix in ("Cert", "Key")
    )
    before = cluster.spec["CAConfig"].get("ForceRotate", 0)
    is_forced = (ca_config.get("ForceRotate") or before) != before
    is_current = not certificate or certificate.strip() == cluster.root_ca["Cert"].strip()
    if is_current and not is_forced:
        return cluster.root_ca
    if key and not certificate:
        raise invalid("if a signing CA key is provided, the signing CA cert must also be provided")
    if certificate and not key:
        raise invalid(
            "there must be at least one valid, reachable external CA corresponding to the desired "
            "CA certificate"
        )
    try:
        return start_rotation(cluster.root_ca, now, certificate, key)
    except InvalidParameter as error:
        raise invalid(error.message) from None


async def update(call: Call[Manager]) -> web.Response:
    """POST /swarm/update."""
    manager, version, spec = call.state, call.integer("version"), await call.body()
    rotated = [role for role in ("Worker", "Manager") if call.flag(f"rotate{role}Token")]
    new_key = new_unlock_key()

    def decide() -> list[Write]:
        stored = manager.view.get(f"clusters/{manager.cluster.id}")
        assert stored is not None
        if stored.revision != version:
            raise out_of_sequence()
        cluster = stored.value
        tokens = new_tokens(root_digest(cluster), cluster.tokens, rotated)
        new_spec = complete_swarm_spec(spec, cluster.spec)
        root_ca = _root(cluster, spec.get("CAConfig") or EMPTY, manager.swarm.now())
        key = cluster.unlock_key
        if not key or call.flag("rotateManagerUnlockKey"):
            key = new_key
        new = replace(
            cluster,
            spec=new_spec,
            unlock_key=key if new_spec["EncryptionConfig"]["AutoLockManagers"] else "",
            tokens=tokens,
            root_ca=root_ca,
            updated_at=manager.swarm.now(),
        )
        return [Write(stored.key, new, stored.revision)]

    await run_shielded(manager.change(decide))
    return web.Response()


async def unlock_key(call: Call[Manager]) -> web.Response:
    """GET /swarm/unlockkey."""
    return json_response({"UnlockKey": call.state.cluster.unlock_key})


async def unlock(_: Call[Manager]) -> web.Response:
    """Handle POST /swarm/unlock on an unlocked swarm; the autolock module serves a locked one."""
    raise Conflict("swarm is not locked")


ROUTES: tuple[Route, ...] = (
    get("/swarm", inspect),
    get("/swarm/info", summary),
    get("/swarm/unlockkey", unlock_key),
    post("/swarm/unlock", unlock),
    post("/swarm/update", update),
)
