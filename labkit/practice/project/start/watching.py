"""The run of `project start`: one copy for the user to use, and fresh ones for the proof."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from textwrap import indent

from labkit.base.errors import CommandError, InvalidParameter, LabkitError, Unavailable
from labkit.base.lab.relayed_ports import relayed_port
from labkit.client.selection import Selection
from labkit.commands.compose_file.dotenv import read_variables
from labkit.commands.compose_file.locate import read_source
from labkit.practice.project.start import observation, proof
from labkit.practice.project.start.derivation import Proposal, derive
from labkit.practice.project.start.instance import Part
from labkit.practice.project.start.model import Service
from labkit.practice.project.start.recorder import Recorder
from labkit.practice.project.start.recording import Recorded, new_word
from labkit.practice.project.start.running_copy import (
    Endpoint,
    RunningCopy,
    provisional_facts,
    running_copy,
)
from labkit.practice.project.start.survey import Survey

_VISITED_MAX = 20
_ATTEMPTS_MAX = 4
"""How often the user is asked to complete the recording, and how many proposals are replayed."""
_PENDING_ADVICE = (
    "The copy's cluster has only one node. Change your files so that the Pod fits there: for "
    "example, remove a nodeSelector, or make a required affinity a preferred one. Then start again."
)


@dataclass(frozen=True)
class _Use:
    """The requests with which the user has written the word, and read it."""

    endpoint: Endpoint
    recording: list[Recorded]
    proposals: list[Proposal]


def watch(learner: Selection, directory: Path, survey: Survey) -> None:
    """Run the application, and add what it shows. If it cannot be, the model gets its obstacle."""
    user, word, dotenv = survey.user, new_word(), _dotenv(directory)
    facts = provisional_facts(survey.model, survey.description)
    start = partial(running_copy, learner, directory, survey.model, facts)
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
        if not (service and (port := survey.choose_port(service))):
            return
        server = Endpoint(service.name, port)
        _find_health(copy, survey, server, ())
        others = [endpoint for endpoint in endpoints if endpoint.service != service.name]
        is_hidden = others and not service.is_published
        entrances = others if is_hidden else [server, *others]
        use = _record(copy, survey, entrances, word, dotenv) if user.can_answer else None
        if use:
            _find_stores(copy, survey, service, word)
        else:
            _ask_for_health(copy, survey, server)
    if use:
        if use.endpoint != server:
            survey.description.facts["entry"] = use.endpoint.service
        _prove(partial(start, lambda _: None), survey, server, use, dotenv)
    elif others:
        names = " or ".join(dict.fromkeys(endpoint.service for endpoint in others))
        reason = f"whether visitors reach {service.name} itself, or through {names}."
        survey.description.lacks("entry", reason)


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
            if name in copy.pending:
                survey.user.say(indent(f"{copy.pending[name]}.\n{_PENDING_ADVICE}", "    "))
            continue
        listens = bool(part.ports or part.loopback_ports)
        if not (part.has_failed or listens or service.ports):
            survey.not_servers.add(name)
        survey.user.say(f"  {name} {_state_of(part, service, survey.http_ports.get(name, []))}")
        if part.was_restarted and not part.has_failed:
            survey.user.say(
                "    It failed at first, and was started again when the others were up."
            )
        is_expected = service.ports or (service.build and not endpoints)
        if part.log and (part.has_failed or (is_expected and not part.ports)):
            survey.user.say(indent(part.log, "      "))
    services = model.services
    published = [
        item
        for item in endpoints
        if services[item.service].is_published and item.port in services[item.service].ports
    ]
    return published or endpoints


def _state_of(part: Part, service: Service, http_ports: list[int]) -> str:
    ports = ", ".join(map(str, sorted(http_ports or part.ports or part.loopback_ports)))
    if http_ports and service.ports and service.ports.keys().isdisjoint(http_ports):
        return f"answers HTTP on port {ports}, although its file names {min(service.ports)}"
    if http_ports:
        return f"answers HTTP on port {ports}"
    if part.ports:
        return f"listens on port {ports}" + ("" if service.role else ", but not for HTTP")
    if part.loopback_ports:
        return f"listens only on its own loopback, port {ports}: make it listen on 0.0.0.0"
    if part.has_failed:
        return f"has failed: {part.state}"
    return "has ended" if part.state == "done" else "runs, and listens on no port"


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
            stack.callback(copy.run, recorder.stop())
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
            if any(item.status >= 500 for items in recordings.values() for item in items):
                service = survey.description.facts["service"]
                user.say(f"Some requests have failed. The log of {service} ends with:")
                user.say(indent(copy.log_of(service), "    "))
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


def _find_health(
    copy: RunningCopy, survey: Survey, server: Endpoint, recording: Sequence[Recorded]
) -> None:
    """Look for a healthy path, unless one is known. The copy must not have been used yet."""
    facts, service = survey.description.facts, survey.model.services[server.service]
    if "health" not in facts:
        stated = observation.stated_paths(
            copy.parts[service.name].health_check, service.probe_paths
        )
        pages = [item.request.path for item in recording if not item.request.changes_data]
        visited = list(dict.fromkeys(path.partition("?")[0] for path in pages))[:_VISITED_MAX]
        if path := copy.run(observation.healthy_path(copy.target(server), stated, visited)):
            facts["health"] = path


def _ask_for_health(copy: RunningCopy, survey: Survey, server: Endpoint) -> None:
    description = survey.description
    question = f"Which path of {server.service} answers with status 200, without a login?"
    while "health" not in description.facts:
        if not (path := survey.user.ask(question)):
            description.lacks("health", "no path that was tried has got status 200.")
            return
        if copy.run(observation.is_healthy(copy.target(server), path)):
            description.facts["health"] = path
        else:
            survey.user.say(f"{path} has not.")


def _find_stores(copy: RunningCopy, survey: Survey, service: Service, word: str) -> None:
    """Look for the word in the files of the server, and of the services that are not well known."""
    services = survey.model.services.values()
    unknown = [item.name for item in services if not (item.role or item.build)]
    try:
        holders = copy.files_with(word, [service.name, *unknown])
    except LabkitError as error:  # the recording is still good
        survey.description.lacks("store", f"which files have its data, because {error.message}")
        return
    for name, found in holders.items():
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
    server: Endpoint,
    use: _Use,
    dotenv: dict[str, str],
) -> None:
    """Replay proposals, each on a new copy, and record the first that holds."""
    user, remaining, is_first = survey.user, list(use.proposals), True
    for _ in range(_ATTEMPTS_MAX):
        proposal = remaining[0]
        subject = "your requests" if is_first else "another reading of your requests"
        user.say("", f"Replaying {subject} on a new copy.")
        try:
            with start() as copy:
                if not {server, use.endpoint} <= {*observation.http_endpoints(copy, survey.model)}:
                    raise Unavailable(f"{use.endpoint.service} does not answer")
                if is_first:
                    _find_health(copy, survey, server, use.recording)
                    _ask_for_health(copy, survey, server)
                failure = copy.run(proof.replay(proposal, copy.target(use.endpoint)))
        except CommandError:
            raise
        except (LabkitError, OSError) as error:  # which says nothing about the proposal
            user.say(f"  The copy did not start: {error}")
            continue
        if failure is None:
            user.say(f"  {proof.WRITES} writes were made, and read back.")
            _accept(proposal, survey, dotenv)
            return
        user.say(f"  That has failed: {failure.reason}")
        remaining, is_first = remaining[1:], False
        if not failure.is_of_read:
            remaining = [other for other in remaining if other.writing != proposal.writing]
        if not remaining:
            break
    reason = "the replay of your requests has failed, so they are not saved."
    survey.description.lacks("write", f"{reason} Start again, or see Scenarios in the manual.")


def _accept(proposal: Proposal, survey: Survey, dotenv: dict[str, str]) -> None:
    survey.description.facts |= proposal.table
    for name in sorted(proposal.variables.keys() - dotenv.keys()):
        reason = f"the secret that you typed. Add {name}=… to .env, and keep that out of Git."
        survey.description.lacks("setup" if "setup" in proposal.table else "write", reason)
