"""The incidents of exercise 27, in which the shop's API is in another team's namespace."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from random import Random

from labkit.base.kubeapi.label_selector import matches
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.reachability import other_destinations, other_sources
from labkit.practice.drills.catalog.incidents.kube_app import (
    API,
    API_READY,
    CALLING_WEB,
    CATALOG,
    KUBECTL,
    OLD_PRICES,
    ORIGINAL_CATALOG,
    TOKEN_ENFORCED,
    TOKEN_REQUIRED,
    VISIT,
    WEB,
    WEB_LOG,
    WEB_READY,
    WEB_RESTART,
    apply,
    deployment,
    edited,
    in_server,
    once_serving,
    patch,
    refused_token,
    secret,
    service,
    shop_scene,
    variant,
    with_catalog,
    with_token,
    wrong_value,
)
from labkit.practice.drills.catalog.shop import expect_none
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene

_THEIRS = "kubectl -n <api_namespace>"
_READY = f"{WEB_READY}\n{API_READY}"
_PLACES = ("atlas", "borealis", "cedar", "delta", "ember", "fjord", "granite", "harbor")


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, str]:
    live, staging = (
        f"{values['app']}-{place}{random.randrange(10, 100)}" for place in random.sample(_PLACES, 2)
    )
    url = f"http://{values['api']}.{{}}.svc.cluster.local:{values['api_service_port']}"
    return {
        "api_namespace": live,
        "api_url": url.format(live),
        "staging_namespace": staging,
        "staging_url": url.format(staging),
        "twin": values["api"],
    }


def _with_namespace(shop: Scene, namespace: str, labels: str, manifest: str) -> Scene:
    """Return a scene that also deploys a manifest in another namespace."""
    file = f"{namespace.strip('<>')}.yaml"
    prepare = f"""{shop.prepare}
