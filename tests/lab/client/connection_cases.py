"""Applications with broken and working connections, and the hop at which each should fail.

A case is `SOURCE DESTINATION [HOST] | HOP | TEXT`. The hop `-` means that the connection works,
`?` that nothing can be confirmed, and `*` any hop.
`<name>` is an address or port that the test reads from its lab.
"""

from __future__ import annotations

from typing import Any

import pytest

from labkit.base.polling import wait_until
from labkit.client.diagnosis.diagnose import diagnose
from labkit.client.diagnosis.model import parse_destination
from labkit.client.selection import Selection
from labkit.views.connection.picture import describe

RUN = "docker run -d --init --stop-timeout 0 --name"
DOCKER = f"""
docker network create app
docker network create other
docker network create --internal closed
docker network create -o com.docker.network.bridge.enable_icc=false lonely
{RUN} client --network app --add-host stale:127.0.0.9 --add-host up:host-gateway busybox sleep 1d
{RUN} web --network app --network-alias pool -p 80 busybox httpd -f
docker network connect --alias site other web
{RUN} shy --network app --network-alias pool -p 80 busybox httpd -f -p 127.0.0.1:80
{RUN} far --network other busybox httpd -f
{RUN} six --network app --sysctl net.ipv6.bindv6only=1 busybox httpd -f
{RUN} old --expose 18099 busybox httpd -f
{RUN} plain busybox sleep 1d
{RUN} linked --link old:legacy busybox sleep 1d
{RUN} none --network none busybox sleep 1d
{RUN} inner --network closed busybox sleep 1d
{RUN} side --network container:web busybox sleep 1d
{RUN} onhost --network host busybox sleep 1d
{RUN} one --network lonely busybox sleep 1d
{RUN} two --network lonely busybox httpd -f
{RUN} frozen --network app busybox httpd -f
{RUN} halted --network app busybox httpd -f
{RUN} gone --network app busybox false
docker wait gone
docker exec halted sh -c 'until nc 127.0.0.1 80 </dev/null; do :; done; killall -STOP httpd'
"""
DOCKER_CASES = """
client web:80 | - | accepted
client http://web.app/missing | - | 404
client wbe:80 | name | did you mean web
client pol:80 | name | did you mean pool
client site:80 | name | alias site
client far:80 | name | no shared network
client <far>:80 | network | not on that network
client web:81 | listener | :80, not on port 81
client web:<web_port> | listener | publishes on the host
client web:80/udp | listener | for TCP
client shy:80 | listener | 127.0.0.1:80
client shy:81 | listener | not on port 81. The server must also listen on 0.0.0.0
client six:80 | listener | IPv6 only
client pool:80 | listener | 1 of 2
client localhost:80 | listener | that container itself
client stale:80 | listener | /etc/hosts
client gone:80 | name | exited with code 1
client http://halted | process | signal
client side:80 | name | network of web
client up:<web_port> | - |
client up:18099 | published port | EXPOSE
client host.docker.internal:80 | name | host-gateway
client example.com:443 | ? | leave the lab
gone web:80 | source | exited
side localhost:80 | - |
side localhost:81 | listener | web or side listens
side client:80 | listener | no process
plain old:80 | name | default bridge
plain <old>:80 | - |
linked legacy:80 | - |
none web:80 | network | none
inner example.com:443 | network | internal
onhost web:80 | name | host’s network
onhost <far>:80 | - |
one two:80 | network | enable_icc
browser http://localhost:<web_port> | - | 404
browser localhost:<shy_port> | listener | 127.0.0.1:80
browser localhost:18099 | published port | EXPOSE
browser localhost:<web_port>/udp | published port | publishes port <web_port>/udp
browser web:80 | name | only for containers
"""

