"""An invalid object in the store affects only itself, and an event names the problem."""

import asyncio
import base64
import os
from datetime import UTC, datetime, timedelta
from ipaddress import IPv4Address, IPv4Network
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from labkit.base.tasks import failing_tasks
from labkit.cluster.control import Outcome, View, WorkQueue
from labkit.cluster.control.executor import SetVersion
from labkit.cluster.kube.controllers.ingress import IngressController
from labkit.cluster.kube.controllers.load_balancer import announcing_nodes
from labkit.cluster.kube.ingress.manifests import NAMESPACE, SECRET
from labkit.cluster.kube.kubelet.hollow import hollow_node
from labkit.cluster.kube.kubelet.pod_worker import PodLifecycle
from labkit.cluster.kube.network_policy import (
    KIND,
    NetworkPolicyRule,
    PodPolicyGroup,
    PolicyPortRange,
    policy_groups_of,
)
from labkit.cluster.kube.scheduler.controller import Scheduler
from labkit.daemon.controlplane.runner import Runner
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject
from labkit.daemon.kube.kubelet import node_context
from labkit.daemon.kube.kubelet.kubelet import Kubelet
from labkit.daemon.kube.proxy.cluster_dns import ClusterNames
from labkit.daemon.kube.proxy.sanitize import sanitize
from labkit.daemon.kube.proxy.services import host_port_problems, host_ports, services_of
from labkit.daemon.workloads.runtime import Workloads
from labkit.host.network.firewall.services import Backend, Frontend
from tests.unit.cluster.kube.slices import slice_of

INGRESSES = "ingresses.networking.k8s.io"
SERVICE = {"spec": {"clusterIPs": ["10.96.0.7"], "ports": [{"port": 80}]}}
ADDRESSES = [{"ip": ip} for ip in ("db.example.com", "fd00::1", None, "10.244.0.2")]
PORTS = [{"port": 8080}, {"port": 70000}]


def view_of(objects):
    view = View()
    for revision, (key, value) in enumerate(objects.items(), 1):
        *_, namespace, name = key.split("/")
        metadata = {"name": name, "namespace": namespace, "uid": name, **value.get("metadata", {})}
        view.put(key, {**value, "metadata": metadata}, revision)
    return view


def pod(container=None, **spec):
    spec = {"containers": [{"name": "c", "image": "busybox", **(container or {})}], **spec}
    return {"metadata": {"name": "p", "namespace": "default", "uid": "p"}, "spec": spec}


def test_proxy_and_dns_use_the_valid_entries_of_services_and_endpoints():
    service = {"spec": {**SERVICE["spec"], "externalIPs": ["localhost"], "clusterIPs": ["None"]}}
    service["spec"]["externalIPs"].append("203.0.113.7")
    objects, problems = {}, []
    for key, obj in (
        ("services/default/db", service),
        *slice_of("db", *ADDRESSES, ports=PORTS).items(),
    ):
        objects[key], messages = sanitize(key, obj)
        problems += messages
    [proxied] = services_of(objects)
    assert proxied.frontends == {Frontend(IPv4Address("203.0.113.7"), "tcp", 80)}
    assert proxied.backends == (Backend(IPv4Address("10.244.0.2"), 8080),)
    names = ClusterNames()
    names.objects = objects
    answers = names.addresses("db.default.svc.cluster.local")
    assert list(map(str, answers)) == ["fd00::1", "10.244.0.2"]
    assert problems == [
        "Ignoring invalid entry of externalIPs: 'localhost'",
        "Ignoring invalid entry of endpoints: {'addresses': ['db.example.com']}",
        "Ignoring invalid entry of endpoints: {'addresses': [None]}",
        "Ignoring invalid entry of ports: {'port': 70000}",
    ]


@pytest.mark.parametrize(("host_ip", "is_open"), [("::", True), ("::1", False), ("nope", False)])
def test_a_host_port_is_opened_or_reported(host_ip, is_open):
    subject = pod({"ports": [{"containerPort": 80, "hostPort": 8080, "hostIP": host_ip}]})
    frontends = [service.frontends for service in host_ports([(subject, "10.244.0.2")])]
    assert frontends == ([{Frontend(None, "tcp", 8080)}] if is_open else [])
    assert bool(host_port_problems(subject)) != is_open


