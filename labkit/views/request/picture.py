"""The drawing of a captured request's path, or of why no request is sent to a Service."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, NotFound
from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.endpoint_slices import SLICES, endpoints_in, group_by_service
from labkit.base.kubeapi.gateway_api import GATEWAY_NAME_LABEL, HTTP_ROUTES
from labkit.base.network.port_argument import port_in
from labkit.base.types import Json, JsonDict
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.diagnose import failure_of
from labkit.client.diagnosis.findings import Finding, unix_time
from labkit.client.diagnosis.kube_facts import address_of, name_of, namespace_of, subject_of
from labkit.client.diagnosis.kube_services import no_endpoints
from labkit.client.diagnosis.model import BROWSER, Destination
from labkit.client.diagnosis.service_backends import OtherBackends, other_backends
from labkit.client.selection import Selection
from labkit.commands.explain.named import findings_of
from labkit.views.common import diagram
from labkit.views.common.frames import Frame, Placed, ShapePool, describe, still
from labkit.views.common.packet_ends import ends
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.objects.picture import parse_workload_args
from labkit.views.request.drawing import WIDTH, path_frames
from labkit.views.request.sending import plan_request, service_of
from labkit.views.request.state import (
    Endpoint,
    MissingLink,
    Outcome,
    PathPoint,
    endpoints_of,
    legs_of,
    missing_link,
    outcome_of,
    own_legs,
    receiver_of,
    services_at,
    steps_of,
    title_of,
)
from labkit.views.subjects import kube_subjects

if TYPE_CHECKING:
    from labkit.client import LabClient


_ENDPOINTS_MAX = 5
_SETTLING_S, _RECENT_S = 2, 120


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the request view."""
    state = read(client, words)
    return still(state, lines=len(state["frames"])), describe(state)


def read(client: LabClient, words: list[str]) -> JsonDict:
    """Build the view of a captured request, or of one that it sends now. Raises LabkitError."""
    word, namespace = parse_workload_args(words)
    captures = [row for row in client.json("GET", "/v1/captures") if row["kind"] == "pods"]
    # An older capture could show a success that no longer happens.
    newest = [row for row in captures if not row.get("request")][-1:]
    chosen = [row for row in captures if row["id"] == word] if word else newest
    if word and not chosen:
        return _of_subject(client, word, namespace, newest)
    if not chosen:
        raise NotFound("no request was recorded", hint="%lab view request SERVICE")
    if story := _of_capture(client, chosen[0]["id"], set()):
        return story
    raise NotFound(
        "the capture has no request to a pod; a client that cannot resolve the name sends none, "
        "and a pod that starts during a capture is not captured",
        hint="%lab view request SERVICE",
    )


def _of_subject(
    client: LabClient, word: str, namespace: str, captures: Sequence[JsonDict]
) -> JsonDict:
    """Build the view of the user's recent request to an object, or else of a new one."""
    with Facts(client.selection, lab=client) as facts:
        subjects, cluster = kube_subjects(facts, word, namespace), facts.cluster
        if cluster is None or not subjects:
            raise NotFound(
                f"view request: no Service, workload, route or container is named '{word}'",
                hint="kubectl get services -A" if cluster else "docker ps",
            )
        subject = subjects[0]
        addresses = set(map(address_of, subject.pods))
        service = service_of(cluster, subject)
        # Endpoints and rules follow a new object within moments.
        age_s = time.time() - unix_time((service or subject.obj)["metadata"]["creationTimestamp"])
        time.sleep(min(max(_SETTLING_S - age_s, 0), _SETTLING_S))
        if service:
            home, name = namespace_of(service), name_of(service)
            if backends := other_backends(cluster, service):
                return _not_followed(service, backends)
            slices = group_by_service(facts.objects(SLICES)).get(f"{home}/{name}", [])
            if not any(endpoint.is_ready for endpoint in endpoints_in(slices)):
                findings = findings_of(
                    facts, subject_of(service), lambda _: [no_endpoints(cluster, service)]
                )
                return _broken(name, home, missing_link(cluster, service), findings)
            addresses |= {endpoint.address for endpoint in endpoints_in(slices)}
            addresses |= services_at([service]).keys()
        for capture in captures if addresses else ():
            is_recent = capture["running"] or time.time() - capture["ended_ns"] / 1e9 < _RECENT_S
            if is_recent and (story := _of_capture(client, capture["id"], addresses)):
                return story
        body = plan_request(cluster, subject, port_in(word))
    sent = client.json("POST", "/v1/captures/request/pods", body)
    if story := _of_capture(client, sent["id"], set()):
        return story
    raise Conflict(
        f"view request: no node captured the request to {body['address']}:{body['port']}",
        hint=f"%explain {subject.word} {' '.join(subject.scope)}",
    )


