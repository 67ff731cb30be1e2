"""What the diagnosis must say of each drill whose fault is a connection."""

from __future__ import annotations

from labkit.client.diagnosis.diagnose import diagnose
from labkit.client.selection import Selection
from labkit.practice.drills.runner import Runner
from labkit.records.help_policy import set_unsolved_drill
from tests.lab.client.connection_cases import check

_DOCKER = "<web> http://<api>:<api_port>"
_COMPOSE = "<web>-1 http://<api_service>:<api_port>"
_KUBE = "<app>:deploy/<web> http://<api>.<app>.svc.cluster.local"
_GATEWAY = "<app>:<client> edge-nginx:80 <app>.test"
_INGRESS = "<app>:<client> ingress-nginx-controller.ingress-nginx:80 <app>.test"
CONNECTION_FAULTS = {
    "paused-container": f"{_DOCKER} | process | paused",
    "never-started": f"{_DOCKER} | name | never started",
    "no-shared-network": f"{_DOCKER} | name | no shared network",
    "localhost-url": "<web> localhost:<api_port> | listener | that container itself",
    "loopback-bind": f"{_DOCKER} | listener | 127.0.0.1:<api_port>",
    "wrong-api-port": f"{_DOCKER} | listener | not on port <api_port>",
    "renamed-container": "<web> <app>_<api_service>:<api_port> | name | did you mean <api>",
    "stale-hosts-entry": f"{_DOCKER} | listener | /etc/hosts",
    "published-wrong-port": "browser localhost:<published> | listener | not on port <wrong_port>",
    "expose-is-not-publish": "browser localhost:<port> | published port | EXPOSE",
    "stopped-process": f"{_DOCKER} | process | signal",
    "compose-default-network": f"{_COMPOSE} | name | no shared network",
    "compose-profile": "<client> <web_service>:<port> | name | is named",
    "compose-override-file": "<web>-1 localhost:<api_port> | listener | that container itself",
    "compose-stale-environment": "<web>-1 <api_service>:<wrong_port> | listener | :<api_port>",
    "compose-disconnected": f"{_COMPOSE} | name | no shared network",
    "compose-paused": f"{_COMPOSE} | process | paused",
    "swarm-scaled-to-zero": f"{_DOCKER} | tasks | 0 replicas",
    "swarm-missing-network": f"{_DOCKER} | name | no shared network",
    "swarm-health-gate": f"{_DOCKER} | tasks | health",
    "kube-scaled-to-zero": f"{_KUBE} | endpoints | 0 replicas",
    "kube-blue-green": "<app>:<client> <web>:80 | endpoints | matches no Pod",
    "kube-readiness-path": "<app>:<client> <web>:80 | endpoints | readiness probe",
    "kube-loopback-bind": f"{_KUBE} | listener | 127.0.0.1",
    "kube-service-selector": f"{_KUBE} | endpoints | matches no Pod",
    "kube-target-port": f"{_KUBE} | listener | not on port 80",
    "kube-port-name": "<app>:<client> <web>:80 | endpoints | no such port",
    "kube-dns-namespace": "<app>:deploy/<web> <api>.default.svc.cluster.local | name | <api>.<app>",
    "kube-policy-port": f"{_KUBE} | ingress policy | Allowed: 80/TCP",
    "kube-policy-dns": f"{_KUBE} | DNS | 53/UDP",
    "kube-route-port": f"{_GATEWAY} | HTTPRoute | no TCP port",
    "kube-route-listener": f"{_GATEWAY} | HTTPRoute | NoMatchingParent",
    "kube-gateway-class": f"{_GATEWAY} | name | no controller serves",
    "kube-ingress-port": f"{_INGRESS} | Ingress | has no port",
    "kube-ingress-class": f"{_INGRESS} | * | has the class",
}


def assert_is_diagnosed(runner: Runner) -> None:
    """Assert that the diagnosis names a drill's fault, and knows that it concerns the drill."""
    case = runner.drill.fill(CONNECTION_FAULTS[runner.drill.names[0]])
    if "<published>" in case:
        port = runner.run("docker port <web>").strip().rpartition(":")[2]
        case = case.replace("<published>", port)
    check(case, {})
    source, destination = case.split()[:2]
    namespace, _, source = source.rpartition(":")
    set_unsolved_drill(runner.paths, runner.drill.values["app"])
    result = diagnose(
        source,
        destination,
        namespace=namespace,
        attempt=False,
        selection=Selection.from_environment(),
    )
    assert runner.selection.help.is_practised(*result.texts)
