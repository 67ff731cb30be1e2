"""The requirements on the application's services. Kubernetes' milestones share some of them."""

from __future__ import annotations

import shlex
import time
from collections.abc import Iterator
from dataclasses import replace

from labkit.base.polling import wait_until
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.probes import expect_failing_health_check
from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.practice.project.compose import ComposeTrial, StackTrial
from labkit.practice.project.image_checks import expect_page
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import WORKLOADS, of_kind, replicas_of, values_of
from labkit.practice.project.members import broken, unsettled
from labkit.practice.project.requirement import NotApplicable, file_requirement, requirement
from labkit.practice.project.traffic import expect_no_loss, measure
from labkit.practice.project.trial import START_S, Trial
from labkit.practice.project.writes import expect_survival, ledger_of

_HEALTH_TIMEOUT_S = 30.0


def stores_of(trial: Trial) -> tuple[str, ...]:
    """Return the services that keep the data. Raises NotApplicable if there are none."""
    if not trial.app.stores:
        raise NotApplicable(f"no other service stores the data of {trial.app.service}")
    return trial.app.stores


def require_shared_data(trial: Trial) -> None:
    """Raise NotApplicable if replicas of the application's service could not share its data."""
    if trial.app.data_directory and not trial.app.stores:
        raise NotApplicable(
            trial.say("{service} keeps its data in {directory}, so only one replica can run")
        )


# -- the application runs ------------------------------------------------------------------------


@file_requirement("compose.yaml describes {services}", is_gate=True)
def has_compose_file(trial: ComposeTrial) -> bool:
    trial.load()
    trial.require_build()
    return True


@file_requirement("stack.yaml describes {services}", is_gate=True)
def has_stack_file(trial: StackTrial) -> bool:
    trial.load()
    return True


def _publishes_port(trial: ComposeTrial) -> Verdict:
    ports = trial.published_ports(trial.entry)
    hint = f'In `ports`, the host\'s port comes first: "8000:{trial.entry_port}".'
    if not ports and any(map(trial.published_ports, trial.services)):
        hint = "If visitors come through a proxy, name that as `entry` in labkit.toml."
    return expect(
        trial.entry_port in ports,
        expected=f"{trial.entry} publishes its port {trial.entry_port}",
        found=f"it publishes {ports or 'none'}",
        hint=hint,
    )


@requirement(
    "It starts, and {responder} answers on a published port", in_files=_publishes_port, is_gate=True
)
def publishes(trial: ComposeTrial) -> Verdict:
    trial.deploy()
    return expect_page(trial) and expect_steady_answers(trial, "Each replica must answer.")


def expect_steady_answers(trial: Trial, hint: str) -> Verdict:
    """Send many requests, unless the entry has no page that needs no login."""
    if trial.accepts_refusal and trial.request().exit_code:
        return expect(True, expected="an answer", found="an answer")
    arguments = ["--header", f"Host:{trial.host}", trial.url + trial.app.health]
    return trial.expect_available(shlex.join(arguments), hint)


@requirement("A write can be read back", is_gate=True)
def reads_back(trial: Trial) -> bool:
    ledger_of(trial).write()
    return True


@requirement("Every part of the application keeps running, or completes", added_after="0.10.0")
def all_run(trial: Trial) -> Verdict:
    def is_decided() -> bool:
        members = trial.members()
        return bool(broken(members)) or not unsettled(members, time.time())

    wait_until(is_decided, 1.5 * START_S, every_s=0.3)
    members = trial.members()
    failing = broken(members) or unsettled(members, time.time())
    trial.blame(item.name for item in failing)
    states = {"crashed": "crashes", "failed": "has failed", "running": "keeps restarting"}
    found = [f"{item.name} {states.get(item.state, 'does not become ready')}" for item in failing]
    return expect(
        not failing,
        expected="nothing crashes or fails",
        found="\n".join([*found, trial.explanation()]).strip() if failing else "nothing does",
    )


def _states_replicas(trial: StackTrial | KubeTrial) -> Verdict | bool:
    require_shared_data(trial)
    if isinstance(trial, StackTrial):
        count = (trial.services[trial.app.service].get("deploy") or {}).get("replicas", 1)
    else:
        workload = trial.workloads[trial.app.service]
        if workload["kind"] == "DaemonSet":
            raise NotApplicable(f"{trial.app.service} has a Pod on each node")
        if of_kind(trial.objects, "HorizontalPodAutoscaler"):
            return True
        count = replicas_of(workload)
    return expect(count != 1, expected="2 or more `replicas`", found=count)


