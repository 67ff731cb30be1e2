"""The incidents of exercise 19: a Pod that does not start, one that does not serve, and a shop
whose Pods all look healthy.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from random import Random

from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.leaks import leaks_in_namespace
from labkit.practice.drills.catalog.incidents.kube_app import (
    KUBECTL,
    ONE_TIER,
    ORIGINAL_CATALOG,
    VISIT,
    WEB_READY,
    WEB_RESTART,
    edited,
    in_pod,
    in_server,
    once_met,
    once_serving,
    patch,
    patch_pod,
    patch_server,
    run_in_client,
    safeguard,
    shop_scene,
    variant,
    with_variable,
    wrong_value,
)
from labkit.practice.drills.catalog.incidents.kube_damage import Loss, is_value_gone
from labkit.practice.drills.catalog.incidents.small_apps import pod_spec_of
from labkit.practice.drills.catalog.shop import expect_none
from labkit.practice.drills.model import App, Evidence, Goal, Incident

_PODS = f"{KUBECTL} get pods"
_WARNINGS = f"{_PODS}\n{KUBECTL} events --types Warning"
_TEMPLATE = f"{KUBECTL} describe deployment <web>"
_LOG = f"{KUBECTL} logs deployment/<web>"
_POOL = "<app>.test/pool"
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def _expect_variable(app: App, name: str, value: str, expected: str) -> Verdict:
    is_set = all(result.stdout.strip() == value for result in app.run("web", f'echo "${name}"'))
    return expect(is_set, expected=expected, found=f"{name} has another value, or none")


def _lost_setting(name: str) -> Loss:
    sentence = "A value that the shop needs was deleted or overwritten, and the lab has no copy."
    return lambda app: sentence if is_value_gone(app, app[name]) else ""


# -- a: the Pod does not start ----------------------------------------------------------------

_NEEDS = """---
apiVersion: v1
kind: Secret
metadata: {name: <secret>}
stringData: {<token_key>: "<token>"}
"""
_STARTING = _NEEDS + edited(
    ONE_TIER,
    (
        *in_server("resources: {requests: {memory: <memory>}}"),
        *with_variable("TOKEN", "valueFrom: {secretKeyRef: {name: <secret>, key: <token_key>}}"),
        "kind: Deployment\nmetadata: {name: <web>}",
        "kind: Deployment\nmetadata: {name: <web>, annotations: {needs: <memory> of memory}}",
    ),
)


def _judge_needs(app: App) -> Iterator[Verdict]:
    resources = pod_spec_of(app, "web")["containers"][0].get("resources") or {}
    # A missing request defaults to the limit.
    memory = (resources.get("limits", {}) | resources.get("requests", {})).get("memory", "0")
    yield expect(
        exact(memory) >= exact(app["memory"]),
        expected="a request for the memory that the Deployment's annotation states",
        found=f"a request for {memory}",
    )
    yield _expect_variable(app, "TOKEN", app["token"], "the server has the token from its Secret")
    leaks = leaks_in_namespace(app.world, app["token"], app["app"])
    yield expect_none(leaks, "the token only in a Secret")


def _judge_pool(app: App) -> Iterator[Verdict]:
    yield from _judge_needs(app)
    spec, key = pod_spec_of(app, "web"), app.fill(_POOL)
    required = dig(spec, "affinity", "nodeAffinity", _REQUIRED, default={})
    node = app.world.objects("nodes", "")[0]["metadata"]["labels"]
    unlabelled = {name: value for name, value in node.items() if name != key}

    def allows(labels: Mapping[str, str]) -> bool:
        terms = required.get("nodeSelectorTerms") or [{}]
        has_term = any(matches(term, labels) for term in terms)
        return has_term and matches({"matchLabels": spec.get("nodeSelector")}, labels)

    others = (unlabelled, unlabelled | {key: app["wrong_pool"]})
    yield expect(
        allows(unlabelled | {key: app["pool"]}) and not any(map(allows, others)),
        expected="the Pod still runs only on nodes of its pool",
        found="its node selector was changed or removed",
    )


def _unmet(value: str, command: str = _TEMPLATE) -> Evidence:
    question = (
        "One value in the Pod template of <web> asks for something that the cluster does not "
        "have. Which one? Give all of it, without the name of its field or label."
    )
    return Evidence(question, value, command)


def _draw_memory(random: Random, _values: Mapping[str, str]) -> dict[str, str]:
    return {
        "memory": f"{random.randrange(20, 60)}Mi",
        "wrong_memory": f"{random.randrange(100, 1000)}Ti",
    }


_KEEPS_NEEDS = (safeguard(_judge_needs),)
_START = shop_scene(
    "A container that never started has no log. STATUS says which step failed, and the Pod's "
    "events say why.",
    variant(
        "start-memory",
        report="We took over another team's manifest, and the shop has never opened.",
        cause="The Pod requested terabytes of memory, so it fitted on no node.",
        hint="The scheduler says what is short. The Deployment's annotation says what is needed.",
        diagnose=_WARNINGS,
        shows="Insufficient memory",
        evidence=_unmet("<wrong_memory>"),
        edit=("{memory: <memory>}", "{memory: <wrong_memory>}"),
        after="",
        repair=f"{KUBECTL} set resources deployment/<web> --requests memory=<memory>\n{WEB_READY}",
        keeps=_KEEPS_NEEDS,
    ),
    variant(
        "start-node-label",
        report="The shop ran in the old cluster. This one has the same hardware, and every node "
        "is approved for it, but it has never opened.",
        cause="The Pod's node selector asked for a label that the new cluster's nodes lacked.",
        hint="The scheduler says why no node fits. Is the Pod wrong, or the node?",
        diagnose=_WARNINGS,
        shows="node affinity/selector",
        evidence=_unmet("<pool>", f"{KUBECTL} describe pods -l app=<web> | grep Node-Selectors"),
        edit=in_pod(f"nodeSelector: {{{_POOL}: <pool>}}"),
        after="",
        repair=f"kubectl label nodes --all {_POOL}=<pool>\n{WEB_READY}",
        keeps=(safeguard(_judge_pool),),
    ),
    variant(
        "start-secret-key",
        report="The shop has been closed since we applied our new naming convention.",
        cause="A variable referred to a key that its Secret does not have.",
        hint="The kubelet cannot put the container's configuration together. What exists instead?",
        diagnose=f"{_WARNINGS}\n{KUBECTL} describe secrets",
        shows="couldn't find key",
        evidence=_unmet("<wrong_token_key>"),
        edit=("key: <token_key>}", "key: <wrong_token_key>}"),
        after="",
        repair=patch_server("env: [{name: TOKEN, valueFrom: {secretKeyRef: {key: <token_key>}}}]"),
        keeps=_KEEPS_NEEDS,
    ),
    variant(
        "start-volume",
        report="We tidied up the namespace yesterday. Today's release has not opened the shop.",
        cause="A volume named a ConfigMap that does not exist, so the kubelet could not mount it.",
        hint="The Pod has a node, but no container yet. What does it wait for, and what exists?",
        diagnose=f"{_WARNINGS}\n{KUBECTL} get configmaps",
        shows='"<wrong_catalog>" not found',
        evidence=_unmet("<wrong_catalog>"),
        edit=("configMap: {name: <catalog>}", "configMap: {name: <wrong_catalog>}"),
        after="",
        repair=patch_pod("volumes: [{name: catalog, configMap: {name: <catalog>}}]"),
        keeps=_KEEPS_NEEDS,
    ),
    manifest=_STARTING,
    goals=(ORIGINAL_CATALOG,),
    losses=(_lost_setting("token"),),
    prepare=f"kubectl label nodes --all {_POOL}-",  # the repair of an earlier attempt
    names={"pool": "pool-{}", "token_key": "login-{}"},
    draw=_draw_memory,
)

# -- b: the container starts, but does not serve ----------------------------------------------

_SETTINGS = """---
apiVersion: v1
kind: ConfigMap
metadata: {name: <settings>}
data: {TIMEOUT_MS: "<timeout>", <bind_variable>: 0.0.0.0}
"""
_RUNNING = _SETTINGS + edited(ONE_TIER, in_server("envFrom: [{configMapRef: {name: <settings>}}]"))
_VERIFIER = (
    "initContainers: [{name: verify, image: busybox, imagePullPolicy: IfNotPresent, "
    "command: [sh, -c, 'wc -l $FILE'], env: [{name: FILE, value: /input/<wrong_key>}], "
    "volumeMounts: [{name: catalog, mountPath: /input}]}]"
)


def _judge_timeout(app: App) -> Verdict:
    return _expect_variable(app, "TIMEOUT_MS", app["timeout"], "the timeout that was intended")


def _judge_verifier(app: App) -> Iterator[Verdict]:
    yield _judge_timeout(app)
    containers = str(pod_spec_of(app, "web").get("initContainers"))
    yield expect(
        app["key"] in containers or "/input/*" in containers,  # _SAFETY_CHECK runs it
        expected="an init container that verifies the catalog's file",
        found="there is none that does",
    )


def _judge_safety_check(app: App) -> Verdict:
    containers = pod_spec_of(app, "web").get("initContainers") or ()
    return expect(
        any(run_in_client(app, container).exit_code for container in containers),
        expected="a check that fails if the catalog is missing",
        found="the release would go ahead",
    )


def _draw_settings(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    loopback = f"127.0.{random.randrange(1, 10)}.{random.randrange(2, 250)}"
    return {"timeout": random.randrange(1000, 3000), "loopback": loopback}


_KEEPS_TIMEOUT = (safeguard(_judge_timeout),)
_SAFETY_CHECK = Goal(
    "The safety check would still stop a release that has no catalog",
    "",
    _judge_safety_check,
    added_after="0.8.0",
)
_RUN = shop_scene(
    "Something has started, so there is a log. Read STATUS, READY and RESTARTS, and then compare "
    "what the logs say with what the events say.",
    variant(
        "run-setting",
        report="We made our settings easier to read, and the shop has been down since.",
        cause="A setting in the ConfigMap had a unit, which made the server exit at its start.",
        hint="A container that keeps restarting has usually said why. Where does it get the value?",
        diagnose=f"{_PODS}\n{_LOG}",
        shows="must be a whole number",
        evidence=wrong_value("<timeout>ms", f"{KUBECTL} describe configmap <settings>"),
        edit=('"<timeout>"', "<timeout>ms"),
        after="",
        repair=patch("configmap <settings>", 'data: {TIMEOUT_MS: "<timeout>"}')
        + f"\n{WEB_RESTART}",
        keeps=_KEEPS_TIMEOUT,
    ),
    variant(
        "run-probe-port",
        report="Nothing has crashed, and yet no visitor gets through to the shop.",
        cause="The readiness probe connected to a port on which the server does not listen.",
        hint="The events show where the probe connects. The log shows where the server listens.",
        diagnose=f"{_WARNINGS}\n{_LOG}",
        shows="(?s)Readiness probe failed.*listening",
        evidence=wrong_value("<wrong_port>", f"{_TEMPLATE} | grep Readiness"),
        edit=("/healthz, port: <port>", "/healthz, port: <wrong_port>"),
        after="",
        repair=patch_server("readinessProbe: {httpGet: {port: <port>}}"),
        keeps=_KEEPS_TIMEOUT,
    ),
    variant(
        "run-loopback",
        report="These settings work on the developer's laptop. Here, no visitor gets through.",
        cause="The server listened on a loopback address, which only its own Pod can reach.",
        hint="The ports agree, so compare the addresses. Who can connect to the server's?",
        diagnose=f"{_WARNINGS}\n{_LOG}",
        shows="(?s)Readiness probe failed.*listening on 127",
        evidence=wrong_value("<loopback>", f"{KUBECTL} describe configmap <settings>"),
        edit=("<bind_variable>: 0.0.0.0", "<bind_variable>: <loopback>"),
        after="",
        repair=patch("configmap <settings>", "data: {<bind_variable>: 0.0.0.0}")
        + f"\n{WEB_RESTART}",
        keeps=_KEEPS_TIMEOUT,
    ),
    variant(
        "run-init-container",
        report="We added a safety check to the release, and now the shop does not open at all.",
        cause="The init container looked for a file that the catalog's volume does not have.",
        hint="Which container has started, and which has not? Each has a log of its own.",
        diagnose=f"{_PODS}\n{_LOG} -c verify\n{KUBECTL} describe configmap <catalog>",
        shows="No such file",
        evidence=wrong_value("/input/<wrong_key>", f"{_TEMPLATE} | grep FILE"),
        edit=in_pod(_VERIFIER),
        after="",
        repair=patch_pod(
            "initContainers: [{name: verify, env: [{name: FILE, value: /input/<key>}]}]"
        ),
        keeps=(safeguard(_judge_verifier), once_serving(_SAFETY_CHECK)),
    ),
    manifest=_RUNNING,
    losses=(_lost_setting("timeout"),),
    names={"settings": "settings-{}"},
    draw=_draw_settings,
)

# -- c: every Pod is ready --------------------------------------------------------------------

_BUDGET = """---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: <budget>}
spec: {minAvailable: 1, selector: {matchLabels: {track: <track>}}}
"""


def _budget_statuses(app: App) -> list[Json]:
    """Return the status of each budget that selects the shop's Pods."""
    workload = app.world.object("deployments.apps", app["web"], app["app"])
    labels = workload["spec"]["template"]["metadata"]["labels"]
    return [
        budget.get("status", {})
        for budget in app.world.objects("poddisruptionbudgets.policy", app["app"])
        if "selector" in budget["spec"] and matches(budget["spec"]["selector"], labels)
    ]


