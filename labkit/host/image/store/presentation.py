"""The Docker API's JSON for images: inspect, history, and the list with its filters.

The fields follow Docker Engine 28 (API 1.50); the API layer derives older versions from them.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.digests import chain_ids
from labkit.base.dockerapi.quantities import time_before_ns
from labkit.base.errors import InvalidParameter
from labkit.base.go.regexp import PatternSet
from labkit.host.image.model import Image, format_time, parse_time

if TYPE_CHECKING:
    from labkit.host.image.store.core import ImageStoreCore


_NEVER = "0001-01-01T00:00:00Z"
_CONFIG_ZERO_VALUES: Mapping[str, Any] = {
    "Cmd": None,
    "Entrypoint": None,
    "Env": None,
    "Labels": None,
    "OnBuild": None,
    "User": "",
    "Volumes": None,
    "WorkingDir": "",
}
_FILTERS = frozenset({"before", "dangling", "label", "label!", "reference", "since", "until"})


def inspect(store: ImageStoreCore, image: Image) -> dict[str, Any]:
    """Return the response to `GET /images/NAME/json`."""
    config = image.config
    response: dict[str, Any] = {
        "Id": image.id,
        "RepoTags": list(image.repo_tags),
        "RepoDigests": list(image.repo_digests),
        "Parent": image.parent,
        "Comment": _comment(config),
        "Created": config.get("created") or _NEVER,
        "DockerVersion": config.get("docker_version", ""),
        "Author": config.get("author", ""),
        "Config": {**_CONFIG_ZERO_VALUES, **image.defaults},
        "Architecture": config.get("architecture", ""),
        "Os": config.get("os", ""),
        "Size": image.size,
        "GraphDriver": graph_driver(store, image),
        "RootFS": {"Type": "layers", "Layers": list(image.diff_ids)},
        "Metadata": {
            "LastTagTime": format_time(image.last_tag_ns) if image.last_tag_ns else _NEVER
        },
    }
    if config.get("variant"):
        response["Variant"] = config["variant"]
    descriptor = _descriptor(store, image)
    if descriptor:
        response["Descriptor"] = descriptor
    return response


def _comment(config: Mapping[str, Any]) -> str:
    if config.get("comment"):
        return str(config["comment"])
    steps = config.get("history") or [{}]
    return str(steps[-1].get("comment", ""))


def _descriptor(store: ImageStoreCore, image: Image) -> dict[str, Any] | None:
    """Return the descriptor of the image's original manifest, if it is stored."""
    for digest, role, media_type in store.index.image_blobs(image.id):
        path = store.blobs.find(digest) if role == "manifest" else None
        if path is not None:
            size = path.stat().st_size
            return {"mediaType": media_type, "digest": digest, "size": size}
    return None


def graph_driver(store: ImageStoreCore, image: Image) -> dict[str, Any]:
    """Return an image's GraphDriver object, with paths as the lab host sees them."""
    paths = [store.layers.path(diff_id) for diff_id in image.diff_ids]
    layer_dirs = [store.path_on_host(path.parent) for path in reversed(paths) if path is not None]
    if not layer_dirs or store.driver != "overlay2":
        return {"Name": store.driver, "Data": None}
    data = {}
    if layer_dirs[1:]:
        data["LowerDir"] = ":".join(f"{layer_dir}/diff" for layer_dir in layer_dirs[1:])
    for key, name in (("MergedDir", "merged"), ("UpperDir", "diff"), ("WorkDir", "work")):
        data[key] = f"{layer_dirs[0]}/{name}"
    return {"Name": "overlay2", "Data": data}


def shared_sizes(store: ImageStoreCore, images: Sequence[Image]) -> dict[str, int]:
    """Return, for each image, the size of the layers it shares with another of `images`.

    As in Docker, layers are compared by chain ID, so all layers below must match too.
    """
    chains = {image.id: chain_ids(image.diff_ids) for image in images}
    uses = Counter(chain for image_chains in chains.values() for chain in image_chains)
    sizes = {}
    for image in images:
        pairs = zip(chains[image.id], image.diff_ids, strict=True)
        rows = [store.index.layer(diff_id) for chain, diff_id in pairs if uses[chain] > 1]
        sizes[image.id] = sum(row.size for row in rows if row is not None)
    return sizes


def manifest_summary(store: ImageStoreCore, image: Image, containers: list[str]) -> dict[str, Any]:
    """Return the entry of `Manifests` from which Docker's client 29 takes an image's sizes.

    The content is what a registry stores: the compressed layers, the config and the manifest.
    """
    paths = {store.blobs.find(digest) for digest, _, _ in store.index.image_blobs(image.id)}
    content = 0
    for path in filter(None, paths):
        with suppress(FileNotFoundError):  # the image is being removed
            content += path.stat().st_size
    descriptor = _descriptor(store, image) or {"mediaType": "", "digest": image.id, "size": 0}
    platform = {key: image.config.get(key) or "" for key in ("architecture", "os", "variant")}
    return {
        "ID": descriptor["digest"],
        "Descriptor": descriptor,
        "Available": True,
        "Kind": "image",
        "Size": {"Content": content, "Total": content + image.size},
        "ImageData": {
            "Platform": {key: value for key, value in platform.items() if value},
            "Size": {"Unpacked": image.size},
            "Containers": containers,
        },
    }


def summary(image: Image, *, containers: int = -1, shared: int = -1) -> dict[str, Any]:
    """Return one entry of `GET /images/json`."""
    return {
        "Containers": containers,
        "Created": image.created_ns // 1_000_000_000,
        "Id": image.id,
        "Labels": dict(image.labels) or None,
        "ParentId": image.parent,
        "RepoDigests": list(image.repo_digests),
        "RepoTags": list(image.repo_tags),
        "SharedSize": shared,
        "Size": image.size,
    }


