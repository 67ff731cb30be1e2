"""What a project's Kubernetes objects get from the lab, and another cluster may not offer."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from labkit.load.application import read_application
from labkit.practice.project.files import WORKFLOW
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import images_of, name_of, of_kind, values_of
from labkit.practice.project.release import SCRIPT
from labkit.practice.project.survival_checks import shipped_trial


def borrowed(directory: Path) -> Iterator[str]:
    """Yield a sentence for each thing that needs attention elsewhere. Raises LabkitError."""
    trial = shipped_trial(directory, read_application(directory))
    trial.load()
    if isinstance(trial, KubeTrial):
        yield from _borrowed_by_objects(trial)
    if not (directory / SCRIPT).exists():
        yield f"Releases: there is no `{SCRIPT}` that pushes to a registry. Milestone 13 adds it."
    elif not (directory / WORKFLOW).exists():
        yield "Releases: only your hook makes them. `labkit project workflow` adds a pipeline."


def _borrowed_by_objects(trial: KubeTrial) -> Iterator[str]:
    objects = trial.objects
    local = sorted(
        {name for name in images_of(objects) if trial.built_as(name) and "/" not in name}
    )
    if local:
        yield (
            f"Local images: only the lab's nodes find {_listed(local)} without a registry. "
            "Elsewhere, release with a pushed image in its place."
        )
    gateways = of_kind(objects, "Gateway")
    if classes := sorted(set(map(str, values_of(gateways, "gatewayClassName")))):
        yield f"The Gateway class {_listed(classes)}: install the Gateway API and its controller."
    hosts = {str(host) for names in values_of(objects, "hostnames") for host in names or ()}
    if reserved := sorted(host for host in hosts if host.endswith((".test", ".localhost"))):
        yield f"The host name {_listed(reserved)}: no public DNS server knows it."
    if of_kind(objects, "PersistentVolumeClaim") or any(values_of(objects, "volumeClaimTemplates")):
        named = sorted({str(name) for name in values_of(objects, "storageClassName") if name})
        needed = f"the StorageClass {_listed(named)}" if named else "a default StorageClass"
        yield f"Storage: the cluster needs {needed}, and nothing here makes a backup."
    services = of_kind(objects, "Service")
    if balanced := [
        name_of(item) for item in services if "LoadBalancer" in values_of(item, "type")
    ]:
        yield f"A load balancer: without a cloud's, the Service {_listed(balanced)} stays pending."
    if of_kind(objects, "NetworkPolicy"):
        yield "NetworkPolicies: some clusters accept them, and do not enforce them."
    if of_kind(objects, "HorizontalPodAutoscaler"):
        yield "Metrics: an autoscaler needs Metrics Server."
    if trial.app.secrets:
        yield f"The Secret {_listed(list(trial.app.secrets))}: create it before you release."


def _listed(names: list[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)