def _of_capture(client: LabClient, identifier: str, addresses: set[str]) -> JsonDict | None:
    """Build the view of a capture's request to one of `addresses`, or to any. None without one."""
    services, pods, endpoints = (
        client.json("GET", f"/v1/kube/objects/{kind}") for kind in ("services", "pods", SLICES)
    )
    by_service, by_address = group_by_service(endpoints), services_at(services)
    gateways = _gateways_at(services, by_service)
    response = client.json("GET", f"/v1/captures/{identifier}/flows")
    flows, sent = response["flows"], response.get("request") or {}
    legs = own_legs(flows, sent) if sent else legs_of(flows, addresses, gateways)
    if not legs:
        return None
    gateway = gateways.get(receiver_of(legs[-2]), "") if len(legs) > 1 else ""
    listed = client.json("GET", f"/v1/kube/objects/{HTTP_ROUTES}") if gateway else ()
    address = receiver_of(legs[-1]).rpartition(":")[0]
    routes = _routes_between(gateway, address, listed, by_service)
    if routes:
        endpoints = by_service[routes[0][1]]
    elif len(legs) == 1:
        endpoints = by_service.get(_addressed_service(legs[0], services), [])
    backends = endpoints_of(legs, flows, endpoints, by_address)
    outcome = outcome_of(legs[-1], flows)
    is_at_backend = len(legs) > 1 or not sent.get("host")
    if sent and is_at_backend and re.search(r"HTTP/\S+ 4", outcome.text):
        outcome = outcome._replace(has_failed=False)  # the view has only guessed the path
    if sent.get("tls") and not is_at_backend and not outcome.has_failed:
        outcome = _decrypted_outcome(sent["status"])
    if outcome.has_failed:
        outcome = outcome._replace(
            cause=_current_cause(client.selection, legs[-1], pods, {} if is_at_backend else sent)
        )
    story = request_story(legs, by_address, response["names"], backends, gateway, routes, outcome)
    story["facts"].append("sent by this view" if sent else "from your capture")
    if sent.get("note"):
        first = story["frames"][0]
        story["frames"][0] = first._replace(say=f"{sent['note']} {first.say}")
    return story


def _decrypted_outcome(status: str) -> Outcome:
    """Return a proxy's own reply to an HTTPS request, which only the client could read."""
    if match := re.match(r"HTTP/\S+ (\d)", status):
        return Outcome(f"The client decrypted the reply {status}.", match[1] in "45")
    return Outcome("The connection was accepted, but the client got no reply over TLS.", True)


def _addressed_service(request: JsonDict, services: Sequence[JsonDict]) -> str:
    """Return the Service at whose address or node port a request was aimed, or ""."""
    address, port = ends(request["hops"][0])[2:]
    for service in services:
        node_ports = [row.get("nodePort") for row in service["spec"].get("ports") or ()]
        if address in services_at([service]) or port in node_ports:
            return f"{namespace_of(service)}/{name_of(service)}"
    return ""


def _current_cause(
    selection: Selection, request: JsonDict, pods: Sequence[JsonDict], sent: JsonDict
) -> str:
    """Return why a request would fail in the cluster as it is now, or ""."""
    first = request["hops"][0]
    source, _, address, port = ends(first)
    to = Destination(address, port, "udp" if request["protocol"] == "UDP" else "tcp")
    if sent:
        scheme = "https" if sent.get("tls") else "http"
        to = to._replace(scheme=scheme, path=sent["path"], host_header=sent["host"])
    sender, hop = first["place"]["name"].partition("/")[2], None
    for pod in pods:
        # A pod that began after the capture is known only by its address.
        is_sender = sender in (name_of(pod), "") and address_of(pod) == source
        if is_sender and not pod["spec"].get("hostNetwork"):
            hop = failure_of(f"pod/{name_of(pod)}", to, namespace_of(pod), selection=selection)
            break
    else:
        if not sender and first["direction"] == "in" and address not in map(address_of, pods):
            hop = failure_of(BROWSER, to, selection=selection)
    return f"The cluster now: {hop.finding}. Check with: {hop.command}" if hop else ""


# -- the path ---------------------------------------------------------------------------------


