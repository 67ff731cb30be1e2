"""NetworkPolicies: whom they let begin a connection with the pods of a node."""

import json

from labkit.cluster.control import View
from labkit.cluster.kube.kubelet.hollow import on_node
from labkit.cluster.kube.network_policy import (
    NetworkPolicyRule,
    PodPolicyGroup,
    PolicyPortRange,
    affects_policies,
    from_json,
    policy_groups_of,
    to_json,
)
from labkit.daemon.kube.controlplane.node_updates import NodeSet

KIND = "networkpolicies.networking.k8s.io"


def pod(name, address, home="shop", node="n", **labels):
    port = {"name": "http", "containerPort": 8080}
    metadata = {"name": name, "namespace": home, "uid": f"uid-{name}", "labels": labels}
    spec = {"nodeName": node, "containers": [{"ports": [port]}]}
    return {"metadata": metadata, "spec": spec, "status": {"podIP": address, "phase": "Running"}}


def world(*policies):
    view = View()
    objects = {f"namespaces/{name}": {"metadata": {"name": name, "labels": {"team": name}}}
              for name in ("shop", "ops", "kube-system")}  # fmt: skip
    for pod_value in (
        pod("web", "10.244.0.2", app="web"),
        pod("api", "10.244.0.3", app="api"),
        pod("far", "10.244.1.2", node="m", app="api"),
        pod("probe", "10.244.1.3", "ops", "m", app="probe"),
    ):
        objects[f"pods/{pod_value['metadata']['namespace']}/{pod_value['metadata']['name']}"] = (
            pod_value
        )
    for number, spec in enumerate(policies):
        metadata = {"name": str(number), "namespace": "shop"}
        objects[f"{KIND}/shop/{number}"] = {"metadata": metadata, "spec": spec}
    for revision, (key, value) in enumerate(objects.items(), 1):
        view.put(key, value, revision)
    return view


def select(**labels):
    return {"podSelector": {"matchLabels": labels}}


def test_pods_that_no_policy_selects_are_unrestricted():
    assert policy_groups_of(world(), "n") == []
    assert policy_groups_of(world(select(app="nobody")), "n") == []


def test_a_policy_without_rules_denies_all_traffic():
    [guard] = policy_groups_of(world({"podSelector": {}}), "n")
    assert guard == PodPolicyGroup(("uid-api", "uid-web"), (), None)


def test_a_node_receives_a_pod_and_its_policy_in_one_message():
    view = world(select(app="new"))
    view.index("pods", "node", on_node)
    node_set = NodeSet(view, "n")
    node_set.take()
    for revision, node in enumerate(("", "n"), 90):  # created, then scheduled; no address yet
        node_set.changed(view.put("pods/shop/new", pod("new", "", node=node, app="new"), revision))
        message = node_set.take()
    assert list(message["pods"]) == ["uid-new"]
    assert from_json(message["guards"]) == [PodPolicyGroup(("uid-new",), (), None)]


def test_policies_are_additive():
    first = {**select(app="web"), "ingress": [{"from": [select(app="api")]}]}
    selector = {"namespaceSelector": {"matchLabels": {"team": "ops"}}}
    second = {**select(app="web"), "ingress": [{"from": [selector], "ports": [{"port": "http"}]}]}
    [guard] = policy_groups_of(world(first, second), "n")
    assert guard.ingress == (
        NetworkPolicyRule(("10.244.0.3/32", "10.244.1.2/32")),
        NetworkPolicyRule(("10.244.1.3/32",), (PolicyPortRange("tcp", 8080, 8080),)),
    )
    assert guard.egress is None


def test_ip_block_exceptions_and_named_peer_ports_are_resolved():
    block = {"ipBlock": {"cidr": "10.0.0.0/30", "except": ["10.0.0.0/31"]}}
    out = [{"to": [block]}, {"to": [select(app="api")], "ports": [{"port": "http"}]}]
    [guard] = policy_groups_of(
        world({**select(app="web"), "policyTypes": ["Egress"], "egress": out}), "n"
    )
    assert guard.ingress is None
    assert guard.egress == (
        NetworkPolicyRule(("10.0.0.2/31",)),
        NetworkPolicyRule(("10.244.0.3", "10.244.1.2"), (PolicyPortRange("tcp", 8080, 8080),)),
    )


def test_selecting_the_kube_dns_pods_allows_the_cluster_dns_address():
    system = {"namespaceSelector": {"matchLabels": {"team": "kube-system"}}}
    to = [system | select(**{"k8s-app": "kube-dns"})]
    ports = [{"port": 53, "protocol": "UDP"}]
    policy = {
        **select(app="web"),
        "policyTypes": ["Egress"],
        "egress": [{"to": to, "ports": ports}],
    }
    [guard] = policy_groups_of(world(policy), "n")
    assert guard.egress == (
        NetworkPolicyRule(("10.96.0.10/32",), (PolicyPortRange("udp", 53, 53),)),
    )
    assert from_json(json.loads(json.dumps(to_json([guard])))) == [guard]


def test_only_labels_and_addresses_of_pods_matter():
    view = world({"podSelector": {}})
    current = view.value("pods/shop/web")
    later = {**current, "status": {**current["status"], "conditions": []}}
    assert not affects_policies(view, view.put("pods/shop/web", later, 90))
    moved = {**current, "status": {**current["status"], "podIP": "10.244.0.9"}}
    assert affects_policies(view, view.put("pods/shop/web", moved, 91))