@requirement("At least two replicas of {service} run", in_files=_states_replicas)
def is_replicated(trial: Trial) -> Verdict:
    def has_replicas() -> Verdict:
        count = len(trial.shells(trial.app.service))
        return expect(count > 1, expected="2 or more running `replicas`", found=count)

    return eventually(has_replicas, START_S / 3)


# -- its data ------------------------------------------------------------------------------------


@file_requirement("{store} publishes no port")
def is_store_private(trial: ComposeTrial) -> Iterator[Verdict]:
    for store in stores_of(trial):
        ports = trial.services[store].get("ports") or ()
        # For a developer's own tools, a port on loopback is a usual and harmless choice.
        is_local = all(p.get("host_ip") == "127.0.0.1" for p in ports)
        is_on_host = trial.services[store].get("network_mode") == "host"
        exposures = [] if is_local else [f"{store} has `ports`"]
        exposures += [f"{store} has the host's network"] if is_on_host else []
        trial.blame([store] if exposures else [], "ports", "network_mode")
        yield expect_private(trial, exposures)


def expect_private(trial: ComposeTrial, exposures: list[str]) -> Verdict:
    """Return the verdict on the ways in which a store is open to the host."""
    return expect(
        not exposures,
        expected=trial.say("only other services reach {store}"),
        found="; ".join(exposures),
        hint="Services reach each other by name, without a port on the host.",
    )


def _storage_hint(trial: ComposeTrial | KubeTrial) -> str:
    storage = "PersistentVolumeClaim" if isinstance(trial, KubeTrial) else "named volume"
    if trial.app.data_directory and not trial.app.stores:
        return trial.say(f"A {storage} must be mounted at {{directory}}, where {{service}} writes.")
    holder = trial.say("{store}" if trial.app.stores else "{service}")
    return f"A {storage} must be mounted at the very directory to which {holder} writes its data."


def _has_storage(trial: ComposeTrial | KubeTrial) -> Verdict:
    ledger_of(trial)  # it does not apply without writes
    holders = [*trial.app.stores, trial.app.service]
    if isinstance(trial, KubeTrial):
        keys = ("persistentVolumeClaim", "volumeClaimTemplates")
        # A cluster may have a database that Compose, and so the description, lacks.
        has_storage = any(values_of(of_kind(trial.objects, *WORKLOADS), *keys))
    else:
        mounts = [item for name in holders for item in trial.services[name].get("volumes") or ()]
        has_storage = any(mount.get("source") for mount in mounts)
    return expect(
        has_storage,
        expected="storage that outlasts a container",
        found=f"{' and '.join(trial.app.stores or holders)} has none",
        hint=_storage_hint(trial),
    )


@requirement("The writes survive when the containers are replaced", in_files=_has_storage)
def keeps_data(trial: ComposeTrial | KubeTrial) -> Verdict:
    return expect_survival(trial, trial.replace_data_holders, _storage_hint(trial))


@requirement("The writes are not in a bind mount")
def has_no_bound_data(trial: ComposeTrial) -> Verdict | bool:
    mounts = [mount for item in trial.services.values() for mount in item.get("volumes") or ()]
    if not any(mount["type"] == "bind" and not mount.get("read_only") for mount in mounts):
        return True

    def start_afresh() -> None:
        trial.compose("down --volumes")
        trial.compose("up -d")

    return expect(
        not expect_survival(trial, start_afresh, ""),
        expected="the writes are deleted with the volumes",
        found="they are still there",
        hint="A source that begins with ./ is a bind mount. Give a name, and list it in `volumes`.",
    )


# -- its health ----------------------------------------------------------------------------------


@file_requirement("{service} waits until {store} is healthy")
def waits_for_store(trial: ComposeTrial) -> Iterator[Verdict]:
    # It may wait for a migration, which waits for the store.
    conditions, pending = dict[str, set[str]](), [trial.app.service]
    while pending:
        for name, need in (trial.services.get(pending.pop(), {}).get("depends_on") or {}).items():
            pending += [] if name in conditions else [name]
            conditions.setdefault(name, set()).add(need["condition"])
    for store in stores_of(trial):
        yield expect(
            "service_healthy" in conditions.get(store, ()),
            expected=f"{trial.app.service} depends on {store}, with the condition service_healthy",
            found=", ".join(sorted(conditions.get(store, ()))) or f"it does not depend on {store}",
            hint=f"`depends_on` takes a condition, which needs a health check of {store}.",
        )


