"""The commands that a refused chapter offers for the objects in its way."""

from labkit.base.lab.paths import LabPaths
from labkit.client.ownership.names import removal_commands
from labkit.client.selection import Selection


def test_an_object_is_removed_before_those_that_it_uses():
    subjects = ["image shop:2", "the cluster", "image shop:1", "node east", "the swarm"]
    assert removal_commands(
        [*subjects, "volume data", "container db"], Selection.from_environment()
    ) == [
        "%docker rm -f db",
        "%swarm down",
        "%lab nodes rm east",
        "%lab kube delete",
        "%docker volume rm data",
        "%docker rmi shop:1 shop:2",
    ]


def test_a_deletion_names_the_labs_cluster_when_another_is_selected(monkeypatch, tmp_path):
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "production"))
    kubeconfig = LabPaths.from_environment().kubeconfig
    assert removal_commands(["secret/password"], Selection.from_environment()) == [
        f"%kubectl delete -n default --kubeconfig={kubeconfig} secret/password"
    ]
