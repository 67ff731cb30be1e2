"""The images in a testbed's registry: the lab's BusyBox, with small layers on top."""

from __future__ import annotations

import gzip
import io
import json
import tarfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

from labkit.base.dockerapi.digests import digest_of

_MEDIA_TYPE = "application/vnd.oci.image"


def layer_of(files: Mapping[str, str]) -> bytes:
    """Return a compressed layer with these texts, by path. Scripts are executable."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for path, text in files.items():
            member = tarfile.TarInfo(path)
            member.size = len(text.encode())
            member.mode = 0o755 if text.startswith("#!") else 0o644
            archive.addfile(member, io.BytesIO(text.encode()))
    return _compressed(buffer.getvalue())


def _compressed(layer: bytes) -> bytes:
    return layer if layer.startswith(b"\x1f\x8b") else gzip.compress(layer, 1, mtime=0)


@dataclass(frozen=True)
class LayeredImage:
    """An OCI image. Its `layers` are compressed, and the lowest comes first."""

    architecture: str
    layers: Sequence[bytes]

    @classmethod
    def from_archive(cls, saved: bytes) -> LayeredImage:
        """Read the output of `docker save`."""
        with tarfile.open(fileobj=io.BytesIO(saved)) as archive:

            def read(name: str) -> bytes:
                file = archive.extractfile(name)
                assert file is not None
                return file.read()

            manifest = json.loads(read("manifest.json"))[0]
            layers = [_compressed(read(name)) for name in manifest["Layers"]]
            return cls(json.loads(read(manifest["Config"]))["architecture"], layers)

    def with_layers(self, *layers: Mapping[str, str]) -> LayeredImage:
        return LayeredImage(self.architecture, [*self.layers, *map(layer_of, layers)])

    @cached_property
    def config(self) -> bytes:
        diff_ids = [digest_of(gzip.decompress(layer)) for layer in self.layers]
        document = {
            "architecture": self.architecture,
            "os": "linux",
            "config": {"Env": ["PATH=/usr/sbin:/usr/bin:/sbin:/bin"], "Cmd": ["sh"]},
            "rootfs": {"type": "layers", "diff_ids": diff_ids},
        }
        return json.dumps(document).encode()

    @property
    def manifest(self) -> str:
        document = {
            "schemaVersion": 2,
            "mediaType": f"{_MEDIA_TYPE}.manifest.v1+json",
            "config": _descriptor("config.v1+json", self.config),
            "layers": [_descriptor("layer.v1.tar+gzip", layer) for layer in self.layers],
        }
        return json.dumps(document, indent=2)


def _descriptor(kind: str, blob: bytes) -> dict[str, object]:
    return {"mediaType": f"{_MEDIA_TYPE}.{kind}", "digest": digest_of(blob), "size": len(blob)}
