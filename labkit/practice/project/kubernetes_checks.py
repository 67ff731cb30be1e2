"""The requirements on the project's Kubernetes objects: that they run, with least privilege."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from labkit.base.types import JsonDict
from labkit.lessons.checks.checks import Verdict, expect, expect_all
from labkit.lessons.checks.state.reachability import other_sources
from labkit.practice.project.image_checks import expect_page, servers
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import (
    containers_in,
    name_of,
    of_kind,
    pod_template,
    values_of,
)
from labkit.practice.project.requirement import file_requirement, requirement
from labkit.practice.project.service_checks import expect_steady_answers, stores_of

_READ_ONLY = "readOnlyRootFilesystem"
_READ_ONLY_HINT = (
    "Set readOnlyRootFilesystem in each container's securityContext. An emptyDir gives it a place "
    "for temporary files."
)
_TOKEN_HINT = "Each Pod needs `automountServiceAccountToken: false`, and no token added by hand."  # noqa: S105
_POLICY_HINT = (
    "A NetworkPolicy must select the Pod of {store}. Policies add up, and each item of `from` "
    "admits Pods on its own."
)


@file_requirement("The manifests describe {services}", is_gate=True)
def has_manifests(trial: KubeTrial) -> bool:
    trial.load()
    return True


@requirement("The cluster accepts them, and the application answers", is_gate=True)
def service_answers(trial: KubeTrial) -> Verdict:
    trial.deploy()
    hint = "Each Service must select only its own Pods, and each of those must answer."
    return expect_page(trial) and expect_steady_answers(trial, hint)


def _states_read_only(trial: KubeTrial) -> Verdict:
    containers = [
        (name_of(workload), container)
        for workload in trial.confined
        for container in containers_in(workload, ["containers"])
    ]
    writable = [item for item in containers if not any(values_of(item[1], _READ_ONLY))]
    trial.blame((name for name, _ in writable), "securityContext", "containers")
    return expect_all(
        containers,
        lambda item: item not in writable,
        expected="/ is mounted read-only",
        describe=lambda item: f"it is writable in {item[0]} (container {item[1].get('name')})",
        hint=_READ_ONLY_HINT,
    )


@requirement("The root file systems are read-only", in_files=_states_read_only)
def is_read_only(trial: KubeTrial) -> Verdict:
    processes = servers(trial)
    trial.blame((p.service for p in processes if p.has_writable_root), _READ_ONLY)
    return expect_all(
        processes,
        lambda process: not process.has_writable_root,
        expected="/ is mounted read-only",
        describe=lambda process: f"it is writable for {process.label}",
        hint=_READ_ONLY_HINT,
    )


@requirement("The containers have no capabilities, and cannot gain privileges")
def is_unprivileged(trial: KubeTrial) -> Iterator[Verdict]:
    processes = servers(trial)
    privileged = (p.service for p in processes if p.has_capabilities or p.can_gain_privileges)
    trial.blame(privileged, "securityContext", "containers")
    yield expect_all(
        processes,
        lambda process: not process.has_capabilities,
        expected="no capabilities in the bounding set",
        describe=lambda process: f"{process.label} has some",
        hint="Drop ALL capabilities in each container's securityContext, and add none.",
    )
    yield expect_all(
        processes,
        lambda process: not process.can_gain_privileges,
        expected="no process can gain privileges",
        describe=lambda process: f"{process.label} can",
        hint="Set allowPrivilegeEscalation to false in each container's securityContext.",
    )


def _accounts_with_rights(trial: KubeTrial) -> set[str]:
    """Return the accounts that the project gives a role. Their Pods are meant to use the API."""
    bindings = of_kind(trial.objects, "RoleBinding")
    subjects = [binding.get("subjects") for binding in bindings]
    return set(map(str, values_of(subjects, "name"))) - {"default"}


def _states_no_token(trial: KubeTrial) -> Verdict:
    key = "automountServiceAccountToken"
    accounts = {name_of(o) for o in of_kind(trial.objects, "ServiceAccount") if o.get(key) is False}
    accounts |= _accounts_with_rights(trial)

    def may_lack_token(workload: JsonDict) -> bool:
        account = next(values_of(workload, "serviceAccountName", "serviceAccount"), "default")
        return next(values_of(workload, key), None) is False or str(account) in accounts

    with_token = (name_of(item) for item in trial.confined if not may_lack_token(item))
    trial.blame(with_token, key, "containers")
    return expect_all(
        trial.confined,
        may_lack_token,
        expected="no token in a volume or a variable",
        describe=lambda workload: f"the Pods of {name_of(workload)} get one",
        hint=_TOKEN_HINT,
    )


@requirement("The Pods have no token for the Kubernetes API", in_files=_states_no_token)
def has_no_token(trial: KubeTrial) -> Verdict:
    return expect_no_token(trial, exempt=_accounts_with_rights(trial))


def expect_no_token(trial: KubeTrial, exempt: Collection[str]) -> Verdict:
    """Judge the Pods of every account that is not `exempt`."""
    token_secrets = {
        name_of(obj)
        for obj in trial.objects
        if obj.get("type") == "kubernetes.io/service-account-token"
    }

    def has_token(pod: JsonDict) -> bool:
        references = list(values_of(pod["spec"], "secret", "secretRef", "secretKeyRef"))
        has_secret = token_secrets.intersection(values_of(references, "name", "secretName"))
        return bool(has_secret) or any(values_of(pod["spec"], "serviceAccountToken"))

    return expect_all(
        [pod for workload in trial.confined for pod in trial.pods_of(workload)],
        lambda pod: pod["spec"].get("serviceAccountName") in exempt or not has_token(pod),
        expected="no token in a volume or a variable",
        describe=lambda pod: f"{name_of(pod)} has one",
        hint=_TOKEN_HINT,
    )


def _has_policy(trial: KubeTrial) -> Verdict:
    stores_of(trial)
    return expect(
        of_kind(trial.objects, "NetworkPolicy"),
        expected=trial.say("a policy that protects {store}"),
        found="there is no NetworkPolicy",
        hint=trial.say(_POLICY_HINT),
    )


def _clients(trial: KubeTrial) -> list[JsonDict]:
    """Return the Pods that may use a store, also those of a Job that has ended or is yet to run."""
    pods = trial.all_pods()
    for obj in of_kind(trial.objects, "Job", "CronJob"):
        labels: JsonDict = next(values_of(pod_template(obj), "labels"), {})
        metadata = {"name": name_of(obj), "namespace": trial.namespace_of(obj), "labels": labels}
        pods.append({"metadata": metadata})
    return pods


@requirement("Only the application can connect to {store}", in_files=_has_policy)
def is_store_isolated(trial: KubeTrial) -> Iterator[Verdict]:
    for store in trial.app.stores:
        trial.running(store)
        for pod in trial.pods(store):
            port = trial.container_port(store, pod)
            sources = other_sources(trial.world, pod, port, allowed=_clients(trial))
            yield expect_isolated(trial, "the application", sources)


def expect_isolated(trial: KubeTrial, clients: str, others: list[str]) -> Verdict:
    """Return the verdict on the `others` that can connect to a store, beside its `clients`."""
    return expect(
        not others,
        expected=f"only the Pods of {clients} can connect",
        found="\n".join(others),
        hint=trial.say(_POLICY_HINT),
    )