COMPOSE = """
services:
  till: {image: busybox, command: httpd -f, stop_grace_period: 0s}
  till2: {image: busybox}
  far: {image: busybox, profiles: [debug]}
"""
COMPOSE_CASES = """
till till2:80 | name | defines the service till2, but it has no container
till far:80 | name | has a profile
till store_till_1:80 | name | did you mean till?
"""

CREATE = "docker --context manager-1 service create -q --init --stop-grace-period 0s --name"
ON = "--constraint node.hostname=="
MESH = "-p 18097:80 -p 18096:81"
UNHEALTHY = "--health-cmd false --health-interval 1h"
SWARM = f"""
docker --context manager-1 network create -d overlay front
docker --context manager-1 network create -d overlay back
{CREATE} idle -d --network front --replicas 0 busybox httpd -f
{CREATE} nowhere -d --network front {ON}absent busybox httpd -f
{CREATE} sick -d --network name=front,alias=ill {ON}manager-1 {UNHEALTHY} busybox httpd -f
{CREATE} hidden -d --network back busybox httpd -f
{CREATE} quiet -d --network front --endpoint-mode dnsrr busybox httpd -f -p 127.0.0.1:80
{CREATE} edge -d {ON}worker-1 -p mode=host,published=18098,target=80 busybox httpd -f
{CREATE} api -d --network name=front,alias=rest {ON}worker-1 {MESH} busybox httpd -f
{CREATE} caller --network front {ON}manager-1 busybox sleep 1d
"""
SWARM_CASES = """
caller api:80 | - |
caller.1 tasks.api:80 | - |
caller rest:80 | - |
caller api:18097 | listener | publishes on the host
caller apis:80 | name | did you mean api
caller idle:80 | tasks | 0 replicas
caller nowhere:80 | tasks | constraints
caller sick:80 | tasks | health check
caller ill:80 | tasks | health check
caller hidden:80 | name | no shared network
caller quiet:80 | listener | 127.0.0.1:80
caller <worker-1>:18098 | - |
caller <manager-1>:18098 | published port | host mode
caller <manager-1>:18097 | - |
browser localhost:18098 | published port | host mode
browser http://localhost:18097 | - |
browser localhost:18096 | listener | not on port 81
"""


def _object(kind: str, name: str, spec: Any, version: str = "v1") -> Any:
    namespace, _, name = name.rpartition("/")
    metadata = {"name": name, "namespace": namespace or "default", "labels": {"app": name}}
    return {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec}


def _pod(name: str, port: str = "8080", probe: Any = None, **spec: Any) -> Any:
    script = f"echo served > /index.html; exec httpd -f -p {port}"
    container = {"name": "main", "image": "busybox", "command": ["sh", "-c", script]}
    ports = {"ports": [{"name": "http", "containerPort": 8080}], "readinessProbe": probe}
    spec |= {"containers": [container | ports], "terminationGracePeriodSeconds": 0}
    return _object("Pod", name, spec)


def _service(name: str, app: str, target: int | str = 8080, **spec: Any) -> Any:
    ports = [{"port": 80, "targetPort": target}]
    return _object("Service", name, {"selector": {"app": app}, "ports": ports, **spec})


def _policy(name: str, app: str, **rules: Any) -> Any:
    spec = {"podSelector": {"matchLabels": {"app": app}}, "policyTypes": [*map(str.title, rules)]}
    return _object("NetworkPolicy", name, spec | rules, "networking.k8s.io/v1")


def _ingress(name: str, service: str, port: int = 80, path: str = "/", **spec: Any) -> Any:
    backend = {"service": {"name": service, "port": {"number": port}}}
    paths = [{"path": path, "pathType": "Prefix", "backend": backend}]
    spec["rules"] = [{"host": f"{name}.test", "http": {"paths": paths}}]
    return _object("Ingress", name, spec, "networking.k8s.io/v1")


def _route(name: str, service: str, port: int = 80, **parent: str) -> Any:
    rules = [{"backendRefs": [{"name": service, "port": port}]}]
    spec = {
        "parentRefs": [{"name": "gate", **parent}],
        "hostnames": [f"{name}.test"],
        "rules": rules,
    }
    return _object("HTTPRoute", name, spec, "gateway.networking.k8s.io/v1")


