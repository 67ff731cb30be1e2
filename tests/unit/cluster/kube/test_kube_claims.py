"""Claims and volumes under faults: each volume is given once, and goes with its claim."""

import pytest

from labkit.cluster.control import Write
from labkit.cluster.kube.controllers.persistent_volume import (
    PersistentVolumeController,
    provisioned_path,
)
from labkit.cluster.kube.simulation import admitted
from labkit.cluster.kube.volumes import PROVISIONER
from tests.support.simulation import simulate
from tests.unit.cluster.kube.kube_kit import create

ACTORS = {
    "manager": lambda: {"persistentvolume-controller": PersistentVolumeController("/volumes")}
}


def claim(name, storage="1Gi", **spec):
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": storage}},
        **spec,
    }
    metadata = {"name": name, "namespace": "default"}
    return create("persistentvolumeclaims", {"metadata": metadata, "spec": spec})


def volume(name, storage):
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": storage},
            "hostPath": {"path": f"/{name}"}, "storageClassName": "by-hand"}  # fmt: skip
    return create("persistentvolumes", {"metadata": {"name": name}, "spec": spec})


def standard():
    note = {"storageclass.kubernetes.io/is-default-class": "true"}
    value = {"metadata": {"name": "standard", "annotations": note}, "provisioner": PROVISIONER}
    return create("storageclasses.storage.k8s.io", value)


def given_once(truth):
    uids = [
        item.value["spec"]["claimRef"]["uid"]
        for item in truth.every("persistentvolumes")
        if item.value["spec"].get("claimRef")
    ]
    assert len(set(uids)) == len(uids), uids


@pytest.mark.parametrize("seed", range(25))
def test_claims_bind_to_distinct_volumes_and_the_surplus_claim_stays_unbound(seed):
    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        checks=[given_once],
        events=[
            (0.0, volume("large", "10Gi")),
            (0.0, volume("small", "2Gi")),
            (1.0, claim("a", storageClassName="by-hand")),
            (1.0, claim("b", storageClassName="by-hand")),
            (1.0, claim("c", storageClassName="by-hand")),
        ],
    )
    volumes = {item.key[-1]: item.value for item in world.truth.every("persistentvolumeclaims")}
    bound = {item["spec"].get("volumeName") for item in volumes.values()}
    assert bound == {"large", "small", None}


@pytest.mark.parametrize("seed", range(10))
def test_a_provisioned_volume_is_deleted_with_its_claim(seed):
    def remove(view):
        claim = view.get("persistentvolumeclaims/default/a")
        assert claim.value["status"]["phase"] == "Bound"
        [volume] = view.every("persistentvolumes")
        assert provisioned_path(volume.value).startswith("/volumes/pvc-")
        return [Write(claim.key, None, claim.revision)]

    world = simulate(
        ACTORS,
        seed,
        admit=admitted,
        checks=[given_once],
        events=[(0.0, standard()), (1.0, claim("a")), (20.0, remove)],
    )
    assert world.truth.count("persistentvolumes") == 0
