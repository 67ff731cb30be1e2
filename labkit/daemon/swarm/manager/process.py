"""The entry point of a swarm's control process."""

from __future__ import annotations

import asyncio
import shutil
import time
from datetime import UTC, datetime
from typing import Any

from labkit.base.errors import Unavailable
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.directory import CONTROL
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.http.certificates import Authority
from labkit.daemon.swarm.ca.autolock import key_for, lock_of, new_unlock_key
from labkit.daemon.swarm.ca.certificates import LIFETIME, NodeIdentity, issue
from labkit.daemon.swarm.ca.identity import credentials
from labkit.daemon.swarm.ca.root_rotation import tls_info
from labkit.daemon.swarm.ca.signer import new_root
from labkit.daemon.swarm.manager.bootstrap import first_objects
from labkit.daemon.swarm.manager.group import Managers
from labkit.daemon.swarm.manager.listeners import ManagerListeners

_POLL_INTERVAL_S = 0.2


async def serve(context: Context) -> None:
    """Run the managers of a swarm until this is cancelled."""
    options, folder = context.options, context.home / "store"
    places = ManagerListeners(context.paths, context.run, hollow=bool(options.get("hollow")))
    trust: JsonDict = {}
    if Members.found_in(folder) is None:
        trust = await asyncio.to_thread(_first_certificate, options, places)
    still_locked: list[str] = []
    key = await key_for(context, folder, CONTROL, still_locked.extend)
    async with Members(
        folder,
        [options["node"]],
        run=context.run,
        place_of=places.of,
        clock=options.get("clock", "docker"),
        lock=lock_of(key),
        held=still_locked,
    ) as members:
        managers = Managers(context, members, places, key)
        await managers.open()
        try:
            if trust:
                await _bootstrap(managers, options, trust)
            context.ready()
            if not trust and len(members.names) == 1:
                await _check_bootstrapped(managers, folder)
            await asyncio.Event().wait()
        finally:
            await managers.close()


def _first_certificate(options: JsonDict, places: ManagerListeners) -> JsonDict:
    """Create the root CA and the first manager's certificate, before the manager listens."""
    now = time.time()
    trust = new_root(now)
    root = trust["root_ca"]
    authority = Authority(root["Cert"].encode(), root["Key"].encode())
    member = NodeIdentity(options["cluster_id"], options["node_id"], "manager")
    issued = issue(authority, member, datetime.fromtimestamp(now, UTC), LIFETIME)
    places.disk(options["node"]).keep(credentials(issued, authority.certificate))
    return trust


async def _bootstrap(managers: Managers, options: JsonDict, trust: JsonDict) -> None:
    swarm = managers.any().swarm
    await swarm.loaded.wait()
    if options["begin"]["spec"]["EncryptionConfig"]["AutoLockManagers"]:
        trust["unlock_key"] = new_unlock_key()
    # Match the description that the node will send, so an update right after init does not
    # conflict.
    described = {**options["description"], "TLSInfo": tls_info(trust["root_ca"]["Cert"])}
    options = {**options, "description": described}
    await swarm.change(first_objects(options, trust, swarm.now()))


async def _check_bootstrapped(managers: Managers, folder: Any) -> None:
    """Discard a store whose process was killed before writing the initial objects.

    After a lab restart this runs before the nodes are up, so it waits for one.
    """
    while not managers.runs:  # noqa: ASYNC110 - a node comes up once
        await asyncio.sleep(_POLL_INTERVAL_S)
    swarm = managers.any().swarm
    await swarm.loaded.wait()
    if not swarm.view.count("clusters"):
        await asyncio.to_thread(shutil.rmtree, folder, ignore_errors=True)
        raise Unavailable("the swarm was only partly initialized; initializing it again")