_FROM_SHOP = [{"podSelector": {"matchLabels": {"app": "shop"}}}]
KUBERNETES = [
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "prod"}},
    *map(_pod, ("visitor", "bank", "mute", "prod/caged")),
    _pod("shop", hostname="first", subdomain="direct"),
    _pod("local", "127.0.0.1:8080", dnsPolicy="Default"),
    _pod("late", probe={"tcpSocket": {"port": 81}}),
    _service("shop", "shop", "http", type="NodePort"),
    _service("bank", "bank", type="NodePort"),
    _service("local", "local"),
    _service("late", "late"),
    _service("shop-typo", "shpo"),
    _service("number", "shop", 80),
    _service("named", "shop", "web"),
    _service("direct", "shop", clusterIP="None"),
    _service("empty", "late", clusterIP="None"),
    _service("prod/remote", "caged"),
    _service("alias", "", type="ExternalName", externalName="shop.default.svc.cluster.local"),
    _service("short", "", type="ExternalName", externalName="shop"),
    _policy("moat", "bank", ingress=[{"from": _FROM_SHOP, "ports": [{"port": "http"}]}]),
    _policy("gag", "mute", egress=[{"to": _FROM_SHOP}]),
    _policy("prod/cage", "caged", egress=[{"ports": [{"port": 53, "protocol": "UDP"}]}]),
]
KUBERNETES_CASES = """
visitor http://shop | - | 200
visitor alias:80 | - |
visitor remote.prod:80 | - |
visitor first.direct:8080 | - |
visitor kubernetes:443 | - |
shop bank:80 | - |
shop shop.default:80 | - |
bank bank.default:80 | ingress policy | moat
bank bank:80 | listener | /etc/hosts
visitor <node>:<shop_node_port> | - |
visitor <node>:<bank_node_port> | ingress policy | moat
visitor <node>:29999 | node port | nodePort
visitor shpo:80 | name | did you mean shop
visitor mute:8080 | name | is a Pod
visitor remote:80 | name | remote.prod
visitor shop.svc.cluster.local:80 | name | shop.default.svc.cluster.local
visitor short:80 | name | ExternalName
visitor second.direct:8080 | name | no Pod second
visitor empty:8080 | name | readiness
visitor direct:80 | listener | headless
visitor shop:8080 | Service | only 80/TCP
visitor shop:80/udp | Service | 80/UDP
visitor shop-typo:80 | endpoints | app=shpo, matches no Pod; a Pod has the similar label app=shop
visitor late:80 | endpoints | readiness probe (port 81
visitor named:80 | endpoints | named ports: http
visitor number:80 | listener | :8080, not on port 80
visitor local:80 | listener | 127.0.0.1:8080
visitor localhost:80 | listener | this Pod itself
visitor bank:80 | ingress policy | moat
mute number:80 | DNS | gag
local shop:80 | name | dnsPolicy Default
prod:caged bank.default:80 | egress policy | cage
browser http://localhost:<shop_port> | - | 200
browser localhost:<bank_port> | ingress policy | moat
"""

