"""A pod's names. The expected text is that of the kubelet's managedHostsFileContent."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.cluster.kube.kubelet.pod_names import dns_settings, hosts_file, kernel_hostname
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import pod


def test_a_subdomain_gives_a_fully_qualified_name():
    names = {"hostname": "db-0", "subdomain": "db"}
    text = hosts_file(pod(**names), "10.244.1.2", "")
    assert text.startswith("# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n")
    assert text.endswith("10.244.1.2\tdb-0.db.default.svc.cluster.local\tdb-0\n")
    assert kernel_hostname(pod(**names)) == "db-0"
    assert (
        kernel_hostname(pod(**names, setHostnameAsFQDN=True)) == "db-0.db.default.svc.cluster.local"
    )
    with pytest.raises(InvalidParameter, match="64 characters is the max"):
        kernel_hostname(pod(subdomain="d" * 60, setHostnameAsFQDN=True))


def test_host_aliases_follow_the_nodes_file_on_the_host_network():
    aliases = [{"ip": "10.0.0.1", "hostnames": ["a", "b"]}]
    assert hosts_file(pod(hostNetwork=True, hostAliases=aliases), "", "127.0.0.1 node\n") == (
        "# Kubernetes-managed hosts file (host network).\n127.0.0.1 node\n"
        "\n# Entries added by HostAliases.\n10.0.0.1\ta\tb\n"
    )


def test_dns_config_is_merged_without_duplicates():
    options = [{"name": "ndots", "value": "2"}, {"name": "edns0"}]
    config = {"nameservers": ["10.96.0.10"], "searches": ["cluster.local"], "options": options}
    assert dns_settings(pod(dnsConfig=config), ["10.96.0.10"]) == (
        ["10.96.0.10"],
        ["default.svc.cluster.local", "svc.cluster.local", "cluster.local"],
        ["ndots:2", "edns0"],
    )


def test_a_hostname_override_replaces_the_hostname_and_the_subdomain():
    value = pod(hostnameOverride="db.example.test", hostname="h", subdomain="s")
    assert hosts_file(value, "10.244.1.2", "").endswith("10.244.1.2\tdb.example.test\n")


@pytest.mark.parametrize(
    ("spec", "servers"),
    [
        ({"dnsPolicy": "ClusterFirst"}, ["10.96.0.10"]),
        ({"dnsPolicy": "Default"}, []),
        ({"hostNetwork": True}, []),
        ({"hostNetwork": True, "dnsPolicy": "ClusterFirstWithHostNet"}, ["10.96.0.10"]),
    ],
)
def test_the_dns_policy_decides_whether_a_pod_uses_the_clusters_server(spec, servers):
    assert dns_settings(pod(**spec), ["10.96.0.10"])[0] == servers


def test_the_dns_policy_none_uses_only_the_pods_settings():
    value = pod(dnsPolicy="None", dnsConfig={"nameservers": ["192.0.2.1"], "searches": ["a.test"]})
    assert dns_settings(value, ["10.96.0.10"]) == (["192.0.2.1"], ["a.test"], [])
