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
    other_sources,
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


def expect_target_port(world: Attempt, service: str, port: int, hint: str) -> Verdict:
    target = dig(ports_of(world, service).get(port), "targetPort")
    return expect(
        target in ("http", 8080),
        expected="the target port http or 8080",
        found=target,
        look=f"%kubectl describe service {service}",
        hint=hint,
    )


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


# Gap: targetPort: http
step = chapter.step(
    "target port",
    hint="See `%kubectl explain service.spec.ports`. The Deployment shows the port on which the "
    "Pods listen.",
    mistakes={
        r"\b80$": "Clients use port 80, but the Pods listen on another port.",
        "containerPort": "`containerPort` is a field of a Pod. A Service uses `targetPort`.",
    },
    right=["targetPort: 8080"],
    failing=["containerPort: 8080"],
)


@step.check(
    title="the Service forwards to the port on which the Pods listen", wrong=["targetPort: 80"]
)
def prices_targets_pods(world: Attempt) -> Verdict:
    return expect_target_port(
        world,
        "prices",
        80,
        hint="The Deployment shows the port on which the Pods listen.",
    )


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


# %kubectl create namespace bakery
chapter.step("second namespace", waits=[for_namespace("bakery").before_line("run rolls")])


# Gap: %kubectl exec shop -- timeout 5 wget -qO- http://____/hostname
step = chapter.step(
    "qualified name",
    hint="The full name is SERVICE.NAMESPACE.svc.cluster.local. The search line lets you omit "
    "the last three parts.",
    mistakes={
        "^bakery": "The Service comes first, then its namespace.",
        r"^prices(\.default.*)?$": "That is the Service in the shop's own namespace, default.",
    },
    waits=[
        Wait(
            "the bakery's Service to answer",
            "kubectl exec shop -- timeout 2 wget -qO- http://prices.bakery.svc.cluster.local/hostname",
            until="^rolls",
        )
    ],
    right=["prices.bakery.svc.cluster.local"],
    failing=["bakery.prices"],
)


@step.check(title="the bakery's Pod answers", wrong=["prices"])
def bakery_answers(world: Attempt) -> Verdict:
    return expect_in(
        "rolls",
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
    "replaced endpoint",
    waits=[
        FOR_TWO_SERVERS,
        Wait(
            "the new Pod to be ready",
            "kubectl get pods -l app=prices",
            until="1/1 +Running",
            count=2,
        ).after_cell(),
    ],
)


# Gap: run: shop
step = chapter.step(
    "network policy",
    hint="`%kubectl get pod shop --show-labels` shows the label.",
    mistakes={
        "=": "In YAML, write KEY: VALUE.",
        "app:|name:": "The shop does not have this label, so the policy would block it, too.",
    },
    failing=["run=shop"],
)


@step.check(
    title="the policy admits the shop and no other Pod",
    wrong=[
        "app: shop",
        "run: shop\n        - namespaceSelector: {}",
        "run: shop\n          namespaceSelector: {}",
    ],
)
def admits_only_shop(world: Attempt) -> Iterator[Verdict]:
    shop = world.object("pods", "shop")
    selector = dig(peers_of(world.object(POLICIES, "prices")), 0, "podSelector", default={})
    yield expect(
        selector_matches(selector, shop["metadata"]["labels"]),
        expected="a selector that matches the shop",
        found=selector,
        hint="`%kubectl get pod shop --show-labels` shows the label.",
    )
    others = other_sources(world, world.ready_pods("prices")[0], 8080, [shop])
    yield expect(not others, expected="only the shop", found=f"also {'; '.join(others)}")


chapter.step(
    "blocked request",
    waits=[
        Wait(
            "the nodes to enforce the policy",
            "kubectl exec -n bakery rolls -- timeout 2 wget -qO- http://prices.default/hostname",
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
            "metadata: {name: from-bakery}\n"
            "spec:\n"
            "  podSelector: {matchLabels: {app: prices}}\n"
            "  ingress:\n"
            "    - from:\n"
            "        - namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, "
            "operator: In, values: [bakery]}]}\n"
            "          podSelector: {}"
        )
    ],
)