def _expect_failure_while_idle(trial: ComposeTrial, service: str) -> Verdict:
    config = trial.running(service)[0].details["Config"]
    test = (config.get("Healthcheck") or {}).get("Test") or []
    environment = config.get("Env") or ()
    return expect_failing_health_check(trial.world, config["Image"], test, {}, env=environment)


@requirement("{store} is not healthy before it listens")
def tests_store(trial: ComposeTrial) -> Iterator[Verdict]:
    for store in stores_of(trial):
        hint = (
            f"Give {store} a health check that asks its server, as `pg_isready` and "
            "`redis-cli -e ping` do."
        )
        verdict = _expect_failure_while_idle(trial, store)
        trial.blame([] if verdict else [store], "healthcheck")
        yield replace(verdict, hint=hint)


def _has_restart_policy(trial: ComposeTrial) -> Verdict:
    service = trial.services[trial.app.service]
    policy = (service.get("deploy") or {}).get("restart_policy")
    return expect(
        policy is not None or service.get("restart", "no") != "no",
        expected=trial.say("{service} runs again after its process was killed"),
        found="it has no `restart`",
        hint="Give it a restart policy.",
    )


@requirement("{service} starts again after a crash", in_files=_has_restart_policy)
def restarts(trial: ComposeTrial) -> Verdict:
    before = trial.running(trial.app.service)[0]
    # `docker kill` would count as a deliberate stop, after which no policy restarts it.
    if trial.on_host(f"kill -KILL {before.pid}").exit_code:
        raise CannotJudge(trial.say("the check could not kill the process of {service}"))

    def has_restarted() -> Verdict:
        container = trial.world.container(before.id)
        return expect(
            container.started_at != before.started_at,
            expected=trial.say("{service} runs again after its process was killed"),
            found=f"it is {container.state}",
            hint="Give it a restart policy.",
        )

    verdict = eventually(has_restarted, START_S / 4)
    if not verdict.passed:
        trial.set_up(f"docker start {before.id}")  # for the next requirement
    return verdict


def _health_command(container: Container) -> list[str]:
    """Return the command of a container's health check, which is empty if it has none."""
    form, *command = (container.details["Config"].get("Healthcheck") or {}).get("Test") or ["NONE"]
    if form == "NONE":
        return []
    return ["sh", "-c", *command] if form == "CMD-SHELL" else command


def _health_hint(trial: ComposeTrial) -> str:
    return f"Request {trial.words['health']}, and exit with an error unless its status is 200."


def health_status(trial: ComposeTrial) -> int:
    """Run the health check of the application's service, and return its exit status."""
    container = trial.running(trial.app.service)[0]
    line = shlex.join(["docker", "exec", container.name, *_health_command(container)])
    return trial.attempt(line, timeout_s=_HEALTH_TIMEOUT_S).exit_code


def expect_healthy(trial: ComposeTrial) -> Verdict:
    """Return whether the application's service has a health check, and that passes."""

    def passes() -> Verdict:
        status = health_status(trial)
        hint = "The image lacks that program." if status in (126, 127) else ""
        expected = "it passes while the application works"
        return expect(not status, expected=expected, found="it fails", hint=hint, final=bool(hint))

    trial.page()
    if not _health_command(trial.running(trial.app.service)[0]):
        expected, hint = trial.say("a `healthcheck` for {service}"), _health_hint(trial)
        return expect(False, expected=expected, found="it has none", hint=f"Add one. {hint}")
    # A proxy may answer before the service that has just been restarted does.
    return passes() or eventually(passes, START_S / 4)


@requirement("The health check of {service} passes, and fails unless it listens")
def tests_service(trial: ComposeTrial) -> Verdict:
    verdict, hint = expect_healthy(trial), _health_hint(trial)
    return verdict and replace(_expect_failure_while_idle(trial, trial.app.service), hint=hint)


@requirement("No request fails while the tasks of {service} are replaced")
def updates_stack(trial: StackTrial) -> Verdict:
    require_shared_data(trial)
    hint = "Another task must serve while one stops, and that one must finish its requests."
    if not trial.running(trial.app.service)[0].details["Config"].get("Healthcheck"):
        hint = "Swarm sends requests to a new task at once, unless it has a health check."
    with measure(trial, f"{trial.name}_{trial.entry}") as load:
        trial.update(trial.app.service)
    return expect_no_loss(load, hint)
