"""Saving the data of volumes, claims and nodes to the trash, before the course deletes them."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, closing, contextmanager, nullcontext, suppress
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, Forbidden, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership.engine_objects import Engine, is_anonymous
from labkit.client.ownership.files import outside_work_directories
from labkit.client.ownership.lab_objects import Lab
from labkit.client.streams import Response
from labkit.client.trash import notice
from labkit.client.trash.files import FileTrash
from labkit.records.grader_mode import is_grading
from labkit.records.labs.trash import TrashItem

if TYPE_CHECKING:
    from labkit.client.ownership.kube_objects import Cluster, Object


def uses_trash(owner: str) -> bool:
    """Return whether an owner's data is worth saving. A check's or a drill's is generated."""
    return owner.startswith(("chapter:", "exercise:")) and not is_grading()


def _not_saved(reason: object) -> Conflict:
    return Conflict(
        f"its data cannot be moved to the trash: {reason}",
        hint="make room with `labkit trash empty`, or delete it yourself in a cell of your own",
    )


@contextmanager
def saving(owner: str, paths: LabPaths, **objects: Any) -> Iterator[None]:
    """Save the data of the lab's objects that the block deletes, as POST /v1/trash names them.

    Raises Conflict, and does not run the block, if it cannot be saved.
    """
    items = []
    if uses_trash(owner) and any(objects.values()):
        try:
            saved = Lab(paths).send("POST", "/v1/trash", {"owner": owner, **objects})
        except LabkitError as error:
            raise _not_saved(error.message) from error
        items = [TrashItem(**fields) for fields in saved]
    try:
        yield
    except (Conflict, Forbidden):  # after any other error, the object may be gone
        while items:
            Lab(paths).send("DELETE", f"/v1/trash/{items.pop().id}")
        raise
    finally:
        notice.add(*items)


class _RefusedError(Conflict):
    def __init__(self, response: Response) -> None:
        super().__init__("the deletion was refused")
        self.response = response


def send_deletion(saved: AbstractContextManager[None], send: Callable[[], Response]) -> Response:
    """Send a request inside one of the `saving` contexts, for a `send` that raises no ApiError."""
    try:
        with saved:
            response = send()
            if 400 <= response.status < 500:
                raise _RefusedError(response)
            return response
    except _RefusedError as refusal:
        return refusal.response


def saving_volumes(owner: str, engine: Engine, names: list[str]) -> AbstractContextManager[None]:
    """Save the volumes that the block deletes, on any engine."""
    if "://" not in engine.place:
        return saving(
            owner, engine.client.selection.paths, volumes=dict.fromkeys(names, engine.place)
        )
    if uses_trash(owner):
        for name in names:
            _download_volume(owner, engine, name)
    return nullcontext()


def _download_volume(owner: str, engine: Engine, name: str) -> None:
    """Save another engine's volume as an archive. The API reads one only through a container."""
    volume = engine.inspect("volume", name)
    if not volume or volume.get("Options"):  # its data is elsewhere, and stays
        return
    if not is_anonymous(name) and engine.list_all("container", filters={"volume": [name]}):
        return  # the engine refuses to delete it
    images = engine.list_all("image")
    if not images:
        raise _not_saved("the engine has no image with which to read it")
    mounts = {"Binds": [f"{name}:/labkit-volume:ro,nocopy"], "NetworkMode": "none"}
    config = {"Image": images[0]["Id"], "Cmd": ["never-started"], "HostConfig": mounts}
    container = f"/containers/{engine.send('POST', '/containers/create', config)['Id']}"
    directory = outside_work_directories()
    trash, item = FileTrash.of(directory, engine.client.selection.paths), None
    try:
        item = trash.create_for(directory, f"volume {name}, as {name}.tar", owner)
        query = {"path": "/labkit-volume/."}
        with (
            engine.client.open("GET", f"{container}/archive", query=query) as response,
            (trash.data(item) / f"{os.path.basename(name)}.tar").open("wb") as file,
        ):
            file.writelines(response.chunks())
        notice.add(*trash.close(item))
    except (OSError, LabkitError) as error:
        if item is not None:
            trash.delete(item)
        raise _not_saved(error) from error
    finally:
        engine.send("DELETE", container, v=True)


def saving_cluster(owner: str, paths: LabPaths) -> AbstractContextManager[None]:
    """Save the claims and nodes of the lab's cluster, which the block deletes."""
    from labkit.client.ownership.kube_objects import lab_cluster

    claims = {}
    if cluster := lab_cluster(paths):
        with closing(cluster.client), suppress(LabkitError):  # only the items' titles need this
            claims = claims_of(cluster, cluster.items("/api/v1/persistentvolumes"))
    return saving(owner, paths, cluster=True, claims=claims)


def claims_of(cluster: Cluster, deleted: list[Object]) -> dict[str, str]:
    """Return the claims' names by PersistentVolume, for the data that goes with these objects."""
    kinds = ("Namespace", "PersistentVolume", "PersistentVolumeClaim")
    if not any(value["kind"] in kinds for value in deleted):
        return {}
    uids = {value["metadata"]["uid"] for value in deleted}
    namespaces = {value["metadata"]["name"] for value in deleted if value["kind"] == "Namespace"}
    claims = {}
    for volume in cluster.items("/api/v1/persistentvolumes"):
        metadata, claim = volume["metadata"], volume["spec"].get("claimRef") or {}
        is_released = claim.get("uid") in uids or claim.get("namespace") in namespaces
        is_retained = volume["spec"].get("persistentVolumeReclaimPolicy") == "Retain"
        if metadata["uid"] in uids or (is_released and not is_retained):
            claims[metadata["name"]] = claim.get("name", metadata["name"])
    return claims
