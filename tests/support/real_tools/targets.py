"""Where each part of a chapter runs, according to the chapter itself."""

import shutil
import subprocess

from labkit.base.kubeapi.programs import DIRECTORY_VARIABLE, installed_programs
from tests.support.differential import engines

DOCKER, KUBERNETES = "docker", "kubernetes"
START_CLUSTER = "%lab kube start"
# The need by which a part or a cell declares that it cannot run on a target.
LAB_ONLY = {DOCKER: "lab", KUBERNETES: "builtin-control-plane"}


def is_lab_only(part_or_step, target):
    return LAB_ONLY[target] in part_or_step.needs.split()


def parts_on(lesson, target):
    """Return the parts for a target. They are Docker's until one of them starts a cluster."""
    parts = []
    for part in lesson.parts:
        sources = [step.source for step in lesson.steps if step.part <= part.number]
        has_cluster = any(START_CLUSTER in source for source in sources)
        if has_cluster == (target == KUBERNETES) and not is_lab_only(part, target):
            parts.append(part)
    return parts


def missing(target):
    """Return why this machine lacks a target, or ""."""
    if target == KUBERNETES:
        if not installed_programs():
            return f"needs etcd and the Kubernetes servers, on PATH or in {DIRECTORY_VARIABLE}"
        return "" if shutil.which("kubectl") else "kubectl is not on PATH"
    if reason := engines.missing():
        return reason
    for plugin in ("buildx", "compose"):
        result = subprocess.run(["docker", plugin, "version"], capture_output=True, check=False)
        if result.returncode:
            return f"docker lacks the plugin {plugin}"
    return ""
