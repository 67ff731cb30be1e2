"""The requirements, waits and outcomes of chapter 17, and the answers that test them."""

import json
import re
import shlex
from collections.abc import Iterator
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Premise,
    Verdict,
    Wait,
    dig,
    expect,
    expect_available,
    expect_equal,
    expect_in,
    expect_object,
    expect_output,
    selector_matches,
)

chapter = Chapter()
chapter.retire("e3a0e081")
chapter.retire("20fc9c91 56416080 6eea77c8")
chapter.retire("75226619")
chapter.retire(
    "07b0f0cb 0a84a56c 17d79127 28735c29 5525b310 58da9b39 68572ed4 6e83b260 720fdcaa 733d4a9a "
    "9c2252d5 b93f6e15 c5a977b6"
)
chapter.retire("c8653c88 cd58f03c cea75c6d d6f51603")
chapter.retire("9884d378 b1ae48aa baefd31b")
chapter.retire("031bdc43 08fd51d1 20189501 419f07f3 d39d6576")
chapter.retire("3c18b4bb 5c6ffa4a")
chapter.retire("756984dc")
chapter.retire("13e90f1c")
chapter.retire("c0c0f787")
chapter.retire("6594c6fc")
chapter.retire("26fc54a7 5d17e0a2 acfcb881 c067284e f776f368")

POLICIES = "networkpolicies.networking.k8s.io"


def for_namespace(name: str) -> Wait:
    """A new namespace accepts Pods only when it has its ServiceAccount."""
    return Wait("the namespace", f"kubectl -n {name} get serviceaccounts", until="^default")


def ports_of(world: Attempt, service: str) -> dict[int, Any]:
    return {
        port["port"]: port for port in world.object("services", service)["spec"].get("ports", [])
    }


def prices_labels(world: Attempt) -> Any:
    return world.object("deployments.apps", "prices")["spec"]["template"]["metadata"]["labels"]


def expect_prices(world: Attempt, client: str, address: str) -> Verdict:
    return expect_available(
        lambda argv: world.run(f"kubectl exec {client} -- {shlex.join(argv)}"),
        f"http://{address}/hostname",
        "prices-",
    )


def peers_of(policy: Any) -> list[Any]:
    """Return the sources that a policy admits. A rule without `from` admits every address."""
    peers: list[Any] = []
    for rule in policy["spec"].get("ingress", []):
        peers += rule.get("from") or [{"ipBlock": {"cidr": "0.0.0.0/0"}}]
    return peers


def admitted_by(world: Attempt, peer: Any) -> set[str]:
    """Return the namespaces or addresses from which a peer admits anything, also in future."""
    if "ipBlock" in peer:
        return {peer["ipBlock"]["cidr"]}
    if "namespaceSelector" not in peer:
        return {"default"}
    selector, label = peer["namespaceSelector"], "kubernetes.io/metadata.name"
    names = [
        "any new namespace",
        *(item["metadata"]["name"] for item in world.objects("namespaces", "")),
    ]
    names += selector.get("matchLabels", {}).values()
    for expression in selector.get("matchExpressions", []):
        names += expression.get("values", [])
    return {name for name in names if selector_matches(selector, {label: name})}


FOR_TWO_SERVERS = Wait(
    "two Pods of prices to be ready",
    "kubectl get pods -l app=prices -o jsonpath={..deletionTimestamp}{..containerStatuses..ready}",
    until="^true true$",
)


# -- Part 17.1 ------------------------------------------------------------------------------------


SERVICE = """apiVersion: v1
kind: Service
metadata: {name: prices}
spec:
  selector: {app: prices}
  ports: [{port: 80, targetPort: 8080}]"""

step = chapter.step(
    "Task 17.1",
    hint="Begin with the four fields that every manifest has. `prices.yaml` shows the Pods' label "
    "and their port, and `%kubectl explain service.spec` describes the fields.",
    mistakes={
        "matchLabels": "A Service's selector has the labels directly, without `matchLabels`.",
        "containerPort": "`containerPort` is a field of a Pod. A Service uses `targetPort`.",
        "apps/v1": "A Service is in no API group: its `apiVersion` is `v1`.",
    },
    right=[
        SERVICE,
        SERVICE.replace("port: 80, targetPort: 8080", "name: web, port: 80, targetPort: http")
        + "\n  type: ClusterIP",
    ],
    failing=[
        SERVICE.replace("{app: prices}", "{matchLabels: {app: prices}}"),
        SERVICE.replace("targetPort", "containerPort"),
        SERVICE.replace("v1", "apps/v1"),
    ],
)