def test_no_node_announces_a_load_balancer_address_outside_the_pool():
    node = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    services = {
        f"services/default/{ip}": {**SERVICE, "status": {"loadBalancer": {"ingress": [{"ip": ip}]}}}
        for ip in ("localhost", "192.168.111.1")
    }
    assert announcing_nodes(view_of({"nodes/n": node, **services})) == {"192.168.111.1": "n"}


@pytest.mark.parametrize(
    "rule",
    [
        {"from": [{"ipBlock": {"cidr": "office"}}]},
        {"ports": [{"port": 70000}]},
        {"ports": [{"port": 80, "protocol": "HTTP"}]},
    ],
)
def test_an_invalid_network_policy_rule_allows_nothing(rule):
    policy = {"spec": {"podSelector": {}, "ingress": [rule, {"ports": [{"port": 443}]}]}}
    view = view_of({"pods/default/p": pod(nodeName="n"), f"{KIND}/default/policy": policy})
    warnings = []
    https = NetworkPolicyRule(None, (PolicyPortRange("tcp", 443, 443),))
    assert policy_groups_of(view, "n", warnings) == [PodPolicyGroup(("p",), (https,), None)]
    assert [warning.about for warning in warnings] == [f"{KIND}/default/policy"]


async def test_a_selected_pod_gets_no_interface_until_its_policy_is_applied(monkeypatch):
    steps, is_kernel_refusing = [], False

    def set_network_policies(guards):
        if is_kernel_refusing:
            raise OSError("refused")
        steps.append([guard.pods for guard in guards])

    async def run(_namespace, work):
        work()

    async def connect(uid, *_):
        steps.append(uid)

    monkeypatch.setattr(node_context, "set_network_policies", set_network_policies)
    monkeypatch.setattr(node_context, "NamespaceWorker", lambda: SimpleNamespace(run=run))
    monkeypatch.setattr(node_context, "PodLinks", lambda *_: SimpleNamespace(connect=connect))
    pods = IPv4Network("10.244.0.0/24")
    node = node_context.NodeContext("n", "", "", SimpleNamespace(net=-1), pods, pods, {})
    await node.set_network_policies([PodPolicyGroup(("first", "second"), (), ())])
    await node.connect("first", os.getpid(), "10.244.0.2")
    is_kernel_refusing = True
    with pytest.raises(OSError, match="refused"):
        await node.connect("second", os.getpid(), "10.244.0.3")
    await node.connect("unselected", os.getpid(), "10.244.0.4")
    assert steps == [[], [("10.244.0.2",)], "first", "unselected"]


def test_nginx_gets_no_invalid_certificate_address_or_path():
    def ingress(host, path):
        backend = {"service": {"name": "web", "port": {"number": 80}}}
        rule = {"host": host, "http": {"paths": [{"path": path, "backend": backend}]}}
        return {"spec": {"rules": [rule], "tls": [{"hosts": [host], "secretName": host}]}}

    def secret(certificate, key):
        pair = {"tls.crt": certificate, "tls.key": key}
        return {"data": {name: base64.b64encode(data).decode() for name, data in pair.items()}}

    now = datetime.now(UTC)
    authority = Authority.create("ca", now)
    issued = authority.issue(Subject("valid"), now, timedelta(days=1))
    view = view_of(
        {
            f"namespaces/{NAMESPACE}": {},
            "services/default/web": SERVICE,
            **slice_of("web", *ADDRESSES, ports=PORTS),
            f"{INGRESSES}/default/a-bad-path": ingress("valid", "/x;y"),
            **{
                f"{INGRESSES}/default/{host}": ingress(host, "/")
                for host in ("binary", "mixed", "valid")
            },
            "secrets/default/binary": secret(b"\xff", b"\xff"),
            "secrets/default/mixed": secret(issued.certificate, authority.key),
            "secrets/default/valid": secret(issued.certificate, issued.key),
        }
    )
    outcome = IngressController("CERT", "KEY").reconcile(view, "", 0.0)
    [files] = [write.value["data"] for write in outcome.writes if write.key == SECRET]
    assert [name for name in files if name.endswith(".crt")] == ["default.crt", "3.crt"]
    config = base64.b64decode(files["nginx.conf"]).decode()
    assert config.count("max_fails") == config.count("server 10.244.0.2:8080 ") == 1
    assert config.count("proxy_pass http://default-web-80") == 3
    assert {(e.about.rpartition("/")[2], e.reason) for e in outcome.events} == {
        ("a-bad-path", "Rejected"),
        ("binary", "InvalidCertificate"),
        ("mixed", "InvalidCertificate"),
    }