def _judge_evictions(app: App) -> Iterator[Verdict]:
    statuses = _budget_statuses(app)
    is_protected = any(status.get("desiredHealthy") for status in statuses)
    yield expect(is_protected, expected="one Pod must stay", found="a drain would evict them all")
    # The API server refuses to evict a Pod that has several budgets.
    can_evict = len(statuses) == 1 and statuses[0].get("disruptionsAllowed")
    found = "every eviction would be refused"
    if len(statuses) > 1:
        found += f", because {len(statuses)} budgets select the Pods"
    yield expect(can_evict, expected="one Pod may be evicted", found=found)


def _judge_last_pod(app: App) -> Verdict:
    replicas = app.world.object("deployments.apps", app["web"], app["app"])["spec"]["replicas"]
    allowed = [status.get("disruptionsAllowed", 0) for status in _budget_statuses(app)]
    return expect(
        min(allowed, default=replicas) < replicas,
        expected=f"fewer than {replicas} evictions are allowed",
        found="other Pods count as available, so a drain could evict all of the shop's",
    )


_DRAINABLE = Goal(
    "A drain could evict a Pod of <web>, but would always leave one that serves",
    "The maintenance of the nodes does not go as planned.",
    _judge_evictions,
)
_KEEPS_LAST_POD = Goal(
    "No other Pod can stand in for the last one of <web>", "", _judge_last_pod, added_after="0.9.0"
)
_BUDGETS = f"{KUBECTL} get pdb\n{KUBECTL} describe pdb\n{_PODS} --show-labels"
_HEALTHY = shop_scene(
    "The Pods are ready, so follow what was reported. A request passes the Service, its endpoints "
    "and the server. An eviction must be allowed by the API server.",
    variant(
        "ready-server-error",
        report="Our dashboard is green, but customers say that they only get an error.",
        cause="The server's variable named a file that its volume lacks. The probe never reads it.",
        hint="Who sends that error? Read the logs of all replicas, and list the mounted files.",
        diagnose=f"{VISIT}\n{KUBECTL} logs -l app=<web>\n"
        f"{KUBECTL} exec deployment/<web> -- ls /etc/shop",
        shows="cannot read the catalog",
        evidence=wrong_value("/etc/shop/<wrong_key>", f"{_TEMPLATE} | grep CATALOG"),
        edit=("/etc/shop/<key>", "/etc/shop/<wrong_key>"),
        repair=f"{KUBECTL} set env deployment/<web> CATALOG=/etc/shop/<key>\n{WEB_READY}",
    ),
    variant(
        "ready-target-port",
        report="Our dashboard is green, but customers say that the shop cannot be reached.",
        cause="The Service forwarded to a port on which the server does not listen.",
        hint="Does the Service have endpoints? Compare them with the server's log.",
        diagnose=f"{KUBECTL} get endpointslices\n{_LOG}",
        shows="IPv4 +<wrong_port> ",
        evidence=wrong_value("<wrong_port>", f"{KUBECTL} describe service <web> | grep TargetPort"),
        edit=("targetPort: <port>", "targetPort: <wrong_port>"),
        repair=patch(
            "service <web>", "spec: {ports: [{port: <service_port>, targetPort: <port>}]}"
        ),
    ),
    variant(
        "ready-budget-too-strict",
        _DRAINABLE,
        report="The administrator gave up last night's maintenance: a drain waited for the shop "
        "for an hour.",
        cause="The PodDisruptionBudget demanded more available Pods than the shop has.",
        hint="Which object can refuse an eviction? Read its column ALLOWED DISRUPTIONS.",
        diagnose=f"{KUBECTL} get pdb",
        shows=" <minimum> ",
        evidence=wrong_value("<minimum>", f"{KUBECTL} get pdb"),
        edit=("minAvailable: 1", "minAvailable: <minimum>"),
        repair=patch("pdb <budget>", "spec: {minAvailable: 1}"),
    ),
    variant(
        "ready-budget-selects-nothing",
        _DRAINABLE,
        report="The shop was down during last night's maintenance of the nodes. It had survived "
        "all earlier ones.",
        cause="The PodDisruptionBudget selected the label of an earlier build, and so no Pod.",
        hint="Which object should have slowed the drain down? How many Pods does it count?",
        diagnose=_BUDGETS,
        shows="track=<wrong_track>",
        evidence=wrong_value("<wrong_track>", f"{KUBECTL} describe pdb | grep Selector"),
        edit=("{matchLabels: {track: <track>}}", "{matchLabels: {track: <wrong_track>}}"),
        repair=patch("pdb <budget>", "spec: {selector: {matchLabels: {track: <track>}}}"),
    ),
    manifest=ONE_TIER + _BUDGET,
    goals=(_DRAINABLE, ORIGINAL_CATALOG, once_met(_DRAINABLE, _KEEPS_LAST_POD)),
    replicas=2,
    names={"budget": "keep-{}", "minimum": "{}"},
)

INCIDENTS = (
    Incident("pod-start", _START, suffix="a", chapter="19", topic="kubernetes"),
    Incident("pod-run", _RUN, suffix="b", chapter="19", topic="kubernetes"),
    Incident("ready-pods", _HEALTHY, suffix="c", chapter="19", topic="kubernetes"),
)