def request_story(
    legs: Sequence[JsonDict],
    services: Mapping[str, str],
    names: Mapping[str, str],
    endpoints: Sequence[Endpoint] = (),
    gateway: str = "",
    routes: Sequence[tuple[str, str]] = (),
    outcome: Outcome | None = None,
) -> JsonDict:
    """Build the view state: a frame for each hop, and the `endpoints` among which it chose.

    `routes` holds the HTTPRoutes, each with its Service, that lead from `gateway` to the last pod.
    """
    steps, pool = steps_of(legs, services, names), ShapePool()
    # The last rule or proxy chose the endpoint; the nodes after it only forward the packet.
    chooser = max((n for n, step in enumerate(steps[:-1]) if step.kind != "node"), default=0)
    outcome = outcome or Outcome()
    destination = steps[-1].target.rpartition(":")[0]
    steps[-1] = steps[-1]._replace(said=f"{steps[-1].said} {outcome.text}".strip())
    has_service = destination in services or any(step.kind == "rule" for step in steps)
    via = "through a Service" if has_service else "direct"
    if len(legs) > 1:
        via = "through a proxy"
    if gateway:
        via = f"through Gateway {gateway}"
        steps[chooser] = steps[chooser]._replace(said=_route_caption(legs, gateway, routes))
    if routes:
        names_of_routes = " or ".join(dict.fromkeys(route for route, _ in routes))
        steps[chooser] = steps[chooser]._replace(kind="route", route=f"HTTPRoute {names_of_routes}")
    shown, hidden = _shown_endpoints(steps[-1], endpoints)
    if destination in services:  # no endpoint is known to have been chosen
        shown, hidden = list(endpoints[:_ENDPOINTS_MAX]), len(endpoints[_ENDPOINTS_MAX:])
    notes = [f"Endpoints now: {len(endpoints)}"] if endpoints else []
    notes += [f"{hidden} of them not drawn"] if hidden else []
    frames = path_frames(steps, shown, outcome, pool, " · ".join(notes), is_direct=via == "direct")
    return _story(
        f"The path of {title_of(legs[0])}",
        [via,
         "on " + ", ".join(dict.fromkeys(step.node for step in steps if step.node))],
        pool,
        frames,
    ) | {"conclusion": outcome.cause}  # fmt: skip


def _route_caption(
    legs: Sequence[JsonDict], gateway: str, routes: Sequence[tuple[str, str]]
) -> str:
    # An encrypted connection, or one that the backend has refused, shows no path.
    paths = [word for leg in legs[-2:] for word in leg["payload"]["opening"].split(" ")[1:2]]
    choices = " or ".join(f"HTTPRoute {route} to Service {service}" for route, service in routes)
    rewrite = f", and rewrites the path to {paths[-1]}" if len(set(paths)) > 1 else ""
    return (
        f"The proxy of Gateway {gateway} follows {choices or 'a route that has changed'}{rewrite}."
    )


def _shown_endpoints(last: PathPoint, endpoints: Sequence[Endpoint]) -> tuple[list[Endpoint], int]:
    """Return the endpoints to draw, the chosen one always among them, and how many are left out."""
    address = last.target.rpartition(":")[0]
    chosen = next(
        (endpoint for endpoint in endpoints if endpoint.address == address),
        Endpoint(last.owner, address, last.node, is_ready=True, requests=0),  # it has gone since
    )
    others = [endpoint for endpoint in endpoints if endpoint != chosen]
    return sorted([chosen, *others[: _ENDPOINTS_MAX - 1]]), len(others[_ENDPOINTS_MAX - 1 :])


def _story(title: str, facts: list[str], pool: ShapePool, frames: list[Frame]) -> JsonDict:
    return {
        "name": "request",
        "title": title,
        "facts": facts,
        "width": WIDTH,
        "parts": pool.parts,
        "frames": frames,
        "start": len(frames) - 1,
        "follows": False,
        "step_ms": 2200,
        "error": "",
    }


# -- without a request ------------------------------------------------------------------------


def _first_lines(lines: Sequence[str], limit: int) -> Sequence[str]:
    """Return at most `limit` lines, of which the last counts those that are left out."""
    if len(lines) <= limit:
        return lines
    return [*lines[: limit - 1], f"and {len(lines) - limit + 1} more"]


