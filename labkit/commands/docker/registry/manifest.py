"""`docker manifest inspect`: reading a manifest from a registry without pulling the image."""

from __future__ import annotations

import base64
import hashlib
import json
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.commands.docker.options.reference import parse_image_name
from labkit.commands.docker.registry.credentials import auth_header

if TYPE_CHECKING:
    from labkit.base.dockerapi.image_reference import Reference
    from labkit.client import LabClient
    from labkit.commands.grammar.tree import Call


_NOT_FOUND = 404
_OCI = "application/vnd.oci."


def inspect(call: Call) -> None:
    """Show a manifest or manifest list, indented as by the Docker CLI.

    The Docker CLI queries the registry itself. Here the daemon does, because the student's
    registries run on the lab host.
    """
    if not call.client.is_local_lab:
        raise CommandError(
            "docker manifest inspect works only with the lab's own engine: the Docker Engine API "
            "does not serve manifests"
        )
    from labkit.client import ApiError, LabClient

    name = parse_image_name(call.args[0])
    lab = LabClient(call.selection)
    lab.wake = call.client.wake
    try:
        manifest = _fetch(lab, call, name, f"@{name.digest}" if name.digest else _tag(name))
        if call.flags["verbose"]:
            call.surface.out(_indented(_verbose_entries(lab, call, name, manifest), "\t"))
            return
    except ApiError as error:
        if error.status == _NOT_FOUND:
            raise CommandError(f"no such manifest: {name.familiar}") from None
        raise
    finally:
        lab.close()
    document = json.loads(manifest[1])
    # The Docker CLI indents a list with three spaces and a single manifest with a tab.
    call.surface.out(_indented(document, 3 if "manifests" in document else "\t"))


def _tag(name: Reference) -> str:
    return f":{name.tag or 'latest'}"


def _fetch(
    lab: LabClient, call: Call, name: Reference, suffix: str, *, config: bool = False
) -> tuple[str, bytes]:
    """Return the media type and bytes of a manifest, manifest list or image configuration."""
    response = lab.request(
        "GET",
        "/v1/images/manifest",
        query={
            "of": f"{name.name}{suffix}",
            "insecure": call.flags["insecure"],
            "config": config,
        },
        headers=auth_header(name.domain, lab.selection),
    )
    return str(response.headers["Content-Type"]), response.body


def _verbose_entries(
    lab: LabClient, call: Call, name: Reference, root: tuple[str, bytes]
) -> dict[str, Any] | list[dict[str, Any]]:
    """Return each manifest with its descriptor, platform and raw bytes, for `--verbose`."""
    document = json.loads(root[1])
    reference = name.familiar
    if "manifests" not in document:
        suffix = f"@{name.digest}" if name.digest else _tag(name)
        config = json.loads(_fetch(lab, call, name, suffix, config=True)[1])
        keys = ("architecture", "os", "os.version", "variant")
        return _entry(reference, root, {key: config[key] for key in keys if config.get(key)})
    entries = []
    for descriptor in document["manifests"]:
        manifest = _fetch(lab, call, name, f"@{descriptor['digest']}")
        entries.append(
            _entry(
                f"{reference}@{descriptor['digest']}", manifest, descriptor.get("platform") or {}
            )
        )
    return entries


def _entry(ref: str, manifest: tuple[str, bytes], platform: dict[str, Any]) -> dict[str, Any]:
    kind, data = manifest
    digest = f"sha256:{hashlib.sha256(data).hexdigest()}"
    descriptor = {"mediaType": kind, "digest": digest, "size": len(data), "platform": platform}
    return {
        "Ref": ref,
        "Descriptor": descriptor,
        "Raw": base64.b64encode(data).decode(),
        "OCIManifest" if kind.startswith(_OCI) else "SchemaV2Manifest": json.loads(data),
    }


def _indented(document: object, indent: str | int) -> str:
    text = json.dumps(document, indent=indent, ensure_ascii=False)
    for letter in "<>&\u2028\u2029":  # Go's JSON encoder escapes these for HTML
        text = text.replace(letter, f"\\u{ord(letter):04x}")
    return text + "\n"