@step.check(
    title="a Service has the name and the port of http://prices",
    wrong=[SERVICE.replace("name: prices", "name: web"), SERVICE.replace(" 80,", " 8080,")],
)
def has_address(world: Attempt) -> Iterator[Verdict]:
    hint = "The Service's name is the host name in the address."
    yield expect_object(world, "services", "prices", hint=hint)
    hint = "`port` is the port that clients use. The Pods' port goes into `targetPort`."
    yield expect_in(80, list(ports_of(world, "prices")), hint=hint)


@step.check(
    title="it selects the prices Pods, also after a rollout",
    wrong=[
        SERVICE.replace("  selector: {app: prices}\n", ""),
        SERVICE.replace("app: prices", "run: shop"),
    ],
)
def selects_prices(world: Attempt) -> Verdict:
    selector = world.object("services", "prices")["spec"].get("selector", {})
    hint = "A Service does not find its Pods by name. It needs a `selector`."
    if selector:
        hint = "Select the servers, by the labels that the Deployment's template gives them."
    return expect(
        selector and selector.items() <= prices_labels(world).items(),
        expected="a selector with a label of the Pod template",
        found=json.dumps(selector) if selector else "no selector",
        hint=hint,
    )


@step.check(
    title="the shop gets an answer",
    wait_s=20,
    wrong=[SERVICE.replace(", targetPort: 8080", ""), SERVICE.replace("8080", "web")],
)
def prices_answers(world: Attempt) -> Iterator[Verdict]:
    target = ports_of(world, "prices")[80]["targetPort"]
    hint = "The Pods listen on another port. If you leave `targetPort` out, it equals `port`."
    if isinstance(target, str):
        hint = "A name in `targetPort` is the name of a port, and not of a container."
    yield expect(
        target in ("http", 8080),
        expected="the target port http or 8080",
        found=target,
        final=True,
        hint=hint,
    )
    yield expect_prices(world, "shop", "prices")


# %kubectl get service prices
chapter.step(
    "endpoints",
    waits=[
        Wait(
            "the Service to reach the nodes",
            "kubectl exec shop -- timeout 2 wget -qO- http://prices/hostname",
            until="^prices-",
        )
    ],
)


