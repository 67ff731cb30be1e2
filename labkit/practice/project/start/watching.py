"""The run of `project start`: one copy for the user to use, and fresh ones for the proof."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from textwrap import indent

from labkit.base.errors import CommandError, InvalidParameter, LabkitError
from labkit.base.lab.relayed_ports import relayed_port
from labkit.client.selection import Selection
from labkit.commands.compose_file.dotenv import read_variables
from labkit.commands.compose_file.locate import read_source
from labkit.practice.project.start import observation, proof
from labkit.practice.project.start.derivation import Proposal, derive
from labkit.practice.project.start.model import Service
from labkit.practice.project.start.recorder import Recorder
from labkit.practice.project.start.recording import Recorded, new_word
from labkit.practice.project.start.running_copy import Endpoint, RunningCopy, running_copy
from labkit.practice.project.start.survey import Survey

_ATTEMPTS_MAX = 4
"""How often the user is asked to complete the recording, and how many proposals are replayed."""


@dataclass(frozen=True)
class _Use:
    """The requests with which the user has written the word, and read it."""

    endpoint: Endpoint
    recording: list[Recorded]
    proposals: list[Proposal]


def watch(learner: Selection, directory: Path, survey: Survey) -> None:
    """Run the application, and add what it shows. If it cannot be, the model gets its obstacle."""
    user, word, dotenv = survey.user, new_word(), _dotenv(directory)
    start = partial(running_copy, learner, directory, survey.model, survey.description)
    user.say("Building and starting a copy of the application, in a disposable lab.")
    with ExitStack() as stack:
        try:
            copy = stack.enter_context(start(lambda line: user.say(f"  {line}")))
        except CommandError:
            raise
        except (LabkitError, OSError) as error:
            survey.model.obstacle = error.message if isinstance(error, LabkitError) else str(error)
            return
        endpoints = _observe(copy, survey)
        service = survey.choose_service()
        can_be_used = user.can_answer and service and service.name in survey.http_ports
        use = _record(copy, survey, endpoints, word, dotenv) if can_be_used else None
        if service:
            _observe_service(copy, survey, service, use)
        if service and use:
            _find_stores(copy, survey, service, word)
    if use:
        _prove(partial(start, lambda _: None), survey, use, dotenv)


def _dotenv(directory: Path) -> dict[str, str]:
    with suppress(LabkitError):
        variables = read_variables(read_source(str(directory / ".env")), {}, lambda _: None)
        return {name: value for name, value in variables.items() if value}
    return {}


def _observe(copy: RunningCopy, survey: Survey) -> list[Endpoint]:
    """Say what each service does, and return the ports at which users may reach the application."""
    model = survey.model
    endpoints = observation.http_endpoints(copy, model)
    for endpoint in endpoints:
        survey.http_ports.setdefault(endpoint.service, []).append(endpoint.port)
    for name, service in model.services.items():
        if not (part := copy.parts.get(name)):
            survey.user.say(f"  {name} has no container")
            continue
        is_silent = part.state == "running" and not (part.ports or part.loopback_ports)
        if (part.state == "done" or is_silent) and not service.ports:
            survey.not_servers.add(name)
        is_amiss = part.state not in ("running", "done") or (service.ports and not part.ports)
        if name in survey.http_ports:
            state = f"answers HTTP on port {_listed(survey.http_ports[name])}"
        elif part.ports:
            state = f"listens on port {_listed(part.ports)}" + (
                ", not for HTTP" * (not service.role)
            )
        elif part.loopback_ports:
            state = f"listens only on its own loopback, port {_listed(part.loopback_ports)}"
            state += ": make it listen on 0.0.0.0"
        else:
            states = {"running": "runs, and listens on no port", "done": "has ended"}
            state = states.get(part.state, f"has failed: {part.state}")
        is_amiss = is_amiss or (service.build and not endpoints)
        survey.user.say(
            f"  {name} {state}", *[indent(part.log, "      ")] * bool(is_amiss and part.log)
        )
    services = model.services
    published = [
        item
        for item in endpoints
        if services[item.service].is_published and item.port in services[item.service].ports
    ]
    return published or endpoints


def _listed(ports: list[int]) -> str:
    return ", ".join(map(str, sorted(ports)))


def _record(
    copy: RunningCopy, survey: Survey, endpoints: list[Endpoint], word: str, dotenv: dict[str, str]
) -> _Use | None:
    """Let the user use the application, until that yields proposals or they give up."""
    user, recorders, lines = survey.user, {}, []
    with ExitStack() as stack:
        for endpoint in endpoints:
            published = survey.model.services[endpoint.service].ports.get(endpoint.port, 0)
            recorder = recorders[endpoint] = Recorder(copy.target(endpoint), published)
            copy.run(recorder.start())
            stack.callback(lambda stop=recorder.stop: copy.run(stop()))
            port = relayed_port(recorder.port) or recorder.port
            note = f", in place of port {published}" if published not in (0, port) else ""
            lines.append(f"    http://localhost:{port}/    {endpoint.service}{note}")
        user.say(
            "",
            "Use the copy once, in a browser or with curl. It has none of your data.",
            *lines,
            "Register and log in, if it needs that. Then create something that contains the word",
            f"    {word}",
            "and load the page that shows it. labkit saves no password.",
        )
        for _ in range(_ATTEMPTS_MAX):
            if answer := user.ask(
                "Press Enter when you have, or type `none` if it stores nothing:"
            ):
                survey.is_stateless = answer.strip("`").lower() == "none"
                if survey.is_stateless:
                    return None
            recordings = {item: list(recorder.recording) for item, recorder in recorders.items()}
            try:
                return _use_in(recordings, word, dotenv)
            except InvalidParameter as error:
                user.say(f"Not yet: {error.message}" + (f"; {error.hint}." if error.hint else "."))
    return None


def _use_in(recordings: dict[Endpoint, list[Recorded]], word: str, dotenv: dict[str, str]) -> _Use:
    """Return the use of the port that has got the word. Raises InvalidParameter."""

    def has_word(endpoint: Endpoint) -> tuple[bool, bool]:
        senders = [item for item in recordings[endpoint] if item.sends(word)]
        return any(item.has_succeeded and item.request.changes_data for item in senders), bool(
            senders
        )

    endpoint = max(recordings, key=has_word)
    return _Use(endpoint, recordings[endpoint], derive(recordings[endpoint], word, dotenv))


def _observe_service(copy: RunningCopy, survey: Survey, service: Service, use: _Use | None) -> None:
    """Find the server's port and a healthy path, and the service in front of it."""
    description = survey.description
    is_direct = use and use.endpoint.service == service.name
    if not (port := survey.choose_port(service, use.endpoint.port if use and is_direct else 0)):
        return
    others = [
        name
        for name in survey.http_ports
        if name != service.name and survey.model.services[name].is_published
    ]
    if use and not is_direct:
        description.facts["entry"] = use.endpoint.service
    elif others and not use:
        reason = f"whether visitors reach {service.name} itself, or through {' or '.join(others)}."
        description.lacks("entry", reason)
    stated = observation.stated_paths(copy.parts[service.name].health_check, service.probe_paths)
    visited = []
    for exchange in use.recording if use else ():
        if exchange.request.method == "GET" and exchange.status == 200:
            path = exchange.request.path.partition("?")[0]
            visited += [] if any(map(str.isdigit, path.replace("/v1/", ""))) else [path]
    target = copy.target(Endpoint(service.name, port))
    path = copy.run(observation.healthy_path(target, stated, visited[:20]))
    question = f"Which path of {service.name} answers with status 200, without a login?"
    while not path and (answer := survey.user.ask(question)):
        path = copy.run(observation.healthy_path(target, [answer], []))
    if path:
        description.facts["health"] = path
    else:
        description.lacks("health", f"{service.name} has answered no path that was tried with 200.")


