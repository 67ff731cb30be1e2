"""The part of `project start` inside the disposable lab, which deploys and inspects the copy."""

from __future__ import annotations

import json
import shlex
import time
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, field
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.compose_labels import SERVICE_LABEL
from labkit.base.errors import LabkitError, Unavailable
from labkit.base.kubeapi.pods import node_of
from labkit.base.polling import wait_until
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.kube_facts import key_of
from labkit.client.diagnosis.kube_waits import unscheduled
from labkit.client.selection import Selection
from labkit.lessons.checks.state.engine_view import Container
from labkit.load.application import Application, read_application
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import WORKLOADS, name_of, of_kind
from labkit.practice.project.members import broken, unsettled
from labkit.practice.project.runner import Unmet, tail
from labkit.practice.project.start.model import Platform
from labkit.practice.project.trial import START_S, Trial

_QUIET_S = 10.0
"""How long a service that names no port is given to open one."""
_SEARCH_S = 15
_TIMED_OUT = (124, 143)
"""The status of `timeout` from coreutils, and from BusyBox."""


@dataclass
class Part:
    """A service as it runs. `node`, `id` and `address` lead to one of its containers."""

    service: str
    node: str
    id: str
    address: str
    state: str
    """`running`, `done`, or else what is wrong."""
    ports: list[int] = field(default_factory=list)
    """The TCP ports on which it listens for other containers."""
    loopback_ports: list[int] = field(default_factory=list)
    health_check: str = ""
    log: str = ""
    was_restarted: bool = False

    @property
    def has_failed(self) -> bool:
        return self.state not in ("running", "done")


def trial_for(platform: Platform, directory: Path, application: Application) -> Trial:
    """Return a trial that has read its files, and has not judged them. Raises Unmet."""
    if platform == "compose":
        compose = ComposeTrial(directory, application)
        compose.services = compose.model["services"]
        return compose
    if platform == "kubernetes":
        cluster = KubeTrial(directory, application)
        cluster.adopt(cluster.stated_objects())
        cluster.workloads |= {name_of(obj): obj for obj in of_kind(cluster.objects, *WORKLOADS)}
        return cluster
    return Trial(directory, application)