def test_the_scheduler_goes_on_past_an_unreadable_pod_or_node():
    node = hollow_node("good", 0, "2024-01-01T00:00:00Z", "v1.31.0")
    view = view_of(
        {
            "nodes/bad": {"spec": None},
            "nodes/good": node,
            "pods/default/bad": pod({"ports": [{"hostPort": "http"}]}),
            "pods/default/good": pod(),
        }
    )
    driver = WorkQueue(view, {"scheduler": Scheduler()})
    driver.start(("nodes", "pods"))
    [decision] = driver.decide(0.0)
    assert [(event.about, event.reason) for event in decision.events] == [
        ("nodes/bad", "InvalidNode"),
        ("pods/default/bad", "FailedScheduling"),
        ("pods/default/good", "Scheduled"),
    ]


@pytest.mark.parametrize("step", ["index", "keys", "reconcile"])
async def test_a_controller_that_raises_for_one_object_reconciles_the_others(step):
    reconciled, events, has_event = [], [], asyncio.Event()

    def fail_in(current_step, name):
        if current_step == step and name.endswith("bad"):
            raise KeyError("spec")
        return [name]

    def reconcile(_view, key, _now):
        reconciled.extend(fail_in("reconcile", key))
        return Outcome()

    def record(_source, event):
        events.append(event)
        has_event.set()

    controller = SimpleNamespace(
        indexes={"pods": {"name": lambda value: fail_in("index", value["metadata"]["name"])}},
        keys=lambda _view, update: fail_in("keys", update.key),
        reconcile=reconcile,
    )
    view = view_of({"pods/default/bad": {}, "pods/default/good": {}})
    driver = WorkQueue(view, {"controller": controller})
    driver.start(("pods",))
    runner = asyncio.create_task(Runner(driver, None, record).run())
    await has_event.wait()
    runner.cancel()
    await asyncio.wait([runner])
    assert "pods/default/good" in reconciled
    assert tuple(events[0])[:4] == ("pods/default/bad", "SyncError", "KeyError: 'spec'", True)
    view.delete("pods/default/bad", 9)
    assert not view.index_errors


async def test_a_kubelet_starts_the_pods_behind_one_that_it_cannot_read(tmp_path):
    failed = []
    workloads = Workloads(
        PodLifecycle(),
        lambda *_: asyncio.Event().wait(),
        tmp_path / "set.json",
        on_error=lambda uid, _error: failed.append(uid),
    )
    workloads.assign(SetVersion("cluster", 0, 1), {"bad": pod(containers=[{}]), "good": pod()})
    assert (failed, "bad" in workloads, "good" in workloads) == (["bad"], False, True)
    await workloads.close()


async def test_a_kubelet_starts_pods_while_its_service_proxy_is_retried(tmp_path):
    kubelet = Kubelet("n", "", Mock(), None, Mock(), tmp_path, AsyncMock(), *[None] * 4, {})
    await kubelet.proxy.close()
    kubelet.proxy = AsyncMock(**{"replace.side_effect": OSError("refused")})
    kubelet._node_context, kubelet._runner = Mock(cluster="cluster"), Mock()
    workloads = Workloads(PodLifecycle(), lambda *_: asyncio.Event().wait(), tmp_path / "set.json")
    kubelet._workloads = workloads
    await kubelet._apply_update({"whole": True, "revision": 1, "objects": {}, "pods": {"p": pod()}})
    await asyncio.sleep(0)
    assert "p" in workloads
    assert [failure.name for failure in failing_tasks()] == ["kubelet n: service proxy"]
    await kubelet.close()
    assert not failing_tasks()