@step.check(
    title="from-bakery selects the prices Pods, and only those",
    wrong=[
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata: {name: from-bakery}
        spec:
          podSelector: {}
          ingress:
            - from:
                - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: bakery}}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-bakery
        spec:
          podSelector:
            matchExpressions: [{key: app, operator: Exists}]
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: bakery}
        """,
    ],
)
def protects_only_prices(world: Attempt) -> Iterator[Verdict]:
    yield expect_object(
        world,
        POLICIES,
        "from-bakery",
        hint="A policy lives in the namespace of the Pods that it protects, here `default`.",
    )
    selector = world.object(POLICIES, "from-bakery")["spec"].get("podSelector", {})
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
    title="it admits all Pods of bakery",
    wrong=[
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-bakery
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: bakery}
                  podSelector:
                    matchLabels: {app: prices}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata: {name: from-bakery}
        spec:
          podSelector: {matchLabels: {app: prices}}
          ingress:
            - from:
                - podSelector: {}
        """,
    ],
)
def admits_bakery(world: Attempt) -> Verdict:
    peers = peers_of(world.object(POLICIES, "from-bakery"))
    whole = [peer for peer in peers if not any(peer.get("podSelector", {}).values())]
    hint = "Select the namespace by its label, with a `namespaceSelector` under `from`."
    if any("podSelector" in peer for peer in peers):
        hint = (
            "Select the namespace with a `namespaceSelector`, and use no `podSelector` "
            "under `from`: beside it, that admits only some Pods, and alone, only Pods "
            "of the policy's own namespace."
        )
    return expect(
        any(admitted_by(world, peer) & {"bakery", "0.0.0.0/0"} for peer in whole),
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
        metadata: {name: from-bakery}
        spec:
          podSelector: {matchLabels: {app: prices}}
          ingress:
            - from:
                - namespaceSelector: {}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata: {name: from-bakery}
        spec:
          podSelector: {matchLabels: {app: prices}}
          ingress:
            - from:
                - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: bakery}}
                - podSelector: {}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-bakery
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: bakery}
                - ipBlock: {cidr: 10.0.0.0/8}
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-bakery
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: bakery}
            - ports: [{port: 8080}]
        """,
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-bakery
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchExpressions:
                      - {key: kubernetes.io/metadata.name, operator: In, values: [bakery, dairy]}
        """,
    ],
)
def admits_nothing_else(world: Attempt) -> Verdict:
    admitted = set()
    for peer in peers_of(world.object(POLICIES, "from-bakery")):
        admitted |= admitted_by(world, peer)
    return expect_equal(
        admitted,
        {"bakery"},
        hint="Each rule and each item of `from` admits more, and an empty selector "
        "matches everything. Use one item, which selects only `bakery`.",
    )


@step.check(
    title="a request from the bakery is answered",
    wait_s=15,
    wrong=[
        """
        apiVersion: networking.k8s.io/v1
        kind: NetworkPolicy
        metadata:
          name: from-bakery
        spec:
          podSelector:
            matchLabels: {app: prices}
          ingress:
            - from:
                - namespaceSelector:
                    matchLabels: {kubernetes.io/metadata.name: bakery}
              ports: [{port: 80}]
        """
    ],
)
def answers_bakery(world: Attempt) -> Iterator[Verdict]:
    rules = world.object(POLICIES, "from-bakery")["spec"]["ingress"]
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
    yield expect_prices(world, "-n bakery rolls", "prices.default")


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
    "refused milk",
    waits=[
        for_namespace("dairy").before_line("kubectl apply"),
        Wait("the cluster to act", "kubectl -n dairy get pod milk", until="1/1").before_line(
            "wget"
        ),
        Wait(
            "the nodes to see the Service",
            "kubectl exec shop -- timeout 2 wget -qO- http://milk",
            until="refused",
        ).before_line("wget"),
    ],
)

MILK_LABEL = re.compile(r'app(=|"?: "?)milk')

# The name exists, but the Service has no endpoints. What is your guess?
step = chapter.step(
    "find milk",
    hint="Add two flags to `get pods`: one for all namespaces, and one that shows the labels.",
    right=["-n dairy get pods --show-labels", "describe pod milk -n dairy"],
)