# What happens to the list of ready endpoints?
step = chapter.step(
    "frozen endpoint",
    waits=[
        FOR_TWO_SERVERS,
        Wait(
            "the EndpointSlice controller",
            "kubectl get endpointslices -l kubernetes.io/service-name=prices -o "
            "jsonpath={..conditions.ready}",
            until="false",
        ).before_line("%kubectl get endpointslices -l kubernetes.io/ser"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    if world.output.count("true") == world.output.count("false") == 1:
        return "the frozen Pod is removed"
    return None


# %kubectl patch service prices -p "spec: {selector: {app: price}}"
chapter.step(
    "thawed endpoint",
    premises=[
        Premise(
            "the frozen Pod",
            lambda world: (
                "deletionTimestamp" not in world.pod(str(world.variables["frozen"]))["metadata"]
            ),
        )
    ],
)

chapter.step(
    "break selector",
    waits=[
        Wait(
            "the nodes to see the change",
            "kubectl exec shop -- timeout 2 wget -qO- http://prices/hostname",
            until="refused",
        ).before_line("wget")
    ],
)


# -- Part 17.2 ------------------------------------------------------------------------------------


# %kubectl create namespace warehouse
chapter.step("second namespace", waits=[for_namespace("warehouse").before_line("run stock")])


# Gap: %kubectl exec shop -- timeout 5 wget -qO- http://____/hostname
step = chapter.step(
    "qualified name",
    hint="The full name is SERVICE.NAMESPACE.svc.cluster.local. The search line lets you omit "
    "the last three parts.",
    mistakes={
        "^warehouse": "The Service comes first, then its namespace.",
        r"^(prices|stock)(\.default.*)?$": "That name is looked up in the shop's own namespace.",
    },
    waits=[
        Wait(
            "the Service stock to answer",
            "kubectl exec shop -- timeout 2 wget -qO- http://stock.warehouse.svc.cluster.local/hostname",
            until="^stock",
        )
    ],
    right=["stock.warehouse.svc.cluster.local"],
    failing=["warehouse.stock", "stock"],
)


@step.check(title="the Pod stock answers", wrong=["prices"])
def warehouse_answers(world: Attempt) -> Verdict:
    return expect_in(
        "stock",
        world.output.splitlines(),
        hint="The full name is `SERVICE.NAMESPACE.svc.cluster.local`.",
    )


# The shop connects to the cluster IP. Which source address does the server see?
step = chapter.step(
    "source address",
    waits=[
        Wait(
            "the Service to answer",
            "kubectl exec shop -- timeout 2 wget -qO- http://prices/hostname",
            until="^prices-",
        ),
        Wait("the server's log", "kubectl logs {server}", until="/hostname").before_line(
            "kubectl logs"
        ),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    source = world.search(r"(\d+(?:\.\d+){3}).*/hostname")[1]
    owner = world.search(rf"(?m)^(shop|prices) .* {re.escape(source)} ")[1]
    return "the shop's" if owner == "shop" else "the Service's"


# packets = %lab capture pods -- kubectl exec shop -- wget -qO- http://prices/hostname
chapter.step(
    "service path",
    waits=[
        Wait(
            "the Service to answer",
            "kubectl exec shop -- timeout 2 wget -qO- http://prices/hostname",
            until="^prices-",
        )
    ],
)


chapter.step(
    "blocked request",
    waits=[
        Wait(
            "the nodes to enforce the policy",
            "kubectl exec -n warehouse stock -- timeout 2 wget -qO- http://prices.default/hostname",
            until="exit code",
        )
    ],
)


step = chapter.step(
    "Task 17.2",
    hint="Start from the policy above, and see `%kubectl explain networkpolicy.spec.ingress.from`.",
    right=[
        (
            "apiVersion: networking.k8s.io/v1\n"
            "kind: NetworkPolicy\n"
            "metadata: {name: from-warehouse}\n"
            "spec:\n"
            "  podSelector: {matchLabels: {app: prices}}\n"
            "  ingress:\n"
            "    - from:\n"
            "        - namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, "
            "operator: In, values: [warehouse]}]}\n"
            "          podSelector: {}"
        )
    ],
)


@step.check(
    title="from-warehouse selects the prices Pods, and only those",
    wrong=[
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata: {name: from-warehouse}
        spec:
          podSelector: {}
          ingress:
            - from:
                - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: warehouse}}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-warehouse
        spec:
          podSelector:
            matchExpressions: [{key: app, operator: Exists}]
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: warehouse}
        """,
    ],
)
def protects_only_prices(world: Attempt) -> Iterator[Verdict]:
    yield expect_object(
        world,
        POLICIES,
        "from-warehouse",
        hint="A policy lives in the namespace of the Pods that it protects, here `default`.",
    )
    selector = world.object(POLICIES, "from-warehouse")["spec"].get("podSelector", {})
    pods = {
        "the prices Pods": prices_labels(world),
        "the shop": {"run": "shop"},
        "any other app": {"app": "other"},
    }
    selected = [name for name, labels in pods.items() if selector_matches(selector, labels)]
    yield expect_equal(
        selected,
        ["the prices Pods"],
        hint="`spec.podSelector` selects the Pods that the policy protects.",
    )


@step.check(
    title="it admits all Pods of warehouse",
    wrong=[
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-warehouse
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: warehouse}
                  podSelector:
                    matchLabels: {app: prices}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata: {name: from-warehouse}
        spec:
          podSelector: {matchLabels: {app: prices}}
          ingress:
            - from:
                - podSelector: {}
        """,
    ],
)
def admits_warehouse(world: Attempt) -> Verdict:
    peers = peers_of(world.object(POLICIES, "from-warehouse"))
    whole = [peer for peer in peers if not any(peer.get("podSelector", {}).values())]
    hint = "Select the namespace by its label, with a `namespaceSelector` under `from`."
    if any("podSelector" in peer for peer in peers):
        hint = (
            "Select the namespace with a `namespaceSelector`, and use no `podSelector` "
            "under `from`: beside it, that admits only some Pods, and alone, only Pods "
            "of the policy's own namespace."
        )
    return expect(
        any(admitted_by(world, peer) & {"warehouse", "0.0.0.0/0"} for peer in whole),
        expected="an item of `from` for the whole namespace",
        found=json.dumps(peers),
        hint=hint,
    )


@step.check(
    title="it admits nothing else",
    wrong=[
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata: {name: from-warehouse}
        spec:
          podSelector: {matchLabels: {app: prices}}
          ingress:
            - from:
                - namespaceSelector: {}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata: {name: from-warehouse}
        spec:
          podSelector: {matchLabels: {app: prices}}
          ingress:
            - from:
                - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: warehouse}}
                - podSelector: {}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-warehouse
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: warehouse}
                - ipBlock: {cidr: 10.0.0.0/8}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-warehouse
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: warehouse}
            - ports: [{port: 8080}]
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-warehouse
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchExpressions:
                      - {key: kubernetes.io/metadata.name, operator: In, values: [warehouse, other]}
        """,
    ],
)
def admits_nothing_else(world: Attempt) -> Verdict:
    admitted = set()
    for peer in peers_of(world.object(POLICIES, "from-warehouse")):
        admitted |= admitted_by(world, peer)
    return expect_equal(
        admitted,
        {"warehouse"},
        hint="Each rule and each item of `from` admits more, and an empty selector "
        "matches everything. Use one item, which selects only `warehouse`.",
    )


@step.check(
    title="a request from the warehouse is answered",
    wait_s=15,
    wrong=[
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-warehouse
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: warehouse}
              ports: [{port: 80}]
        """
    ],
)
def answers_warehouse(world: Attempt) -> Iterator[Verdict]:
    rules = world.object(POLICIES, "from-warehouse")["spec"]["ingress"]
    ports = [port for rule in rules for port in rule.get("ports") or [{}]]
    if all(isinstance(port.get("port"), int) and "endPort" not in port for port in ports):
        numbers = [port["port"] for port in ports]
        yield expect(
            8080 in numbers,
            expected="the port 8080",
            found=numbers,
            final=True,
            hint="If the rule lists `ports`, they are the Pods' ports, not the Service's.",
        )
    yield expect_prices(world, "-n warehouse stock", "prices.default")


