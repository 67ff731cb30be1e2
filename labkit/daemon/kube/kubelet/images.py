"""Image management for a node's pods: pulling images and checking their user."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN, parse
from labkit.base.errors import LabkitError, NotFound
from labkit.base.types import Json
from labkit.cluster.kube.ingress import manifests as ingress
from labkit.cluster.kube.kubelet.actions import ActionFailure, PulledImage
from labkit.daemon.kube.kubelet.container_config import RunAs
from labkit.daemon.kube.kubelet.node_context import NodeContext
from labkit.daemon.kube.kubelet.run_as import run_as
from labkit.daemon.workloads.images import Images
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.image.registry import availability
from labkit.host.image.store.unpack import unpack_tree
from labkit.host.isolation.spec import RootSpec

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine


class PodImages:
    """The kubelet's access to the images of its node's engine."""

    def __init__(self, engine: Engine, images: Images, place: NodeContext) -> None:
        self._engine = engine
        self._images = images
        self._node = place

    async def find(self, image: str) -> bool:
        """Return whether an image is available, borrowing it from another lab host if needed."""
        return await self._images.find(image)

    async def inspect_if_present(self, image: str) -> PulledImage | None:
        """Describe the image if it is available on this node, or else return None."""
        return await self.describe(image) if await self.find(image) else None

    async def describe(self, image: str, since: float | None = None) -> PulledImage:
        """Describe a local image. `since` is the time at which its pull started."""
        inspected = await self._engine.images.inspect(image)
        names = inspected.get("RepoDigests") or ()
        identifier = f"docker-pullable://{names[0]}" if names else f"docker://{inspected['Id']}"
        took_s = 0.0 if since is None else time.monotonic() - since
        return PulledImage(identifier, took_s, int(inspected.get("Size") or 0))

    async def pull(self, pod: Json, image: str) -> PulledImage | ActionFailure:
        """Pull an image with the pod's credentials."""
        since = time.monotonic()
        try:
            auth = self._node.credentials(pod, image)
            if (pod["metadata"].get("namespace"), image) == (ingress.NAMESPACE, ingress.IMAGE):
                await self._images.prefer_locked(image)
            await self._images.provide(image, auth, afresh=_needs_registry(image))
            return await self.describe(image, since)
        except LabkitError as error:
            return ActionFailure("ErrImagePull", error.message)

    async def volume_source(self, pod: Json, source: Json) -> Callable[[Path], None]:
        """Provide the image of an image volume; return a function that copies its files.

        Raises NotFound.
        """
        image, policy = source["reference"], source.get("pullPolicy")
        if policy == "Always" or not await self.find(image):
            if policy == "Never":
                raise NotFound(f'image "{image}" is not present with pull policy of Never')
            if isinstance(result := await self.pull(pod, image), ActionFailure):
                raise NotFound(f'Failed to pull image "{image}": {result.message}')
        return partial(unpack_tree, self._engine.ports.images, image)

    async def run_as(self, pod: Json, container: Json) -> RunAs:
        """Return a container's user and groups, enforcing `runAsNonRoot`. Raises LabkitError."""
        image, store = container["image"], self._engine.ports.images
        image_user = str((await self._engine.images.inspect(image))["Config"].get("User") or "")

        def resolve() -> RunAs:
            files = RootFiles(RootSpec(lowers=tuple(store.layer_paths(store.get(image))[::-1])))
            return run_as(pod, container, image_user, files)

        return await asyncio.to_thread(resolve)


def _needs_registry(image: str) -> bool:
    """Return whether a pod's pull asks the registry even if the lab has an image of that name.

    An official or tutorial image is downloaded once per lab. A second pull could also exchange a
    stand-in for another version of its program, under a volume with data.
    """
    from labkit.host.offline.catalog import Catalog

    name = parse(image).with_default_tag()
    if name.is_official or Catalog().resolve(name) is not None:
        return False
    return name.domain != DEFAULT_DOMAIN or availability.state().source != "stand-in"