@step.check(
    title="the output shows the Pod milk and its labels",
    wrong=["get pods --show-labels", "get pods -A"],
)
def shows_milk(world: Attempt) -> Iterator[Verdict]:
    yield expect(
        "milk" in world.output and "Running" in world.output,
        expected="the Pod milk",
        found="no such Pod in the output",
        hint="Without `-A` or `-n`, `get pods` lists only the namespace `default`.",
    )
    yield expect(
        MILK_LABEL.search(world.output),
        expected="its labels",
        found="none",
        hint="Add `--show-labels`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    # With -n, the namespace is in the command and not in the table.
    texts = [world.output, *(command for command, _ in world.statuses)]
    if MILK_LABEL.search(world.output) and any("dairy" in text for text in texts):
        return "the Pod is in another namespace"
    return None


EXPOSE_MILK = "%kubectl -n dairy expose pod milk --port 80"

step = chapter.step(
    "Task 17.3",
    hint="Correct `milk.yaml` and apply it, or use `%kubectl expose`, which also takes `--type`.",
    right=["%kubectl -n dairy apply -f milk.yaml"],
)


@step.check(
    title="milk is a NodePort Service in the Pod's namespace",
    wrong=["%kubectl apply -f milk.yaml", f"{EXPOSE_MILK} --target-port 8080"],
)
def milk_has_node_port(world: Attempt) -> Iterator[Verdict]:
    hint = "`-n`, or `metadata.namespace`, chooses the namespace of a new object."
    yield expect_object(world, "services", "milk", "dairy", hint=hint)
    spec = world.object("services", "milk", "dairy")["spec"]
    yield expect_equal(spec["type"], "NodePort", hint="Set the Service's type.")


@step.check(
    title="the Pod answers at its node port", wait_s=15, wrong=[f"{EXPOSE_MILK} --type NodePort"]
)
def milk_answers(world: Attempt) -> Iterator[Verdict]:
    port = world.object("services", "milk", "dairy")["spec"]["ports"][0]
    hint = "Clients use the port, and the Pod listens on the target port."
    yield expect_equal(
        f"{port['port']} to {port['targetPort']}", "80 to 8080", hint=hint, final=True
    )
    url = f"http://{world.read('lab kube ip kube-1')}:{port['nodePort']}/hostname"
    yield expect_output(world.run(f"kubectl exec shop -- timeout 2 wget -qO- {url}"), "milk")


# -- Part 17.4 ------------------------------------------------------------------------------------


# %kubectl wait --for=condition=Programmed gateway/street --timeout=120s
chapter.step(
    "gateway",
    waits=[
        Wait(
            "the Gateway's port to open", "lab kube service street-nginx", until="^http:"
        ).before_line("%lab kube service")
    ],
)


# !curl -s -m 5 -H "Host: bakery.test" {url}/
chapter.step(
    "host route",
    waits=[
        Wait(
            "the controller to load the rules",
            'curl -s -m 5 -H "Host: bakery.test" {url}/',
            until="^rolls",
        )
    ],
)


chapter.step(
    "path precedence",
    waits=[
        Wait(
            "the Services to answer",
            'curl -s -m 5 -H "Host: bakery.test" {url}/cakes/',
            until="^(rolls|cakes)",
        )
    ],
)


# %kubectl scale deployment prices --replicas 0
chapter.step(
    "no backends",
    waits=[
        # While nginx reloads, its old worker still accepts some connections, and answers 502.
        Wait(
            "the controller to notice",
            'for i in 1 2 3 4 5 6 7 8; do curl -si -m 5 -H "Host: bakery.test" {url}/prices; '
            "sleep 0.1; done",
            until="^HTTP/1.1 503",
            count=8,
        ).before_line('!curl -si -m 5 -H "Host: bakery.test" {url}/prices')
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
            'curl -s -m 5 -H "Host: cakes.test" {ingress_urls[0]}/',
            until="^cakes",
        ).before_line("!curl"),
    ],
)


INGRESS_RULES = (
    "rules: [{host: rolls.test, http: {paths: [{path: /, pathType: Prefix, "
    "backend: {service: {name: rolls, port: {number: 80}}}}]}}]"
)

step = chapter.step(
    "Task 17.4",
    hint="Start from the Ingress `cakes`, or see `%kubectl explain ingress.spec.rules`.",
    mistakes={"PathPrefix|backendRefs|hostnames": "That word belongs to an HTTPRoute."},
    right=[INGRESS_RULES],
    failing=[INGRESS_RULES.replace("Prefix", "PathPrefix")],
)


def ingress_rules(world: Attempt) -> Any:
    return world.object("ingresses.networking.k8s.io", "rolls")["spec"].get("rules", [])


@step.check(
    title="the Ingress rolls serves the host rolls.test",
    wrong=[INGRESS_RULES.replace("host: rolls.test, ", "")],
)
def ingress_has_host(world: Attempt) -> Verdict:
    hosts = {rule.get("host", "every host") for rule in ingress_rules(world)}
    return expect_equal(
        hosts, {"rolls.test"}, hint="`host` and `http` belong to the same item of `rules`."
    )


