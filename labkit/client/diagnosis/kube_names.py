"""The hop of a name's lookup in a Pod."""

from __future__ import annotations

from labkit.base.kubeapi.endpoint_slices import endpoints_in
from labkit.base.types import Json
from labkit.client.diagnosis.kube_facts import (
    WORKLOADS,
    Cluster,
    key_of,
    kubectl,
    name_of,
    namespace_of,
    why_no_endpoints,
    why_unready,
)
from labkit.client.diagnosis.kube_policies import policy_hop
from labkit.client.diagnosis.kube_routes import unserved
from labkit.client.diagnosis.model import (
    Destination,
    Diagnosis,
    alternatives,
    is_address,
    is_public_name,
    listed,
    mistaken_scheme,
)
from labkit.cluster.kube.ingress.manifests import NAMESPACE as INGRESS_NAMESPACE
from labkit.cluster.kube.service_pods import slices_of
from labkit.cluster.kube.system_pods import CLUSTER_DNS_IP

_DOMAIN = "cluster.local"
_ALIASES_MAX = 8


class Lookup:
    """The lookup of one name. `lead` says what a later failure of the port has to do with it."""

    def __init__(self, result: Diagnosis, cluster: Cluster, pod: Json) -> None:
        self._result, self._cluster, self._pod = result, cluster, pod
        self._client = cluster.server(pod)
        self._aliases: list[str] = []
        self.lead = ""

    def resolve(self, host: str) -> list[str]:
        """Record the lookup, and return the addresses."""
        spec, sockets = self._pod["spec"], self._client.sockets
        policy = spec.get("dnsPolicy", "ClusterFirst")
        search = [f"{namespace_of(self._pod)}.svc.{_DOMAIN}", f"svc.{_DOMAIN}", _DOMAIN]
        is_on_host = spec.get("hostNetwork") and policy == "ClusterFirst"
        uses_cluster_dns = policy != "Default" and not is_on_host
        if sockets:
            uses_cluster_dns, search = CLUSTER_DNS_IP in sockets.nameservers, list(sockets.search)
        if not uses_cluster_dns and self._is_cluster_name(host.rstrip(".")):
            settings = f"dnsPolicy {policy}{' with hostNetwork' * bool(is_on_host)}"
            finding = f"{self._client.name} does not ask the cluster’s DNS server ({settings})"
            return self._fail(finding, f"{self._client.shell} cat /etc/resolv.conf")
        dns = Destination(CLUSTER_DNS_IP, 53, "udp")
        hop = policy_hop(self._cluster, self._pod, "egress", "the DNS server", dns.host, dns)
        if uses_cluster_dns and hop.status == "failed":
            finding = f"{host} cannot be looked up: {hop.finding}"
            self._result.fail("DNS", finding, hop.command, "lookup")
        return self._search(host.rstrip("."), [] if host.endswith(".") else search)

    def _fail(self, finding: str, command: str) -> list[str]:
        self._result.fail("name", "".join(self._aliases[-1:]) + finding, command, "lookup")
        return []

    def _search(self, host: str, domains: list[str]) -> list[str]:
        for name in [*(f"{host}.{domain}" for domain in domains), host]:
            labels = name.removesuffix(f".{_DOMAIN}").split(".")
            if not name.endswith(f".{_DOMAIN}") or len(labels) not in (3, 4):
                continue
            address = labels[0].replace("-", ".")
            if labels[2:] == ["pod"] and is_address(address):
                return [address]
            service = self._cluster.view.value(f"services/{labels[-2]}/{labels[-3]}")
            if labels[-1] == "svc" and service is not None:
                return self._service(service, name, "".join(labels[:-3]))
        if self._aliases and not host.endswith(f".{_DOMAIN}"):
            self._result.probe = None  # the DNS server would ask outside the lab
        if self._is_cluster_name(host):
            return self._fail(self._why_unknown(host), "kubectl get services -A")
        self._result.leave_lab(host)
        return []

    def _service(self, service: Json, fqdn: str, hostname: str) -> list[str]:
        name, spec = name_of(service), service["spec"]
        if spec.get("type") == "ExternalName":
            target = spec["externalName"].lower().rstrip(".")
            finding = f"Service {name} is an ExternalName for {target}"
            command = f"{kubectl(service)} get service {name}"
            if f"{finding}, and " in self._aliases or len(self._aliases) > _ALIASES_MAX:
                return self._fail("the aliases do not end", command)
            self._result.ok("alias", finding, command)
            self._aliases.append(f"{finding}, and ")
            if is_address(target):
                self._result.probe = None
                return self._fail("that is looked up as a name, not used as an address", command)
            return self._search(target, [])
        self._result.targets.append(key_of("services", service))
        addresses = [spec.get("clusterIP", "None")]
        if hostname or addresses == ["None"]:
            slices = slices_of(self._cluster.view, f"{namespace_of(service)}/{name}")
            addresses = [
                endpoint.address
                for endpoint in endpoints_in(slices)
                if endpoint.is_ready
                and hostname in ("", endpoint.hostname or endpoint.address.replace(".", "-"))
            ]
            for port in () if hostname else spec.get("ports") or ():
                if port["port"] == self._result.destination.port != port.get("targetPort"):
                    self.lead = f"Service {name} is headless, so its targetPort is not applied: "
        if addresses:
            # BusyBox's nslookup fails for a short name, even one that programs resolve.
            command = f"{self._client.shell} nslookup {fqdn}"
            if self._result.failure:  # the Pod cannot ask the DNS server
                command = f"{kubectl(service)} describe service {name}"
            self._result.ok("name", f"{fqdn} has the address {listed(addresses)}", command)
            return addresses
        if hostname:
            return self._fail(self._why_no_host(service, hostname), f"{kubectl(service)} get pods")
        finding, command = why_no_endpoints(self._cluster, service, None)
        return self._fail(f"a headless Service resolves only to ready Pods, and {finding}", command)

    def _why_no_host(self, service: Json, hostname: str) -> str:
        name, pods = name_of(service), self._cluster.pods_of(service)
        for pod in pods:
            spec = pod["spec"]
            if (spec.get("hostname"), spec.get("subdomain")) == (hostname, name):
                state = why_unready(pod) or "is not an endpoint yet"
                return f"only a ready Pod has a name, and {name_of(pod)} {state}"
            if hostname in (name_of(pod), spec.get("hostname")):
                return (
                    f"Pod {name_of(pod)} needs the hostname {hostname} and the subdomain {name} (a "
                    f"StatefulSet’s serviceName); its subdomain is {spec.get('subdomain', 'unset')}"
                )
        if not pods:
            return why_no_endpoints(self._cluster, service, None)[0]
        return f"Service {name} has no Pod {hostname}; it selects {listed(map(name_of, pods))}"

    def _is_cluster_name(self, host: str) -> bool:
        labels = host.split(".")
        if len(labels) == 1 or "svc" in labels or host.endswith(_DOMAIN):
            return True
        if labels[-1] == INGRESS_NAMESPACE:  # created only when its controller has work
            return True
        names = map(name_of, [*self._cluster.all("services"), *self._cluster.all("pods")])
        is_namespace = self._cluster.view.get(f"namespaces/{labels[-1]}") is not None
        return is_namespace or (labels[0] in names and not is_public_name(host))

    def _why_unknown(self, host: str) -> str:
        cluster, (name, *rest) = self._cluster, host.split(".")
        namespace = rest[0] if rest and rest[0] not in ("svc", "cluster") else ""
        namespace = namespace or namespace_of(self._pod)
        homes = [namespace_of(obj) for obj in cluster.all("services") if name_of(obj) == name]
        self._result.targets += [f"services/{home}/{name}" for home in homes[:1]]
        if homes and (namespace in homes or self._aliases):
            home = namespace if namespace in homes else homes[0]
            return (
                f"{host} does not resolve: the Service’s full name is {name}.{home}.svc.{_DOMAIN}"
            )
        if homes:
            return (
                f"Service {name} is in another namespace ({listed(homes)}), not in {namespace}: "
                f"write {name}.{homes[0]}"
            )
        if finding := mistaken_scheme(host):
            links = ". Kubernetes puts such a URL into the variable NAME_PORT for each Service"
            return finding + links if host in ("tcp", "udp") else finding
        if cluster.view.get(f"namespaces/{namespace}") is None:
            finding = (
                f"{host} does not resolve: no namespace, or Service here, is named {namespace}"
            )
        else:
            finding = f"there is no Service {name} in the namespace {namespace}"
        for resource, kind in {**WORKLOADS, "pods": "Pod"}.items():
            if cluster.view.get(f"{resource}/{namespace}/{name}"):
                return f"{finding}; {name} is a {kind}, and only a Service’s name resolves"
        if "nginx" in name and (clauses := unserved(cluster)):
            return finding + clauses
        return finding + alternatives(name, map(name_of, cluster.all("services", namespace)))
