"""The poll's own requirements on its Kubernetes objects, and on its chart."""

from __future__ import annotations

import secrets
from collections.abc import Iterator
from dataclasses import replace

from labkit.lessons.checks.availability import expect_available
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.reachability import other_sources
from labkit.practice.project import kubernetes_checks
from labkit.practice.project.chart_checks import workload_with
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.image_checks import expect_page
from labkit.practice.project.kubernetes import VISITOR, ChartTrial, KubeTrial, helm
from labkit.practice.project.manifests import images_of, name_of, of_kind, replicas_of
from labkit.practice.project.poll.containers import REDIS_PING
from labkit.practice.project.requirement import Requirement, file_requirement, requirement
from labkit.practice.project.runner import require
from labkit.practice.project.trial import START_S, Trial

_REPLICAS = 7
_KINDS = {"web": ("Deployment",), "redis": ("Deployment", "StatefulSet")}


def with_names(general: Requirement) -> Requirement:
    """Return a requirement that loads the files, and also demands the prescribed objects."""

    def in_files(trial: Trial) -> bool:
        assert general.in_files
        general.in_files(trial)  # it raises Unmet
        if isinstance(trial, KubeTrial):
            _require_objects(trial)
        elif isinstance(trial, ComposeTrial):
            trial.require_build()
        return True

    return replace(general, in_files=in_files)


def _require_objects(trial: KubeTrial) -> None:
    for name, kinds in _KINDS.items():
        namespaces = []
        for wanted in (kinds, ("Service",)):
            candidates = of_kind(trial.objects, *wanted)
            matches = [obj for obj in candidates if name_of(obj) == name]
            found = f"there are {', '.join(map(name_of, candidates)) or 'none'}"
            require(len(matches) == 1, found, f"one {' or '.join(wanted)} named {name}")
            namespaces.append(trial.namespace_of(matches[0]))
        expected = f"the Service {name} in its Pods' namespace, {namespaces[0]}"
        require(namespaces[0] == namespaces[1], f"it is in {namespaces[1]}", expected)
    # Otherwise chance would decide whether a vote seems to be counted.
    redis = trial.workloads["redis"]
    count = replicas_of(redis) if redis["kind"] == "Deployment" else 1
    require(count < 2, f"it has {count}", "one replica of redis: each would have other votes")
    trial.confined = list(trial.workloads.values())  # a learner's experiments may stand beside it


@requirement("The cluster accepts them, and the Service web answers on port 80")
def answers_other_pods(trial: KubeTrial) -> Verdict:
    trial.deploy()
    trial.add_visitor(trial.namespace, {})
    if of_kind(trial.objects, "NetworkPolicy"):
        # Policies add up, so this one frees the visitor from a default denial of egress.
        selector = {"podSelector": {"matchLabels": {"run": VISITOR}}}
        policy = {**selector, "policyTypes": ["Egress"], "egress": [{}]}
        collection = f"/apis/networking.k8s.io/v1/namespaces/{trial.namespace}/networkpolicies"
        trial.create(collection, {"metadata": {"name": VISITOR}, "spec": policy})
    if not (verdict := expect_page(trial)):
        return verdict
    shell = trial.visitor_in(trial.namespace)
    hint = (
        "The Service needs the port 80, and must select only its own Pods. Each of those must "
        "answer, and no NetworkPolicy may keep other Pods from them."
    )
    return eventually(lambda: expect_available(shell, "http://web", hint=hint), START_S / 2)


@requirement(kubernetes_checks.has_no_token.title, in_files=kubernetes_checks.has_no_token.in_files)
def has_no_token(trial: KubeTrial) -> Verdict:
    return kubernetes_checks.expect_no_token(trial, exempt=())


@requirement("Only web can connect to Redis", in_files=kubernetes_checks.is_store_isolated.in_files)
def is_redis_isolated(trial: KubeTrial) -> Iterator[Verdict]:
    trial.running("redis")
    for pod in trial.pods("redis"):
        sources = other_sources(trial.world, pod, 6379, allowed=trial.pods("web"))
        # It only confirms the policies, and always takes this long if they hold.
        ping = REDIS_PING.format(host=pod["status"].get("podIP"), port=6379, wait_s=1)
        with recording():
            if not sources and trial.visitor_in(trial.namespace)(["sh", "-c", ping]).stdout:
                sources = ["the check's own Pod got an answer"]
        yield kubernetes_checks.expect_isolated(trial, "web", sources)


@file_requirement("The value `replicas` sets the number of Pods of web")
def has_replicas_value(trial: ChartTrial) -> Verdict:
    count = replicas_of(workload_with(trial, f"replicas={_REPLICAS}"))
    expected, hint = f"replicas: {_REPLICAS}", "Use {{ .Values.replicas }}."
    return expect(count == _REPLICAS, expected=expected, found=count, hint=hint)


@requirement("The value `greeting` sets the page's heading")
def has_greeting_value(trial: ChartTrial) -> Verdict:
    greeting = f"Hello-{secrets.token_hex(2)}"
    trial.run(trial.helm_line("upgrade", "--set", f"greeting={greeting}"), program=helm())

    def is_shown() -> Verdict:
        hint = "Pass it in the variable GREETING. Pods are replaced only if their template changes."
        if any(container.env.get("GREETING") == greeting for container in trial.containers("web")):
            hint = "The application must show the variable GREETING on its page."
        expected = f"{greeting} on the page"
        return expect(greeting in trial.page(), expected=expected, found="it is not", hint=hint)

    # The first new Pod may show it. Only the end of the rollout proves that none will.
    if verdict := eventually(is_shown, START_S / 6):
        return verdict
    trial.wait_for_rollout("web")
    return eventually(is_shown, START_S / 6)


@file_requirement("The value `image` sets the image of web")
def has_image_value(trial: ChartTrial) -> Verdict:
    image = "registry.example/poll:2"
    images = images_of(workload_with(trial, f"image={image}"))
    hint = "Use {{ .Values.image }} for the whole name, with its tag."
    return expect(image in images, expected=image, found=", ".join(images), hint=hint)
