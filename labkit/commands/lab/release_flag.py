"""The value of `load --release`: two versions, each an image or a path of manifests."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.client.kustomize import build
from labkit.client.targets.disturbances.versions import Version
from labkit.commands.manifest_files import is_kustomization, objects_in, read_path, read_yaml
from labkit.commands.surface import Surface

_HINT = "write --release shop:1,shop:2 for images, or --release old/,new/ for manifests"


def parse_release(
    values: Sequence[str], paths: LabPaths, surface: Surface
) -> tuple[Version | None, Version]:
    """Return the first version, or None for the one that runs, and the second.

    Each value is `[FIRST,]SECOND`, and several make one release. Raises LabkitError.
    """
    words: tuple[list[str], list[str]] = [], []
    images: tuple[dict[str, str], dict[str, str]] = {}, {}
    objects: tuple[list[JsonDict], list[JsonDict]] = [], []
    for value in values:
        parts = value.split(",")
        if len(parts) > 2 or not all(parts) or len(set(parts)) < len(parts):
            raise InvalidParameter(f"--release {value}: name one version, or two", hint=_HINT)
        repositories = [parse(part).name for part in parts if _is_image(part)]
        if 0 < len(repositories) < len(parts):
            raise InvalidParameter(f"--release {value}: only one of them is an image", hint=_HINT)
        for index, part in enumerate(parts, 2 - len(parts)):
            words[index].append(part)
            images[index].update(dict.fromkeys(repositories, part))
            objects[index].extend(() if repositories else _read_objects(part, paths, surface))
    first, second = (
        Version(label=" and ".join(words[index]), images=images[index], objects=objects[index])
        for index in (0, 1)
    )
    second = replace(second, other_objects=first.objects)
    # Only the second version's Jobs are run.
    objects_of_first = [obj for obj in first.objects if obj["kind"] != "Job"]
    first = replace(first, objects=objects_of_first, other_objects=second.objects)
    return first if first.label else None, second


def _is_image(word: str) -> bool:
    return ":" in word.rpartition("/")[2] and not Path(word).exists()


def _read_objects(word: str, paths: LabPaths, surface: Surface) -> list[JsonDict]:
    path = Path(word).expanduser()
    if not path.exists():
        raise InvalidParameter(
            f"--release: there is no file or directory {word}, and an image needs its tag",
            hint=_HINT,
        )
    objects = list(_objects_at(path, paths, surface))
    is_complete = all(obj.get("kind") and obj.get("metadata", {}).get("name") for obj in objects)
    if not objects or not is_complete:
        problem = "an object without a name or a kind" if objects else "no Kubernetes manifest"
        raise InvalidParameter(f"--release: {word} has {problem}", hint=_HINT)
    return objects


def _objects_at(path: Path, paths: LabPaths, surface: Surface) -> Iterator[JsonDict]:
    if (path / "Chart.yaml").exists():
        raise InvalidParameter(
            f"--release: {path} is a chart, whose manifests depend on its values",
            hint="write them to a file with `helm template`, and name that",
        )
    if is_kustomization(path):
        sources = [(str(path), build(str(path), cwd=Path.cwd(), paths=paths, warn=surface.err))]
    else:
        sources = list(read_path(path, str(path)))
    for source, text in sources:
        for value in read_yaml(text, source):
            yield from objects_in(value, source)
