"""Updating of references to renamed objects, like kustomize's name reference transformer."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from labkit.base.types import JsonDict


def pods_in(value: JsonDict) -> Iterator[JsonDict]:
    """Yield the pod spec of a pod or of a workload's template."""
    spec = value.get("spec") or {}
    if value["kind"] == "Pod":
        yield spec
        return
    job = (
        ((spec.get("jobTemplate") or {}).get("spec") or {}) if value["kind"] == "CronJob" else spec
    )
    pod_spec = (job.get("template") or {}).get("spec") if isinstance(job, Mapping) else None
    if isinstance(pod_spec, dict):
        yield pod_spec


def references(value: JsonDict) -> Iterator[tuple[str, JsonDict, str]]:
    """Yield (kind, mapping, field) for each field that refers to another object by name."""
    for pod in pods_in(value):
        yield from _pod_references(pod)
    spec = value.get("spec") or {}
    match value["kind"]:
        case "Ingress":
            backends = [spec.get("defaultBackend") or {}]
            for rule in spec.get("rules") or ():
                paths = (rule.get("http") or {}).get("paths") or ()
                backends += [path.get("backend") or {} for path in paths]
            for backend in backends:
                if backend.get("service"):
                    yield "Service", backend["service"], "name"
            for item in spec.get("tls") or ():
                yield "Secret", item, "secretName"
        case "HorizontalPodAutoscaler":
            target = spec.get("scaleTargetRef") or {}
            yield str(target.get("kind")), target, "name"
        case "StatefulSet":
            yield "Service", spec, "serviceName"
        case "PersistentVolumeClaim":
            yield "PersistentVolume", spec, "volumeName"
            yield "StorageClass", spec, "storageClassName"
        case "RoleBinding" | "ClusterRoleBinding":
            role = value.get("roleRef") or {}
            yield str(role.get("kind")), role, "name"
            for subject in value.get("subjects") or ():
                if subject.get("kind") == "ServiceAccount":
                    yield "ServiceAccount", subject, "name"


def _pod_references(pod: JsonDict) -> Iterator[tuple[str, JsonDict, str]]:
    yield "ServiceAccount", pod, "serviceAccountName"
    yield "PriorityClass", pod, "priorityClassName"
    for item in pod.get("imagePullSecrets") or ():
        yield "Secret", item, "name"
    for volume in pod.get("volumes") or ():
        sources = [volume, *((volume.get("projected") or {}).get("sources") or ())]
        for source in sources:
            if source.get("configMap"):
                yield "ConfigMap", source["configMap"], "name"
            if source.get("secret"):
                yield "Secret", source["secret"], "secretName"
                yield "Secret", source["secret"], "name"
        if volume.get("persistentVolumeClaim"):
            yield "PersistentVolumeClaim", volume["persistentVolumeClaim"], "claimName"
    for field in ("containers", "initContainers"):
        for container in pod.get(field) or ():
            for item in container.get("env") or ():
                source = item.get("valueFrom") or {}
                yield "ConfigMap", source.get("configMapKeyRef") or {}, "name"
                yield "Secret", source.get("secretKeyRef") or {}, "name"
            for item in container.get("envFrom") or ():
                yield "ConfigMap", item.get("configMapRef") or {}, "name"
                yield "Secret", item.get("secretRef") or {}, "name"


def rename(found: list[JsonDict], names: Mapping[tuple[str, str], str]) -> None:
    """Update all references in the objects; `names` maps (kind, old name) to the new name."""
    for value in found:
        for kind, holder, field in references(value):
            new = names.get((kind, str(holder.get(field))))
            if new is not None:
                holder[field] = new