def history(store: ImageStoreCore, image: Image) -> list[dict[str, Any]]:
    """Return the response to `GET /images/NAME/history`, newest first.

    A step without an image of its own has the ID `<missing>`.
    """
    sizes = iter(
        row.size if row is not None else 0
        for row in (store.index.layer(diff_id) for diff_id in image.diff_ids)
    )
    entries: list[dict[str, Any]] = []
    for step in image.config.get("history") or []:
        created = step.get("created")
        entries.append(
            {
                "Comment": step.get("comment", ""),
                "Created": parse_time(created) // 1_000_000_000 if created else 0,
                "CreatedBy": step.get("created_by", ""),
                "Id": "<missing>",
                "Size": 0 if step.get("empty_layer") else next(sizes, 0),
                "Tags": None,
            }
        )
    entries.reverse()
    current: Image | None = image
    for entry in entries:
        steps = current.config.get("history") or [] if current is not None else []
        # The images that cache BuildKit's steps have a history of their own.
        if current is None or not steps or steps[-1].get("created_by", "") != entry["CreatedBy"]:
            break
        entry["Id"] = current.id
        entry["Tags"] = list(current.repo_tags) or None
        parent = current.parent
        current = store.get(parent) if parent and store.index.image(parent) else None
    return entries


# -- filters -------------------------------------------------------------------------------


def parse_until(text: str, now_ns: int) -> int:
    """Parse an `until` filter: a Go duration before now, Unix seconds or an RFC 3339 time."""
    if re.fullmatch(r"\d+(\.\d+)?", text):
        seconds, _, fraction = text.partition(".")
        return int(seconds) * 1_000_000_000 + int((fraction + "0" * 9)[:9])
    if re.match(r"\d{4}-", text):
        if re.fullmatch(r"\d{4}-\d\d-\d\d", text):
            text += "T00:00:00"
        if not re.search(r"([Zz]|[+-]\d\d:\d\d)$", text):
            text += "Z"
        return parse_time(text)
    return time_before_ns(text, now_ns)


def _go_pattern(pattern: str) -> str:
    """Translate a pattern of Go's path.Match, whose `*` and `?` stop at a slash, to a regexp."""
    regex, index = "", 0
    while index < len(pattern):
        character = pattern[index]
        index += 1
        if character == "*":
            regex += "[^/]*"
        elif character == "?":
            regex += "[^/]"
        elif character == "[":
            end = pattern.find("]", index)
            if end < 0:
                raise InvalidParameter("syntax error in pattern")
            inner = pattern[index:end].replace("\\", "\\\\")
            regex += f"[{inner}]"
            index = end + 1
        elif character == "\\" and index < len(pattern):
            regex += re.escape(pattern[index])
            index += 1
        else:
            regex += re.escape(character)
    try:
        re.compile(regex)
    except re.error:
        raise InvalidParameter("syntax error in pattern") from None
    return f"^{regex}$"


def _flag(filters: Mapping[str, Sequence[str]], name: str) -> bool | None:
    values = filters.get(name)
    if not values:
        return None
    booleans = {"true": True, "1": True, "false": False, "0": False}
    if values[0].lower() not in booleans:
        raise InvalidParameter(f"invalid filter '{name}=[{' '.join(values)}]'")
    return booleans[values[0].lower()]


def _has_label(image: Image, label: str) -> bool:
    key, equals, value = label.partition("=")
    return key in image.labels and (not equals or image.labels[key] == value)


def filter_images(
    store: ImageStoreCore, images: list[Image], filters: Mapping[str, Sequence[str]]
) -> list[Image]:
    """Return the images that pass all filters; `reference` also narrows their listed tags."""
    for name in filters:
        if name not in _FILTERS:
            raise InvalidParameter(f"invalid filter '{name}'")
    tests: list[Callable[[Image], bool]] = []
    dangling = _flag(filters, "dangling")
    if dangling is not None:
        # An image with only a digest matches both values: it has no tag, but it has a name.
        tests.append(
            lambda image: (
                image.is_dangling if dangling else bool(image.repo_tags or image.repo_digests)
            )
        )
    tests += [
        lambda image, label=label: _has_label(image, label) for label in filters.get("label", ())
    ]
    tests += [
        lambda image, label=label: not _has_label(image, label)
        for label in filters.get("label!", ())
    ]
    before = [store.get(name).created_ns for name in filters.get("before", ())]
    before += [parse_until(text, store.now_ns()) for text in filters.get("until", ())]
    after = [store.get(name).created_ns for name in filters.get("since", ())]
    tests.append(lambda image: all(image.created_ns < limit for limit in before))
    tests.append(lambda image: all(image.created_ns > limit for limit in after))
    matching = [image for image in images if all(test(image) for test in tests)]
    patterns = [_go_pattern(pattern) for pattern in filters.get("reference", ())]
    return _by_pattern(matching, PatternSet(patterns)) if patterns else matching


def _by_pattern(images: list[Image], patterns: PatternSet) -> list[Image]:
    def matches(name: str) -> bool:
        repository = name.partition("@")[0]
        if "@" not in name:
            repository = name.rpartition(":")[0]
        return patterns.search(name) or patterns.search(repository)

    matching = []
    for image in images:
        tags = tuple(name for name in image.repo_tags if matches(name))
        digests = tuple(name for name in image.repo_digests if matches(name))
        if tags or digests:
            matching.append(replace(image, repo_tags=tags, repo_digests=digests))
    return matching