# -- Part 17.3 ------------------------------------------------------------------------------------


# port = labkit.free_port("prices")
chapter.step(
    "port forward",
    waits=[
        Wait(
            "the tunnel", "curl -s -m 5 http://127.0.0.1:{port}/hostname", until="^prices-"
        ).before_line("!curl")
    ],
)


# %kubectl patch service prices -p "spec: {type: NodePort}"
chapter.step(
    "node port",
    waits=[
        Wait("the port to open", "lab kube service prices", until="^http").before_line("%lab open")
    ],
)


chapter.step(
    "request each node",
    waits=[
        Wait(
            "the nodes to open the port",
            "kubectl exec shop -- timeout 5 wget -qO- http://{node_1}:{node_port}/hostname",
            until="^prices-",
        ).before_line("kubectl exec"),
        Wait(
            "the nodes to open the port",
            "kubectl exec shop -- timeout 5 wget -qO- http://{node_2}:{node_port}/hostname",
            until="^prices-",
        ).before_line("kubectl exec"),
    ],
)


# You send 40 requests to the Service over one connection. How many of its two Pods answer?
step = chapter.step(
    "keep-alive",
    waits=[
        Wait(
            "the Service to answer",
            "kubectl exec shop -- timeout 2 wget -qO- http://prices/hostname",
            until="^prices-",
        )
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    return {1: "one", 2: "both"}.get(len(re.findall(r"'prices-\S+': \d+", world.output)))


# %kubectl patch service prices -p "spec: {type: LoadBalancer}"
chapter.step(
    "load balancer",
    waits=[
        Wait(
            "the load balancer", "kubectl get service prices", until=r"LoadBalancer +\S+ +\d"
        ).before_line("get service")
    ],
)


chapter.step(
    "refused stock",
    waits=[
        for_namespace("warehouse").before_line("kubectl apply"),
        Wait("the cluster to act", "kubectl -n warehouse get pod stock", until="1/1").before_line(
            "wget"
        ),
        Wait(
            "the nodes to see the Service",
            "kubectl exec shop -- timeout 2 wget -qO- http://stock",
            until="refused",
        ).before_line("wget"),
    ],
)

STOCK_LABEL = re.compile(r'app(=|"?: "?)stock')

# The name exists, but the Service has no endpoints. What is your guess?
step = chapter.step(
    "find stock",
    hint="Add two flags to `get pods`: one for all namespaces, and one that shows the labels.",
    right=["-n warehouse get pods --show-labels", "describe pod stock -n warehouse"],
)


@step.check(
    title="the output shows the Pod stock and its labels",
    wrong=["get pods --show-labels", "get pods -A"],
)
def shows_stock(world: Attempt) -> Iterator[Verdict]:
    yield expect(
        "stock" in world.output and "Running" in world.output,
        expected="the Pod stock",
        found="no such Pod in the output",
        hint="Without `-A` or `-n`, `get pods` lists only the namespace `default`.",
    )
    yield expect(
        STOCK_LABEL.search(world.output),
        expected="its labels",
        found="none",
        hint="Add `--show-labels`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    # With -n, the namespace is in the command and not in the table.
    texts = [world.output, *(command for command, _ in world.statuses)]
    if STOCK_LABEL.search(world.output) and any("warehouse" in text for text in texts):
        return "the Pod is in another namespace"
    return None


EXPOSE_STOCK = "%kubectl -n warehouse expose pod stock --port 80"

step = chapter.step(
    "Task 17.3",
    hint="Correct `stock.yaml` and apply it, or use `%kubectl expose`, which also takes `--type`.",
    right=["%kubectl -n warehouse apply -f stock.yaml"],
)


@step.check(
    title="stock is a NodePort Service in the Pod's namespace",
    wrong=["%kubectl apply -f stock.yaml", f"{EXPOSE_STOCK} --target-port 8080"],
)
def stock_has_node_port(world: Attempt) -> Iterator[Verdict]:
    hint = "`-n`, or `metadata.namespace`, chooses the namespace of a new object."
    yield expect_object(world, "services", "stock", "warehouse", hint=hint)
    spec = world.object("services", "stock", "warehouse")["spec"]
    yield expect_equal(spec["type"], "NodePort", hint="Set the Service's type.")


@step.check(
    title="the Pod answers at its node port", wait_s=15, wrong=[f"{EXPOSE_STOCK} --type NodePort"]
)
def stock_answers(world: Attempt) -> Iterator[Verdict]:
    port = world.object("services", "stock", "warehouse")["spec"]["ports"][0]
    hint = "Clients use the port, and the Pod listens on the target port."
    yield expect_equal(
        f"{port['port']} to {port['targetPort']}", "80 to 8080", hint=hint, final=True
    )
    url = f"http://{world.read('lab kube ip kube-1')}:{port['nodePort']}/hostname"
    yield expect_output(world.run(f"kubectl exec shop -- timeout 2 wget -qO- {url}"), "stock")


# -- Part 17.4 ------------------------------------------------------------------------------------


# %kubectl wait --for=condition=Programmed gateway/public --timeout=120s
chapter.step(
    "gateway",
    waits=[
        Wait(
            "the Gateway's port to open", "lab kube service public-nginx", until="^http:"
        ).before_line("%lab kube service")
    ],
)


# !curl -s -m 5 -H "Host: shop.test" {url}/
chapter.step(
    "host route",
    waits=[
        Wait(
            "the controller to load the rules",
            'curl -s -m 5 -H "Host: shop.test" {url}/hostname',
            until="^shop",
        ),
        Wait(
            "both Services to answer",
            'curl -s -m 5 -H "Host: shop.test" {url}/prices/hostname',
            until="^prices-",
        ),
    ],
)


# %kubectl scale deployment prices --replicas 0
chapter.step(
    "no backends",
    waits=[
        # While nginx reloads, its old worker still accepts some connections, and answers 502.
        Wait(
            "the controller to notice",
            'for i in 1 2 3 4 5 6 7 8; do curl -si -m 5 -H "Host: shop.test" {url}/prices; '
            "sleep 0.1; done",
            until="^HTTP/1.1 503",
            count=8,
        ).before_line('!curl -si -m 5 -H "Host: shop.test" {url}/prices')
    ],
)


# %kubectl apply -f ingress.yaml
chapter.step(
    "ingress",
    waits=[
        Wait(
            "the controller's port to open",
            "lab kube service ingress-nginx/ingress-nginx-controller",
            until="^http:",
        ).before_line("%lab kube service"),
        Wait(
            "the controller to load the rule",
            'curl -s -m 5 -H "Host: prices.test" {ingress_urls[0]}/hostname',
            until="^prices-",
        ).before_line("!curl"),
    ],
)


INGRESS_RULES = (
    "rules: [{host: shop.test, http: {paths: [{path: /, pathType: Prefix, "
    "backend: {service: {name: shop, port: {number: 80}}}}]}}]"
)

step = chapter.step(
    "Task 17.4",
    hint="Start from the Ingress `prices`, or see `%kubectl explain ingress.spec.rules`.",
    mistakes={"PathPrefix|backendRefs|hostnames": "That word belongs to an HTTPRoute."},
    right=[INGRESS_RULES],
    failing=[INGRESS_RULES.replace("Prefix", "PathPrefix")],
)


def ingress_rules(world: Attempt) -> Any:
    return world.object("ingresses.networking.k8s.io", "shop")["spec"].get("rules", [])


@step.check(
    title="the Ingress shop serves the host shop.test",
    wrong=[INGRESS_RULES.replace("host: shop.test, ", "")],
)
def ingress_has_host(world: Attempt) -> Verdict:
    hosts = {rule.get("host", "every host") for rule in ingress_rules(world)}
    return expect_equal(
        hosts, {"shop.test"}, hint="`host` and `http` belong to the same item of `rules`."
    )


@step.check(
    title="the Service shop answers at every path",
    wait_s=30,
    wrong=[INGRESS_RULES.replace("Prefix", "Exact"), INGRESS_RULES.replace("80", "8080")],
)
def ingress_serves_every_path(world: Attempt) -> Iterator[Verdict]:
    # Read the rules too: for a moment, the proxy may still have those of an earlier attempt.
    backends, prefixes = set(), []
    for rule in ingress_rules(world):
        for path in dig(rule, "http", "paths", default=[]):
            service = path["backend"].get("service")
            backends.add(f"{dig(service, 'name')}:{dig(service, 'port', 'number')}")
            if path["pathType"] != "Exact":
                prefixes.append(path.get("path", "/"))
    hint = "A backend has the Service's name and `port`, not the Pod's."
    yield expect_equal(backends, {"shop:80"}, hint=hint, final=True)
    yield expect(
        "/" in prefixes,
        expected="every path",
        found="only some",
        hint="Every path has the `Prefix` `/`.",
        final=True,
    )
    url = world.read("lab kube service ingress-nginx/ingress-nginx-controller").split()[0]
    yield expect_output(world.run(f'curl -sS -m 5 -H "Host: shop.test" {url}/hostname'), "shop")


# -- Part 17.5 ------------------------------------------------------------------------------------


chapter.step(
    "warehouse again",
    waits=[
        for_namespace("warehouse").before_line("run stock"),
        Wait(
            "the Service stock to answer",
            "kubectl exec shop -- timeout 2 wget -qO- http://stock.warehouse/hostname",
            until="^stock",
        ).after_cell(),
    ],
)


# The shop requests one page from `stock.warehouse.svc.cluster.local`. How many DNS queries does …
step = chapter.step(
    "dns queries",
    waits=[
        Wait(
            "the DNS server to begin its log",
            "kubectl exec shop -- wget -qO- http://prices/ready && "
            "kubectl -n kube-system logs -l k8s-app=kube-dns",
            until="NOERROR",
            timeout_s=90,
        ).before_line("%kubectl exec shop"),
        Wait(
            "the log", "kubectl -n kube-system logs -l k8s-app=kube-dns", until="warehouse.*NOERROR"
        ).before_line("logs -l"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    queries = re.findall(r" IN stock\.warehouse\.", world.output)
    return "eight or more" if len(queries) >= 8 else None


# Gap: value: ____
step = chapter.step(
    "ndots",
    hint="Count the dots in both names. The endings come first for a name with fewer dots than "
    "`ndots`.",
    mistakes={r"^\d+$": "The value is text, so write it in quotes."},
    right=["'2'"],
    failing=["2"],
)


def tuned_ndots(world: Attempt) -> int:
    value = dig(world.object("pods", "tuned"), "spec", "dnsConfig", "options", 0, "value")
    return int(value) if str(value).isdecimal() else 1


@step.check(title="api.example.com is first tried as it is", wrong=['"3"'])
def skips_endings(world: Attempt) -> Verdict:
    ndots = tuned_ndots(world)
    return expect(
        ndots <= 2,
        expected="no endings for a name with two dots",
        found=f"endings for every name with fewer than {ndots}",
    )


@step.check(title="stock.warehouse is first tried with the endings", wrong=['"1"'])
def keeps_endings(world: Attempt) -> Verdict:
    return expect(
        tuned_ndots(world) > 1,
        expected="endings for a name with one dot",
        found="it is tried as it is",
        hint="Some programs, such as this `wget`, then never try the endings.",
    )


# %kubectl exec tuned -- wget -qO- http://prices.default.svc.cluster.local/hostname
chapter.step(
    "fewer queries",
    waits=[
        Wait("the Pod to start", "kubectl get pod tuned", until="Running"),
        Wait(
            "the log", "kubectl -n kube-system logs -l k8s-app=kube-dns", until="{client}:.*AAAA"
        ).before_line("logs -l"),
    ],
)


ALIAS = "%kubectl -n warehouse create service externalname prices --external-name"
FULL_NAME = "prices.default.svc.cluster.local"

step = chapter.step(
    "Task 17.5",
    hint="Which full name does `stock` look up when it asks for `prices`? Something must exist "
    "under that name.",
    right=[
        f"""
        %%kubectl apply -f -
        apiVersion: v1
        kind: Service
        metadata: {{name: prices, namespace: warehouse}}
        spec: {{type: ExternalName, externalName: {FULL_NAME}.}}
        """
    ],
)


@step.check(
    title="the name prices exists for stock",
    wrong=[f"%kubectl create service externalname alias --external-name {FULL_NAME}"],
)
def has_local_name(world: Attempt) -> Verdict:
    hint = "A short name is looked up in the client's own namespace."
    return expect_object(world, "services", "prices", "warehouse", hint=hint)


@step.check(
    title="it follows your Service, and not particular Pods",
    hint=(
        "One of the four types of Service has no selector.",
        "The target of an alias may be any name in DNS, also that of another Service.",
        "`%kubectl create service externalname --help` has an example.",
    ),
    wrong=["%kubectl -n warehouse create service clusterip prices --tcp 80:8080"],
)
def is_alias(world: Attempt) -> Verdict:
    spec = world.object("services", "prices", "warehouse")["spec"]
    hint = "A list of addresses is out of date after the next rollout."
    if spec.get("selector"):
        hint = "A selector finds only Pods in the Service's own namespace."
    return expect(
        spec["type"] == "ExternalName",
        expected="a Service that stands for another name",
        found=f"one of the type {spec['type']}",
        hint=hint,
    )


@step.check(
    title="a prices Pod answers stock",
    wait_s=15,
    hint="The full name is `SERVICE.NAMESPACE.svc.cluster.local`.",
    wrong=[f"{ALIAS} prices.default"],
)
def answers_stock(world: Attempt) -> Iterator[Verdict]:
    target = world.object("services", "prices", "warehouse")["spec"]["externalName"]
    yield expect(
        target.rstrip(".").endswith(".svc.cluster.local"),
        expected="the full name of a Service",
        found=target,
        final=True,
        hint="The DNS server follows the alias, and it does not add the endings of `search`.",
    )
    yield expect_prices(world, "-n warehouse stock", "prices")
