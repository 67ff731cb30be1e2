"""Set-up of a pod's volumes, and the bind mounts of its containers."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import NamedTuple

from labkit.base.errors import LabkitError, NotFound
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.environment import PodPlacement, sub_path_of
from labkit.cluster.kube.kubelet.pod_names import hosts_file
from labkit.cluster.kube.kubelet.volume_files import files_of, mount_path, token_audiences
from labkit.daemon.kube.kubelet.images import PodImages
from labkit.daemon.kube.kubelet.node_context import NodeContext
from labkit.daemon.kube.kubelet.volumes import Volumes

_HOSTS = "/etc/hosts"
_TERMINATION_LOG = "/dev/termination-log"


class _VolumeMount(NamedTuple):
    source: str
    sub_path: str
    """The part of the path below `source` that a running container could replace with a link."""
    target: str
    is_read_only: bool


def _used_volumes(pod: Json) -> list[Json]:
    """Return the volumes that a container uses. The kubelet sets up no others."""
    names: set[str] = set()
    for kind in ("initContainers", "containers", "ephemeralContainers"):
        for container in pod["spec"].get(kind) or ():
            for field in ("volumeMounts", "volumeDevices"):
                names.update(item["name"] for item in container.get(field) or ())
    return [volume for volume in pod["spec"].get("volumes") or () if volume["name"] in names]


class PodMounts:
    """The volume mounts of one node's pods. `around` returns a pod's downward API values."""

    def __init__(
        self,
        place: NodeContext,
        volumes: Volumes,
        around: Callable[[Json], PodPlacement],
        token_for: Callable[[Json, str], Awaitable[str]],
        images: PodImages | None = None,
    ) -> None:
        self._images = images
        self._node = place
        self._volumes = volumes
        self._runtime_info = around
        self._token_for = token_for
        self._mounting: dict[str, asyncio.Lock] = {}

    async def mount(self, pod: Json) -> None:
        """Create a pod's volumes, and update those that are built from API objects."""
        async with self._mounting.setdefault(pod["metadata"]["uid"], asyncio.Lock()):
            await self._mount_all(pod)

    def has_volumes(self, uid: str) -> bool:
        """Return whether a pod's volumes are set up, or are being set up from possibly stale
        objects.
        """
        return uid in self._mounting

    async def _mount_all(self, pod: Json) -> None:
        runtime_info = self._runtime_info(pod)
        tokens = {
            audience: await self._token_for(pod, audience) for audience in token_audiences(pod)
        }
        for volume in _used_volumes(pod):
            try:
                await self._mount(pod, volume, runtime_info, tokens)
            except LabkitError as error:
                message = (
                    f'MountVolume.SetUp failed for volume "{volume["name"]}" : {error.message}'
                )
                raise type(error)(message) from error

    async def _mount(
        self, pod: Json, volume: Json, runtime_info: PodPlacement, tokens: Mapping[str, str]
    ) -> None:
        volume = self._node.resolve_volume(pod, volume)
        if "hostPath" in volume:
            await self._volumes.mount_provisioned(volume)
            await asyncio.to_thread(self._volumes.check_path, volume)
            return
        if "image" in volume:
            if self._images is not None and not self._volumes.exists(pod, volume):
                copy_files = await self._images.volume_source(pod, volume["image"])
                await asyncio.to_thread(self._volumes.populate, pod, volume, copy_files)
            return
        # Called for its check: it refuses a volume type that the lab does not support.
        self._volumes.source(pod, volume)
        files = files_of(pod, volume, self._node.lookup(pod), runtime_info, tokens=tokens)
        if files is None:
            await self._volumes.mount_sized_tmpfs(pod, volume)
            await asyncio.to_thread(self._volumes.make_empty, pod, volume)
        else:
            await asyncio.to_thread(self._volumes.write, pod, volume, files)

    async def apply_fs_group(self, pod: Json) -> list[str]:
        """Give a pod's claimed volumes to its `fsGroup`, and explain where that is impossible."""
        security = pod["spec"].get("securityContext") or {}
        group, policy = security.get("fsGroup"), security.get("fsGroupChangePolicy")
        if group is None:
            return []
        notes = []
        for volume in _used_volumes(pod):
            resolved = self._node.resolve_volume(pod, volume)
            is_read_only = (volume.get("persistentVolumeClaim") or {}).get("readOnly")
            if is_read_only or not resolved.get("takesFsGroup"):
                continue
            path = resolved["hostPath"]["path"]
            if reason := await asyncio.to_thread(self._volumes.change_group, path, group, policy):
                notes.append(f'Cannot give volume "{volume["name"]}" to fsGroup {group}: {reason}')
        return notes

    def _volume_mounts(
        self, pod: Json, container: Json, env: Mapping[str, str]
    ) -> Iterator[_VolumeMount]:
        volumes = {item["name"]: item for item in pod["spec"].get("volumes") or ()}
        for item in container.get("volumeMounts") or ():
            volume = volumes.get(item["name"])
            if volume is None:
                raise NotFound(f'volume "{item["name"]}" of the mount is not in the pod')
            is_read_only = (volume.get("persistentVolumeClaim") or {}).get("readOnly")
            volume = self._node.resolve_volume(pod, volume)
            source = self._volumes.source(pod, volume)
            sub_path = sub_path_of(item, env)
            path = self._volumes.sub_path(source, sub_path) if sub_path else source
            if "emptyDir" in volume or "hostPath" in volume:
                is_read_only = bool(is_read_only or item.get("readOnly"))
                yield _VolumeMount(source, sub_path, mount_path(item), is_read_only)
            else:
                # The next update of a volume from API objects would discard any writes.
                yield _VolumeMount(path, "", mount_path(item), True)

    def sub_path_mounts(self, pod: Json, container: Json, env: Mapping[str, str]) -> list[Json]:
        """Return a container's `Mounts`: the subpaths of volumes that containers can write.

        The engine confines these to their volumes at the moment of mounting (CVE-2021-25741).
        """
        return [
            {
                "Type": "bind",
                "Source": mount.source,
                "Target": mount.target,
                "ReadOnly": mount.is_read_only,
                "BindOptions": {"Subpath": mount.sub_path},
            }
            for mount in self._volume_mounts(pod, container, env)
            if mount.sub_path
        ]

    def binds(
        self, pod: Json, container: Json, attempt: int, known: Mapping[str, str]
    ) -> list[str]:
        """Return a container's other mounts, as `Binds`. `known` is its environment."""
        bind_specs = [
            f"{mount.source}:{mount.target}:{'ro' if mount.is_read_only else 'rw'}"
            for mount in self._volume_mounts(pod, container, known)
            if not mount.sub_path
        ]
        uid, name = pod["metadata"]["uid"], f"{container['name']}.{attempt}"
        if _HOSTS not in map(mount_path, container.get("volumeMounts") or ()):
            text = hosts_file(pod, self._runtime_info(pod).pod_ip, self._volumes.node_hosts())
            bind_specs.append(f"{self._volumes.write_hosts(uid, text)}:{_HOSTS}:rw")
        termination_log = self._volumes.own_file(uid, name)
        if attempt >= 2:  # as with containers, a crash loop keeps only the previous attempt
            self._volumes.remove_own_file(uid, f"{container['name']}.{attempt - 2}")
        bind_specs.append(
            f"{termination_log}:{container.get('terminationMessagePath') or _TERMINATION_LOG}:rw"
        )
        return bind_specs

    def unshared_notes(self, pod: Json, container: Json) -> list[str]:
        """Explain which of a container's volumes are empty because the machine's are not shared."""
        mounted = {item["name"] for item in container.get("volumeMounts") or ()}
        volumes = (
            self._node.resolve_volume(pod, volume)
            for volume in pod["spec"].get("volumes") or ()
            if volume["name"] in mounted
        )
        return [
            f'Volume "{volume["name"]}" is empty: {note}'
            for volume in volumes
            if "hostPath" in volume and (note := self._volumes.unshared_note(volume))
        ]

    async def remove(self, uid: str) -> None:
        """Remove a pod's ephemeral volumes."""
        await self._volumes.remove(uid)
        self._mounting.pop(uid, None)