def _not_followed(service: Mapping[str, Any], backends: OtherBackends) -> JsonDict:
    """Build the view of a Service that does not lead only to Pods, from its configuration."""
    pool, shapes, spec = ShapePool(), Shapes(), service["spec"]
    title = f"Service {name_of(service)}"
    diagram.box(shapes, 4, 14, 196, 84, diagram.PLAIN)
    shapes.text(12, 36, fit_name(title, 182, 13), size=13, classes="b")
    shapes.text(12, 58, spec["type"], size=13.5, classes="s")
    shapes.text(12, 80, spec.get("clusterIP", ""), size=13, classes="m")
    diagram.arrow(shapes, (200, 57), (330, 57), dashed=True)
    shapes.text(265, 48, "configured, not tried", size=12, classes="s", anchor="middle")
    diagram.region(shapes, 330, 14, WIDTH - 334, 84)
    lines = _first_lines(backends.names, 4)
    for number, line in enumerate(lines):
        y = 70 - 8.5 * len(lines) + 17 * number
        shapes.text(338, y, fit(line, WIDTH - 346, 13, mono=True), size=13, classes="m")
    caption = f"{backends.explanation} The view sends requests only to Pods."
    frame = Frame("configured", "", caption, 110, [Placed("link", pool.add(shapes), 0, 0)])
    return _story(f"Where {title} leads", [f"namespace {namespace_of(service)}"], pool, [frame])


def _broken(
    name: str, namespace: str, missing: MissingLink, findings: Sequence[Finding]
) -> JsonDict:
    """Build the view of a Service without endpoints, beside the pods that it could select."""
    pool, shapes = ShapePool(), Shapes()
    lost = diagram.BAD
    diagram.box(shapes, 4, 14, 196, 84, diagram.PLAIN)
    shapes.text(12, 36, fit_name(f"Service {name}", 182, 13), size=13, classes="b")
    shapes.text(12, 58, "selects pods with", size=13.5, classes="s")
    selector = fit(missing.selector or "nothing", 182, 13, mono=True)
    shapes.text(12, 80, selector, size=13, classes="m")
    shapes.raw(f'<path d="M200,57 H330" stroke="{lost}" stroke-width="2.5" '
               'stroke-dasharray="7 6" fill="none"/>')  # fmt: skip
    shapes.text(265, 50, "✗ no endpoints", size=13, classes="b", fill=lost, anchor="middle")
    diagram.region(shapes, 330, 14, WIDTH - 334, 84)
    head = "these pods, none of them ready" if missing.pods else f"the pods of {namespace} have"
    shapes.text(338, 34, fit(head, WIDTH - 346, 13), size=13, classes="s")
    entries = missing.pods or missing.near or ["no such label"]
    for line, text in enumerate(_first_lines(entries, 3)):
        shapes.text(
            338, 54 + 17 * line, fit(text, WIDTH - 346, 13, mono=True), size=13, classes="m"
        )
    caption = f"Service {name} has no ready endpoint."
    for finding in findings:
        caption = (
            f"{finding.text[0].upper()}{finding.text[1:]}. Check with: {finding.evidence.command}"
        )
    frame = Frame("missing", "", caption, 110, [Placed("link", pool.add(shapes), 0, 0)])
    return _story(f"No endpoints for Service {name}", [f"namespace {namespace}"], pool, [frame])


def _gateways_at(services: Sequence[Json], slices: Mapping[str, Sequence[Json]]) -> dict[str, str]:
    """Return the `namespace/name` of each Gateway, by the `address:port` of its proxy."""
    gateways = {}
    for metadata in (service["metadata"] for service in services):
        if name := (metadata.get("labels") or {}).get(GATEWAY_NAME_LABEL):
            namespace = metadata["namespace"]
            for endpoint in endpoints_in(slices.get(f"{namespace}/{metadata['name']}", ())):
                for port in endpoint.ports:
                    gateways[f"{endpoint.address}:{port.get('port')}"] = f"{namespace}/{name}"
    return gateways


def _routes_between(
    gateway: str, address: str, routes: Sequence[Json], slices: Mapping[str, Sequence[Json]]
) -> list[tuple[str, str]]:
    """Return each accepted HTTPRoute that leads from a Gateway to an address, with its Service.

    A capture keeps no headers, so it cannot tell which of several routes matched.
    """
    pairs = []
    for route in routes:
        namespace = route["metadata"]["namespace"]
        if not any(
            _full_name(parent["parentRef"], namespace) == gateway
            and is_condition_true(parent, "Accepted")
            for parent in (route.get("status") or {}).get("parents") or ()
        ):
            continue
        for rule in route["spec"].get("rules") or ():
            for backend in rule.get("backendRefs") or ():
                service = _full_name(backend, namespace)
                endpoints = endpoints_in(slices.get(service, ()))
                if any(endpoint.address == address for endpoint in endpoints):
                    pairs.append((route["metadata"]["name"], service))
    return list(dict.fromkeys(pairs))


def _full_name(reference: Json, namespace: str) -> str:
    return f"{reference.get('namespace') or namespace}/{reference['name']}"