kubectl create namespace {namespace}
kubectl label namespace {namespace} {labels}
kubectl -n {namespace} create configmap program --from-file server
"""
    deploy = f"kubectl -n {namespace} create -f {file}\n{shop.deploy}"
    return replace(shop, files={**shop.files, file: manifest}, prepare=prepare, deploy=deploy)


# -- a: who calls whom ------------------------------------------------------------------------

_UPSTREAMS = """---
apiVersion: v1
kind: ConfigMap
metadata: {name: <upstreams>}
data: {API_URL: "<api_url>"}
"""
_FRONT = _UPSTREAMS + secret("<secret>")
_FRONT += edited(
    WEB,
    in_server("envFrom: [{configMapRef: {name: <upstreams>}}]")
    + with_token("TOKEN", "<secret>", "<web>"),
)
_LIVE = secret("<api_secret>")
_LIVE += edited(API, OLD_PRICES + with_token("CLIENT_TOKEN", "<api_secret>", "<api>"))
_STAGING = secret("<api_secret>") + edited(CATALOG, ("<price>", "<old_price>"))
_STAGING += edited(
    deployment("<twin>", "<port>"),
    with_catalog("<twin>") + with_token("CLIENT_TOKEN", "<api_secret>", "<twin>"),
)
_STAGING += service("<twin>", "<api_service_port>", "<port>")
_ALL_READY = (
    f"{_READY}\nkubectl -n <staging_namespace> rollout status deployment/<twin> --timeout 60s"
)
_WHO_IS_CALLED = (
    f"{KUBECTL} exec deployment/<web> -- env | grep API_URL\n"
    "kubectl get namespaces --show-labels | grep <app>"
)


def _judge_route(app: App) -> Verdict:
    with recording():
        urls = [result.stdout for result in app.run("web", 'echo "$API_URL"')]
    is_detour = any(app["staging_namespace"] in url for url in urls)
    return expect(not is_detour, expected="", found="they depend on another environment")


_DIRECT = Goal(
    "The shop's requests go straight to production", "", _judge_route, added_after="0.8.0"
)
_UPSTREAM = shop_scene(
    "Find out who calls whom: the variables and the log of <web> name the next hop. The labels of "
    "the namespaces say what each one is for.",
    variant(
        "upstream-staging",
        report="The shop shows a price that we have never charged, and no order reaches us.",
        cause="The web tier's ConfigMap had the URL of the API for staging. A Pod reads such "
        "variables only when it starts.",
        hint="Two Deployments have the same name. Which one is called, and where is that set?",
        diagnose=_WHO_IS_CALLED,
        shows="API_URL=<staging_url>",
        evidence=wrong_value("<staging_url>", f"{KUBECTL} describe configmap <upstreams>"),
        edit=("<api_url>", "<staging_url>"),
        after=_ALL_READY,
        repair=patch("configmap <upstreams>", 'data: {API_URL: "<api_url>"}') + f"\n{WEB_RESTART}",
    ),
    variant(
        "upstream-rotated-token",
        report="Since midnight, customers only get an error. Our team has released nothing.",
        cause="The other team had replaced its token, and the shop's namespace still had a copy of "
        "the old one.",
        hint="The API says why it refuses. A Secret is visible only in its own namespace.",
        diagnose=f"{_WHO_IS_CALLED}\n{VISIT}\n{_THEIRS} logs deployment/<api> --tail 1\n"
        f"{_THEIRS} exec deployment/<api> -- env | grep TOKEN",
        shows="wrong token",
        evidence=refused_token("<old_token>"),
        edit=(secret("<secret>"), secret("<secret>", "<old_token>")),
        after=_ALL_READY,
        repair=patch("secret <secret>", 'stringData: {token: "<token>"}') + f"\n{WEB_RESTART}",
    ),
    variant(
        "upstream-release",
        report="Since midnight, the shop shows last year's price. Our team has released nothing.",
        cause="The other team had released an API that served last year's file.",
        hint="The right API is called. What has changed there? Look for a low AGE.",
        diagnose=f"{_WHO_IS_CALLED}\n{_THEIRS} get replicasets\n"
        f"{_THEIRS} describe deployment <api>",
        shows="<wrong_key>",
        evidence=wrong_value(
            "/etc/shop/<wrong_key>", f"{_THEIRS} describe deployment <api> | grep CATALOG"
        ),
        after=f"{_ALL_READY}\n{_THEIRS} set env deployment/<api> CATALOG=/etc/shop/<wrong_key>\n"
        + API_READY,
        repair=f"{_THEIRS} rollout undo deployment/<api>\n{API_READY}",
    ),
    variant(
        "upstream-service",
        report="Customers get an error. The API's team says that its Pod is healthy, and idle.",
        cause="The other team's Service forwarded to a port on which its server does not listen.",
        hint="The name resolves, and the connection is refused. What is behind that name?",
        diagnose=f"{WEB_LOG}\n{_THEIRS} get endpointslices\n{_THEIRS} logs deployment/<api>",
        shows="(?s)refused.*<wrong_port>",
        evidence=wrong_value("<wrong_port>", f"{_THEIRS} describe service <api> | grep TargetPort"),
        edit=("targetPort: <api_port>", "targetPort: <wrong_port>"),
        after=_ALL_READY,
        repair=patch(
            "service <api>",
            "spec: {ports: [{port: <api_service_port>, targetPort: <api_port>}]}",
            "<api_namespace>",
        ),
    ),
    manifest=_FRONT,
    description="Another team runs that API. You are on call for both, and only its instance for "
    "production may take orders.",
    goals=(TOKEN_REQUIRED, TOKEN_ENFORCED, ORIGINAL_CATALOG, once_serving(_DIRECT)),
    names={"upstreams": "upstreams-{}", "team": "team-{}"},
    draw=_draw,
)
_UPSTREAM = _with_namespace(_UPSTREAM, "<api_namespace>", "team=<team> stage=production", _LIVE)
_UPSTREAM = _with_namespace(_UPSTREAM, "<staging_namespace>", "team=<team> stage=staging", _STAGING)

# -- b: who may call whom ---------------------------------------------------------------------

_POLICIES = "networkpolicies.networking.k8s.io"
_BASELINE = """---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: baseline}
spec: {podSelector: {}, policyTypes: [Egress]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: visitors}
spec: {podSelector: {matchLabels: {app: <client>}}, policyTypes: [Egress], egress: [{}]}
"""
_DNS = """---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: names}
spec:
  podSelector: {matchLabels: {track: <track>}}
  policyTypes: [Egress]
  egress:
    - to:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}
          podSelector: {matchLabels: {k8s-app: kube-dns}}
      ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