_LISTENERS = [{"name": "http", "port": 18095, "protocol": "HTTP", "hostname": "*.test"}]
_GATEWAY = {"gatewayClassName": "nginx", "listeners": _LISTENERS}
ROUTES = [
    _ingress("good", "shop"),
    _ingress("path", "shop", path="/cart"),
    _ingress("port", "shop", 8080),
    _ingress("class", "shop", ingressClassName="traefik"),
    _ingress("deep", "number"),
    _ingress("guarded", "bank"),
    _object("Gateway", "gate", _GATEWAY, "gateway.networking.k8s.io/v1"),
    _route("good", "shop"),
    _route("port", "shop", 8080),
    _route("section", "shop", sectionName="web"),
    _route("deep", "late"),
]
_NGINX = "ingress-nginx-controller.ingress-nginx"
ROUTE_CASES = f"""
visitor {_NGINX} good.test | - | 200
visitor {_NGINX} other.test | Ingress | the host other.test
visitor {_NGINX}/carts path.test | Ingress | path.test/cart
visitor {_NGINX} port.test | Ingress | no port 8080
visitor {_NGINX} class.test | Ingress | traefik
visitor {_NGINX} deep.test | listener | targetPort
visitor {_NGINX} guarded.test | ingress policy | moat
visitor gate-nginx:18095 good.test | - | 200
visitor gate-nginx:18095 good.example | Gateway | *.test
visitor gate-nginx:18095 port.test | HTTPRoute | no TCP port 8080
visitor gate-nginx:18095 section.test | HTTPRoute | NoMatchingParent
visitor gate-nginx:18095 deep.test | endpoints | readiness
browser localhost:<gate-nginx_port> good.test | - | 200
"""

CALLS = {
    "gateway": "storefront accounts",
    "storefront": "catalog cart checkout recommendations",
    "checkout": "cart payments shipping notifications",
    "recommendations": "catalog",
    "accounts": "database",
    "catalog": "database",
    "cart": "cache",
    **dict.fromkeys(("payments", "shipping", "notifications", "database", "cache"), ""),
}


def twelve_services() -> tuple[Any, list[Any]]:
    """Return an application with three failing connections, for Compose and for Kubernetes."""
    services: dict[str, Any] = {}
    objects: list[Any] = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "mall"}}]
    for name, calls in CALLS.items():
        command = ["httpd", "-f", "-p", {"payments": "127.0.0.1:80", "cache": "81"}.get(name, "80")]
        variables = {f"{other.upper()}_URL": f"http://{other}" for other in calls.split()}
        variables |= {"DB_HOST": "databse"} if name == "shipping" else {}
        common = {"image": "busybox", "command": command}
        services[name] = common | {"environment": variables, "init": True}
        env = [{"name": key, "value": value} for key, value in variables.items()]
        pod = {"containers": [{"name": "main", "env": env, **common}]}
        spec = {**pod, "terminationGracePeriodSeconds": 0}
        template = {"metadata": {"labels": {"app": name}}, "spec": spec}
        deployment = {"selector": {"matchLabels": {"app": name}}, "template": template}
        objects.append(_object("Deployment", f"mall/{name}", deployment, "apps/v1"))
        objects.append(_service(f"mall/{name}", name, 80))
    services["gateway"]["ports"] = ["80"]
    return {"services": services}, objects


def mismatch(case: str) -> str:
    """Return the diagnosis of a case if it is not the expected one."""
    question, hop, text = (part.strip() for part in case.split("|"))
    source, destination, *host = question.split()
    namespace, _, source = source.rpartition(":")
    to = parse_destination(destination)._replace(host_header="".join(host))
    result = diagnose(source, to, namespace=namespace, selection=Selection.from_environment())
    decisive = result.failure or result.hops[-1]
    actual = {"ok": "-", "unknown": "?", "failed": decisive.name}[decisive.status]
    is_right = (
        hop in (actual, "*") and text in decisive.finding and "contradicts" not in describe(result)
    )
    return "" if is_right else f"{case}\n{describe(result)}\n"


def check(table: str, values: dict[str, str], timeout_s: float = 15) -> None:
    """Require every case to hold, once the servers have started."""
    for name, value in values.items():
        table = table.replace(f"<{name}>", value)
    pending = dict.fromkeys(table.strip().splitlines(), "")

    def settled() -> bool:
        for case in list(pending):
            pending[case] = mismatch(case)
            if not pending[case]:
                del pending[case]
        return not pending

    if not wait_until(settled, timeout_s, every_s=1):
        pytest.fail("\n".join(pending.values()), pytrace=False)