class Instance:
    """The copy in the directory `project`. Each public method prints its result as JSON."""

    _trial: Trial

    def start(self, platform: Platform, expected: dict[str, bool]) -> None:
        """Deploy it, and wait until the `expected` services listen; those with False need not."""
        self._started_at = time.time()
        directory = Path("project").resolve()
        try:
            trial = self._trial = trial_for(platform, directory, read_application(directory))
            trial.start_ahead()
            is_built_by_compose = isinstance(trial, ComposeTrial) and not any(
                map(trial.built_as, trial.images())
            )
            if not is_built_by_compose:
                trial.build_all()
            trial.deploy()
            parts = self._settled_parts(expected)
            if isinstance(trial, ComposeTrial) and any(part.has_failed for part in parts):
                parts = self._started_again(trial, parts, expected)
            pending = _scheduling_problems(trial) if isinstance(trial, KubeTrial) else {}
        except LabkitError as error:
            problem = error.found if isinstance(error, Unmet) else error.message
            _reply({"problem": "\n".join([problem, *self._failures()])})
        else:
            _reply({"parts": [asdict(part) for part in parts], "pending": pending})

    def _started_again(
        self, trial: ComposeTrial, parts: list[Part], expected: dict[str, bool]
    ) -> list[Part]:
        """Start what has failed once the rest listens. A new database is slower than its client."""
        failed = {part.service for part in parts if part.has_failed}
        if rest := {name: value for name, value in expected.items() if name not in failed}:
            wait_until(
                lambda: not any(map(rest.get, _silent(self._parts(), rest))),
                START_S / 2,
                every_s=0.5,
            )
            trial.compose("up -d")
            parts = self._settled_parts(expected)
            for part in parts:
                part.was_restarted = part.service in failed
        return parts

    def _failures(self) -> Iterator[str]:
        with suppress(LabkitError, AttributeError):  # nothing may have been deployed
            for part in self._parts():
                if part.has_failed and part.log:
                    yield f"{part.service} ({part.state}):\n{part.log}"

    def _settled_parts(self, expected: dict[str, bool]) -> list[Part]:
        started = time.monotonic()
        while True:
            parts, members = self._parts(), self._trial.members()
            waited_s = time.monotonic() - started
            silent = _silent(parts, expected)
            is_waiting = any(expected[name] for name in silent) or silent == expected.keys()
            is_waiting |= bool(silent) and waited_s < _QUIET_S
            is_waiting |= bool(unsettled(members, time.time()))
            is_down = any(part.has_failed for part in parts if part.service in expected)
            if not is_waiting or (is_down and broken(members)) or waited_s > START_S:
                return parts
            time.sleep(0.5)

    def _containers(self) -> Iterator[tuple[str, str, str, Container]]:
        """Yield the service, the node, the address and the container of each part."""
        trial = self._trial
        if isinstance(trial, KubeTrial):
            for name in trial.workloads:
                for pod in trial.pods(name):
                    node, address = pod["spec"].get("nodeName"), pod["status"].get("podIP", "")
                    for container in trial.containers_of(pod) if node else ():
                        yield name, node, address, container
            return
        is_compose = isinstance(trial, ComposeTrial)
        label = SERVICE_LABEL if is_compose else ()
        for container in trial.world.containers(label=label):
            if is_compose or container.name == trial.name:
                networks = container.details["NetworkSettings"]["Networks"].values()
                address = next(filter(None, (item["IPAddress"] for item in networks)), "127.0.0.1")
                name = container.labels.get(SERVICE_LABEL, trial.app.service)
                yield name, "default", address, container

    def _parts(self) -> list[Part]:
        parts: dict[str, Part] = {}
        for service, node, address, container in self._containers():
            if service in parts and parts[service].state == "running":
                continue
            state = container.state
            if state == "exited":
                state = (
                    f"exited with status {container.exit_code}" if container.exit_code else "done"
                )
            part = parts[service] = Part(service, node, container.id, address, state)
            check = container.details["Config"].get("Healthcheck") or {}
            part.health_check = " ".join(check.get("Test") or ())
            with suppress(LabkitError), closing(self._trial.lab_client()) as lab:  # it may end now
                part.log = tail(self._trial.node.logs(container.id), 8)[-1500:]
                query = {"node": node, "id": container.id}
                sockets = lab.json("GET", "/v1/diagnosis/sockets", query=query)
                for protocol, host, port, _ in sockets["listeners"]:
                    ports = part.loopback_ports if ip_address(host).is_loopback else part.ports
                    if protocol == "tcp" and port not in ports:
                        ports.append(port)
        return list(parts.values())

    def logs(self) -> None:
        """List the last output of each service."""
        _reply({part.service: part.log for part in self._parts()})

    def find(self, word: str, services: list[str]) -> None:
        """For each service, list its mounts, and the files that have got a word since the start."""
        minutes = int(time.time() - self._started_at) // 60 + 1
        holders: dict[str, dict[str, list[str]]] = {}
        for service, _, _, container in self._containers():
            if service in services and container.running:
                root = f"/proc/{container.pid}/root"
                mounts = [mount["Destination"] for mount in container.details["Mounts"]]
                tops = shlex.join(f"{root}{path}/" for path in ("", *mounts))
                # With -F, BusyBox stops reading a line at a zero byte, and so misses SQLite's rows.
                search = f"-xdev -type f -mmin -{minutes} -exec grep -l {shlex.quote(word)} {{}} +"
                result = self._trial.on_host(f"timeout {_SEARCH_S} find {tops} {search}")
                if result.exit_code in _TIMED_OUT:
                    raise Unavailable(f"the search in {service} took more than {_SEARCH_S} s.")
                files = sorted({line.removeprefix(root) for line in result.stdout.splitlines()})
                if files:
                    holders[service] = {"files": files[:100], "mounts": mounts}
        _reply(holders)


def _scheduling_problems(trial: KubeTrial) -> dict[str, str]:
    """Return why each workload has a Pod without a node. Such a Pod has no container or log."""
    keys = {}
    for name in trial.workloads:
        for listed in trial.pods(name):
            if not node_of(listed):
                keys[name] = key_of("pods", listed)
    if not keys:
        return {}
    problems = {}
    with Facts(Selection.isolated(trial.paths)) as facts:
        cluster = facts.whole_cluster
        for name, key in keys.items():
            if cluster and (pod := cluster.view.value(key)) and not node_of(pod):
                problems[name] = "\n".join(finding.text for finding in unscheduled(cluster, pod))
    return problems


def _silent(parts: list[Part], services: Iterable[str]) -> set[str]:
    """Return those of some services that neither listen nor have completed."""
    heard = {p.service for p in parts if p.ports or p.loopback_ports or p.state == "done"}
    return set(services) - heard


def _reply(result: dict[str, Any]) -> None:
    print(json.dumps(result))