"""
_TO_API = """---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: upstream}
spec:
  podSelector: {matchLabels: {app: <web>}}
  policyTypes: [Egress]
  egress:
    - to:
        - namespaceSelector: {matchLabels: {team: <team>}}
          podSelector: {matchLabels: {app: <api>}}
      ports: [{protocol: TCP, port: <api_port>}]
"""
_FROM_WEB = """---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: customers}
spec:
  podSelector: {}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: <app>}}
          podSelector: {matchLabels: {track: <track>, app: <web>}}
"""
_SINCE_THE_VISIT = "Since the security team's visit, customers wait and then get an error."
_OUR_POLICIES = f"{KUBECTL} describe networkpolicies"
_THEIR_POLICIES = f"{_THEIRS} describe networkpolicies"
_LABELS = f"{KUBECTL} get pods --show-labels"


def _judge_isolation(app: App) -> Iterator[Verdict]:
    webs = app.world.ready_pods(app["web"], app["app"])
    apis = app.world.ready_pods(app["api"], app["api_namespace"])
    yield expect(webs and apis, expected="ready Pods of <web> and <api>", found="one has none")
    yield expect_none(other_destinations(app.world, webs[0], apis), "<web> reaches nothing else")
    sources = other_sources(app.world, apis[0], int(app["api_port"]), webs)
    yield expect_none(sources, "<api> admits nobody else")


def _judge_default_deny(app: App) -> Iterator[Verdict]:
    expected, is_restricted = "a Pod without labels cannot connect, not even to DNS", False
    for policy in app.world.objects(_POLICIES, app["app"]):
        spec = policy["spec"]
        if "Egress" in spec["policyTypes"] and matches(spec.get("podSelector") or {}, {}):
            is_restricted = True
            found = f"the policy {policy['metadata']['name']} allows some of its traffic"
            yield expect(not spec.get("egress"), expected=expected, found=found)
    yield expect(is_restricted, expected=expected, found="no policy restricts it")


def _judge_names(app: App) -> Verdict:
    lookups = app.run("web", "timeout 3 nslookup -type=a <web>.<app>.svc.cluster.local")
    is_resolved = not any(lookup.exit_code for lookup in lookups)
    return expect(is_resolved, expected="", found="one of them is still blocked")


def _judge_owner(app: App) -> Verdict:
    labels = app.world.object("namespaces", app["api_namespace"], "")["metadata"].get("labels", {})
    return expect(
        labels.get("team") == app["team"],
        expected="<api_namespace> has the label team=<team>",
        found="that was changed or removed",
    )


def _in_policy(value: str, command: str) -> Evidence:
    question = (
        "One value in the security team's work does not fit this shop. Which one? Give it "
        "without the name of its field or label."
    )
    return Evidence(question, value, command)


_ISOLATED = Goal(
    "<web> can connect only to <api> and to DNS, and <api> admits only <web>",
    "The security team's rules are no longer in force.",
    _judge_isolation,
)
_DEFAULT_DENY = Goal(
    "A new Pod in <app> can connect to nothing, until a policy allows it",
    "The security team's rules are no longer in force.",
    _judge_default_deny,
)
_CONNECTED = Goal(
    "<web> can make both of the connections that it is allowed",
    "",
    _judge_names,
    added_after="0.8.0",
)
_KEEPS_OWNER = Goal(
    "The API still belongs to the team that runs it", "", _judge_owner, added_after="0.8.0"
)
_LOCKDOWN = shop_scene(
    "From the Pod of <web>, try the API by its name and by its address. A connection must leave "
    "one namespace and enter the other, and `get all` shows no policies.",
    variant(
        "lockdown-dns",
        report=_SINCE_THE_VISIT,
        cause="The policy that allows DNS selected the label of an earlier build, so the web tier "
        "could not resolve any name.",
        hint="By its address, the API answers. Which Pods may ask for names?",
        diagnose=f"{KUBECTL} get networkpolicies\n{_LABELS}",
        shows="track=<wrong_track>",
        evidence=_in_policy("<wrong_track>", f"{KUBECTL} get networkpolicies"),
        edit=("{matchLabels: {track: <track>}}", "{matchLabels: {track: <wrong_track>}}"),
        after=_READY,
        repair=patch("networkpolicy names", "spec: {podSelector: {matchLabels: {track: <track>}}}"),
    ),
    variant(
        "lockdown-port",
        report=_SINCE_THE_VISIT,
        cause="The egress rule allowed the Service's port, but a policy sees the Pod's.",
        hint="The name resolves, and all labels match. Which port does a policy see?",
        diagnose=f"{_OUR_POLICIES}\n{_THEIRS} describe service <api>",
        shows="To Port: <api_service_port>",
        evidence=_in_policy("<api_service_port>", f"{_OUR_POLICIES} | grep Port"),
        edit=("TCP, port: <api_port>", "TCP, port: <api_service_port>"),
        after=_READY,
        repair=apply(_TO_API),
    ),
    variant(
        "lockdown-namespace-label",
        report=_SINCE_THE_VISIT,
        cause="The egress rule selected the namespace by the label of its previous owner.",
        hint="The name resolves. Does the rule that leads out select the API's namespace?",
        diagnose=f"{_OUR_POLICIES}\nkubectl get namespace <api_namespace> --show-labels",
        shows="team=<wrong_team>",
        evidence=_in_policy("<wrong_team>", f"{_OUR_POLICIES} | grep NamespaceSelector"),
        edit=("{team: <team>}", "{team: <wrong_team>}"),
        after=_READY,
        repair=apply(_TO_API),
    ),
    variant(
        "lockdown-ingress",
        report=_SINCE_THE_VISIT,
        cause="The policy in the API's namespace admitted only Pods with the label of an earlier "
        "build.",
        hint="The request may leave the shop's namespace. May it enter the other?",
        diagnose=f"kubectl get networkpolicies -A\n{_THEIR_POLICIES}\n{_LABELS}",
        shows="track=<wrong_track>",
        evidence=_in_policy("<wrong_track>", _THEIR_POLICIES),
        edit=("{track: <track>, app: <web>}", "{track: <wrong_track>, app: <web>}"),
        after=_READY,
        repair=apply(_FROM_WEB, "<api_namespace>"),
    ),
    manifest=CALLING_WEB + _BASELINE + _DNS + _TO_API,
    description="Another team runs that API. You are on call for both.",
    goals=(once_serving(_ISOLATED), _DEFAULT_DENY, once_serving(_CONNECTED), _KEEPS_OWNER),
    names={"team": "team-{}"},
    draw=_draw,
)
_LOCKDOWN = _with_namespace(_LOCKDOWN, "<api_namespace>", "team=<team>", API + _FROM_WEB)

INCIDENTS = (
    Incident("upstream", _UPSTREAM, suffix="a", chapter="27", topic="kubernetes"),
    Incident("lockdown", _LOCKDOWN, suffix="b", chapter="27", topic="kubernetes"),
)
