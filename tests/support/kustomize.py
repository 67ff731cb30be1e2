"""The skip of a test that builds a kustomization, on a machine without the real kubectl."""

import pytest

from labkit.client.kustomize import find_kubectl


def need_kustomize() -> None:
    if find_kubectl() is None:
        pytest.skip("needs kubectl 1.27 or later, for its Kustomize")


def need_kustomize_for(drill) -> None:
    if " -k " in drill.scene.deploy or "kube-kustomize" in drill.names:
        need_kustomize()
