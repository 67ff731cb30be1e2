"""The incident of exercise 17: the web tier cannot reach its API."""

from __future__ import annotations

from labkit.practice.drills.catalog import kube_requirements as must
from labkit.practice.drills.catalog.incidents.kube_app import (
    API_READY,
    KUBECTL,
    TWO_TIERS,
    WEB_LOG,
    WEB_READY,
    apply,
    once_serving,
    patch,
    shop_scene,
    variant,
    wrong_value,
)
from labkit.practice.drills.model import Incident

_POLICY = """---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: protect-api}
spec:
  podSelector: {matchLabels: {app: <api>}}
  ingress: [{from: [{podSelector: {matchLabels: {track: <track>, app: <web>}}}]}]
"""
_READY = f"{WEB_READY}\n{API_READY}"
_SERVICE = f"{KUBECTL} describe service <api>"
_LABELS = f"{KUBECTL} get pods --show-labels"
_WRONG_URL = "http://<api>.<stage>.svc.cluster.local:<api_service_port>"

_CONNECTION = shop_scene(
    "Visit the shop, and read the log of <web>. Is the name unknown, is the connection refused, or "
    "does it hang? Each points to another object.",
    variant(
        "service-selector",
        report="Since we rebuilt everything, every customer gets an error at once.",
        cause="The API's Service still selected the label of an earlier build, so it had no "
        "endpoints.",
        hint="Does the API's Service have endpoints? A Pod needs every label of the selector.",
        diagnose=f"{WEB_LOG}\n{_SERVICE}\n{_LABELS}",
        shows="(?s)refused.*<wrong_track>",
        evidence=wrong_value("<wrong_track>", f"{_SERVICE} | grep Selector"),
        edit=(
            "selector: {app: <api>, track: <track>}",
            "selector: {app: <api>, track: <wrong_track>}",
        ),
        after=_READY,
        repair=patch("service <api>", "spec: {selector: {track: <track>}}"),
    ),
    variant(
        "service-target-port",
        report="Since we merged two sets of manifests, every customer gets an error at once.",
        cause="The API's Service forwarded to a port on which its server does not listen.",
        hint="The API's Service has an endpoint. Compare it with the log of the API.",
        diagnose=f"{WEB_LOG}\n{_SERVICE}\n{KUBECTL} logs deployment/<api>",
        shows="(?s)refused.*<wrong_port>",
        evidence=wrong_value("<wrong_port>", f"{_SERVICE} | grep TargetPort"),
        edit=("targetPort: <api_port>", "targetPort: <wrong_port>"),
        after=_READY,
        repair=patch(
            "service <api>", "spec: {ports: [{port: <api_service_port>, targetPort: <api_port>}]}"
        ),
    ),
    variant(
        "service-dns-name",
        report="The shop worked where we first tried it. Here, every customer gets an error.",
        cause="The API's DNS name in a variable of the web tier had another namespace in it.",
        hint="Read the name in the error, part by part. Where does the web tier get it?",
        diagnose=f"{WEB_LOG}\n{KUBECTL} get services",
        shows="bad address",
        evidence=wrong_value(
            _WRONG_URL,
            f"{KUBECTL} describe deployment <web> | grep API_URL",
            also="<stage> <api>.<stage>.svc.cluster.local",
        ),
        edit=("<api_url>", _WRONG_URL),
        after=_READY,
        repair=f"{KUBECTL} set env deployment/<web> API_URL=<api_url>\n{WEB_READY}",
    ),
    variant(
        "service-policy",
        report="Since we rebuilt everything, customers wait for a while, and then get an error.",
        cause="The NetworkPolicy admitted only Pods with the label of an earlier build.",
        hint="Something drops packets on their way to the API. Whom does it let through?",
        diagnose=f"{WEB_LOG}\n{KUBECTL} describe networkpolicies\n{_LABELS}",
        shows="(?s)timed out.*<wrong_track>",
        evidence=wrong_value("<wrong_track>", f"{KUBECTL} describe networkpolicies"),
        edit=("{track: <track>, app: <web>}", "{track: <wrong_track>, app: <web>}"),
        after=_READY,
        repair=apply(_POLICY),
    ),
    manifest=TWO_TIERS + _POLICY,
    goals=(once_serving(must.ISOLATED),),
    names={"stage": "trial-{}"},
    # Creating that namespace is one way to a repair, so it is removed with the others.
    draw=lambda _random, values: {"stage_namespace": values["stage"]},
)

INCIDENTS = (Incident("connection", _CONNECTION, chapter="17", topic="kubernetes"),)