@step.check(
    title="the Service rolls answers at every path",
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
    yield expect_equal(backends, {"rolls:80"}, hint=hint, final=True)
    yield expect(
        "/" in prefixes,
        expected="every path",
        found="only some",
        hint="Every path has the `Prefix` `/`.",
        final=True,
    )
    url = world.read("lab kube service ingress-nginx/ingress-nginx-controller").split()[0]
    yield expect_output(world.run(f'curl -sS -m 5 -H "Host: rolls.test" {url}/hostname'), "rolls")


# -- Part 17.5 ------------------------------------------------------------------------------------


chapter.step(
    "bakery again",
    waits=[
        for_namespace("bakery").before_line("run rolls"),
        Wait(
            "the bakery's Service to answer",
            "kubectl exec shop -- timeout 2 wget -qO- http://prices.bakery/hostname",
            until="^rolls",
        ).after_cell(),
    ],
)


# The shop requests one page from `prices.bakery.svc.cluster.local`. How many DNS queries does …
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
            "the log", "kubectl -n kube-system logs -l k8s-app=kube-dns", until="bakery.*NOERROR"
        ).before_line("logs -l"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    queries = re.findall(r" IN prices\.bakery\.", world.output)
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


def frugal_ndots(world: Attempt) -> int:
    value = dig(world.object("pods", "frugal"), "spec", "dnsConfig", "options", 0, "value")
    return int(value) if str(value).isdecimal() else 1


@step.check(title="api.example.com is first tried as it is", wrong=['"3"'])
def skips_endings(world: Attempt) -> Verdict:
    ndots = frugal_ndots(world)
    return expect(
        ndots <= 2,
        expected="no endings for a name with two dots",
        found=f"endings for every name with fewer than {ndots}",
    )


@step.check(title="prices.bakery is first tried with the endings", wrong=['"1"'])
def keeps_endings(world: Attempt) -> Verdict:
    return expect(
        frugal_ndots(world) > 1,
        expected="endings for a name with one dot",
        found="it is tried as it is",
        hint="Some programs, such as this `wget`, then never try the endings.",
    )


# %kubectl exec frugal -- wget -qO- http://prices.default.svc.cluster.local/hostname
chapter.step(
    "fewer queries",
    waits=[
        Wait("the Pod to start", "kubectl get pod frugal", until="Running"),
        Wait(
            "the log", "kubectl -n kube-system logs -l k8s-app=kube-dns", until="{client}:.*AAAA"
        ).before_line("logs -l"),
    ],
)


# %kubectl create namespace cafe
chapter.step(
    "cafe",
    waits=[
        for_namespace("cafe").before_line("run till"),
        Wait("the till to start", "kubectl -n cafe logs till", until="listens").after_cell(),
    ],
)

ALIAS = "%kubectl -n cafe create service externalname prices --external-name"
FULL_NAME = "prices.default.svc.cluster.local"

step = chapter.step(
    "Task 17.5",
    hint="Which full name does the till look up when it asks for `prices`? Something must exist "
    "under that name.",
    right=[
        f"""
        %%kubectl apply -f -
        apiVersion: v1
        kind: Service
        metadata: {{name: prices, namespace: cafe}}
        spec: {{type: ExternalName, externalName: {FULL_NAME}.}}
        """
    ],
)


@step.check(
    title="the name prices exists for the till",
    wrong=[f"%kubectl create service externalname till --external-name {FULL_NAME}"],
)
def cafe_has_service(world: Attempt) -> Verdict:
    hint = "A short name is looked up in the client's own namespace."
    return expect_object(world, "services", "prices", "cafe", hint=hint)


@step.check(
    title="it follows your Service, and not particular Pods",
    hint=(
        "One of the four types of Service has no selector.",
        "The target of an alias may be any name in DNS, also that of another Service.",
        "`%kubectl create service externalname --help` has an example.",
    ),
    wrong=["%kubectl -n cafe create service clusterip prices --tcp 80:8080"],
)
def is_alias(world: Attempt) -> Verdict:
    spec = world.object("services", "prices", "cafe")["spec"]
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
    title="a prices Pod answers the till",
    wait_s=15,
    hint="The full name is `SERVICE.NAMESPACE.svc.cluster.local`.",
    wrong=[f"{ALIAS} prices.default"],
)
def answers_till(world: Attempt) -> Iterator[Verdict]:
    target = world.object("services", "prices", "cafe")["spec"]["externalName"]
    yield expect(
        target.rstrip(".").endswith(".svc.cluster.local"),
        expected="the full name of a Service",
        found=target,
        final=True,
        hint="The DNS server follows the alias, and it does not add the endings of `search`.",
    )
    yield expect_prices(world, "-n cafe till", "prices")
