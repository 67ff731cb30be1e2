"""Static pods, which a kubelet reads from a directory, and their mirror pods in the API."""

from __future__ import annotations

import hashlib
import logging
from pathlib import Path

import yaml

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import decode, describe_yaml_error
from labkit.base.files.yaml_loader import load_document
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import Json, JsonDict
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.decoder import DecodeError
from labkit.cluster.kube.apiserver.schema.objects import with_defaults
from labkit.cluster.kube.apiserver.validation import validate
from labkit.cluster.kube.kubelet.volume_files import referenced_objects

_LOG = logging.getLogger("labkit.kubelet")
_MIRROR = "kubernetes.io/config.mirror"
_MANIFEST_BYTES_MAX = 1 << 20


def pod_key(pod: Json) -> str:
    """Return a pod's key in a view."""
    return f"pods/{pod['metadata']['namespace']}/{pod['metadata']['name']}"


def static_pod(manifest: bytes, node: str) -> JsonDict:
    """Return the pod that a manifest describes on a node. Raises InvalidParameter.

    Its uid is a hash of the manifest, so every edit replaces the pod.
    """
    text = decode(manifest, "the manifest")
    resource = Catalog().of_key("pods")
    try:
        document = load_document(text)
        if not isinstance(document, dict) or document.get("kind") != "Pod":
            raise InvalidParameter("it does not describe a Pod")
        pod = with_defaults(resource, {"metadata": {}, "spec": {}, **document})
    except yaml.YAMLError as error:
        raise InvalidParameter(describe_yaml_error(error, text)) from None
    except DecodeError as error:
        raise InvalidParameter(str(error)) from None
    metadata, spec = pod.get("metadata") or {}, pod.get("spec") or {}
    uid = hashlib.sha256(node.encode() + manifest).hexdigest()[:32]
    source = {"kubernetes.io/config.hash": uid, "kubernetes.io/config.source": "file"}
    # A static pod does not leave a node that is unreachable.
    tolerations = [*spec.get("tolerations", ()), {"operator": "Exists", "effect": "NoExecute"}]
    pod = {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": f"{metadata.get('name', '')}-{node}",
            "namespace": metadata.get("namespace") or "default",
            "uid": uid,
            "labels": metadata.get("labels") or {},
            "annotations": {**metadata.get("annotations", {}), **source},
        },
        "spec": {**spec, "nodeName": node, "tolerations": tolerations},
    }
    if causes := validate(resource, pod):
        raise InvalidParameter("; ".join(f"{cause.field}: {cause.message}" for cause in causes))
    check_self_contained(pod)
    return pod


def check_self_contained(pod: Json) -> None:
    """Raise InvalidParameter if a static pod refers to API objects, which its node could read."""
    resources = {resource for resource, _ in referenced_objects(pod)}
    if pod["spec"].get("serviceAccountName") or pod["spec"].get("serviceAccount"):
        resources.add("serviceaccounts")
    if resources:
        raise InvalidParameter(f"static pods may not reference {', '.join(sorted(resources))}")


def mirror_pod(pod: Json, node: Json) -> JsonDict:
    """Return the API object that shows a static pod. It is owned by its node."""
    metadata = dict(pod["metadata"])
    metadata["annotations"] = {**metadata["annotations"], _MIRROR: metadata.pop("uid")}
    owner = {name: node["metadata"][name] for name in ("name", "uid")}
    metadata["ownerReferences"] = [
        {"apiVersion": "v1", "kind": "Node", "controller": True, **owner}
    ]
    return {**pod, "metadata": metadata}


def mirrored_uid(pod: Json) -> str:
    """Return the uid of the static pod that a pod mirrors, or "" for an ordinary pod."""
    return str(annotations_of(pod).get(_MIRROR, ""))


def kubelet_uid(pod: Json) -> str:
    """Return the uid under which the kubelet knows a pod of the API."""
    return mirrored_uid(pod) or str(pod["metadata"]["uid"])


class ManifestDirectory:
    """A node's directory of static pod manifests. Hidden files are ignored."""

    def __init__(self, directory: Path, node: str) -> None:
        self._directory = directory
        self._node = node
        self._manifests: dict[str, bytes] = {}
        self.pods: dict[str, Json] = {}
        """The pods of the valid manifests, by uid."""

    def reload(self) -> bool:
        """Read the directory, and return whether any manifest has changed. Blocks."""
        manifests = {}
        for path in sorted(self._directory.glob("[!.]*")):
            try:
                if path.is_file() and path.stat().st_size <= _MANIFEST_BYTES_MAX:
                    manifests[path.name] = path.read_bytes()
            except (FileNotFoundError, PermissionError):
                continue
        if manifests == self._manifests:
            return False
        by_key: dict[str, Json] = {}
        for name, manifest in manifests.items():
            try:
                pod = static_pod(manifest, self._node)
                if by_key.setdefault(pod_key(pod), pod) is not pod:
                    raise InvalidParameter("another manifest describes a pod of the same name")
            except InvalidParameter as error:
                _LOG.warning("%s ignores the static pod manifest %s: %s", self._node, name, error)
        self._manifests = manifests
        self.pods = {pod["metadata"]["uid"]: pod for pod in by_key.values()}
        return True