def _find_stores(copy: RunningCopy, survey: Survey, service: Service, word: str) -> None:
    """Look for the word in the files of the server, and of the services that are not well known."""
    services = survey.model.services.values()
    unknown = [item.name for item in services if not (item.role or item.build)]
    for name, found in copy.files_with(word, [service.name, *unknown]).items():
        directories = observation.data_directories(found["files"], found["mounts"])
        if name != service.name:
            survey.holders += [name] if directories else []
            continue
        question = f"{name} has written {word} to several directories. Which one has its data?"
        if directory := survey.user.choose_if_several(question, directories):
            survey.holders.append(directory)
        elif directories:
            survey.description.lacks("store", f"one of {', '.join(directories)}.")
    if not (survey.holders or any(item.role == "store" for item in services)):
        reason = f"where it keeps its data. {word} is in no file, so it may be only in memory."
        survey.description.lacks("store", reason)


def _prove(
    start: Callable[[], AbstractContextManager[RunningCopy]],
    survey: Survey,
    use: _Use,
    dotenv: dict[str, str],
) -> None:
    """Replay proposals, each on a new copy, and record the first that holds."""
    user, reasons, remaining = survey.user, [], list(use.proposals)
    while remaining and len(reasons) < _ATTEMPTS_MAX:
        proposal = remaining.pop(0)
        user.say(
            "", f"Replaying {'another reading of ' * bool(reasons)}your requests on a new copy."
        )
        try:
            with start() as copy:
                failure: proof.Failure | None = proof.Failure(
                    f"{use.endpoint.service} did not start"
                )
                if use.endpoint in observation.http_endpoints(copy, survey.model):
                    failure = copy.run(proof.replay(proposal, copy.target(use.endpoint)))
        except (LabkitError, OSError) as error:
            failure = proof.Failure(f"the copy did not start: {error}")
        if failure is None:
            user.say(f"  {proof.WRITES} writes were made, and read back.")
            survey.description.facts |= proposal.table
            for name in sorted(proposal.variables.keys() - dotenv.keys()):
                reason = (
                    f"the secret that you typed. Add {name}=… to .env, and keep that out of Git."
                )
                survey.description.lacks(
                    "setup" if "setup" in proposal.table else "headers", reason
                )
            return
        user.say(f"  That has failed: {failure.reason}")
        reasons.append(failure.reason)
        if not failure.is_of_read:
            remaining = [other for other in remaining if other.writing != proposal.writing]
    reason = "the replay of your requests has failed, so they are not saved."
    survey.description.lacks("write", f"{reason} Start again, or see Scenarios in the manual.")
