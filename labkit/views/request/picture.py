"""The drawing of a captured request's path, or of why a Service has no endpoints."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from textwrap import wrap
from typing import TYPE_CHECKING, Any

from labkit.base.errors import NotFound
from labkit.base.types import JsonDict
from labkit.diagnosis.diagnose import failure_of
from labkit.kubeapi.endpoint_slices import SLICES, endpoints_in, group_by_service
from labkit.kubeapi.gateway_api import HTTP_ROUTES
from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH, Frame, Placed, ShapePool, describe, still
from labkit.views.common.svg import Shapes, fit
from labkit.views.objects.picture import parse_workload_args
from labkit.views.request.routes import gateways_at, routes_between
from labkit.views.request.state import (
    Endpoint,
    Outcome,
    Step,
    endpoints_of,
    legs_of,
    missing_link,
    outcome_of,
    receiver_of,
    services_at,
    steps_of,
    title_of,
)

if TYPE_CHECKING:
    from labkit.client import LabClient

__all__ = ["picture", "read", "request_story"]


_BOX_H, _TOP, _ENDPOINT_W, _ENDPOINT_H, _CARD_W = 96, 92, 250, 52, 230
_NODE_W, _GAP = 62, 22
_ENDPOINTS_MAX = 5
_COLOURS = {"pod": diagram.WORK, "node": diagram.PLAIN, "rule": diagram.NET, "route": diagram.NET}
_RECORD = "%lab capture pods -- kubectl exec deploy/NAME -- curl -s SERVICE"


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the request view."""
    state = read(client, words)
    return still(state, lines=len(state["frames"])), describe(state)


def read(client: LabClient, words: list[str]) -> JsonDict:
    """Build the view of the newest request to the named Service, or any. Raises NotFound."""
    name, namespace = parse_workload_args(words)
    name, target_namespace = name.rpartition("/")[2], namespace or "default"
    services, pods, endpoints = (
        client.json("GET", f"/v1/kube/objects/{kind}") for kind in ("services", "pods", SLICES)
    )
    addresses: set[str] = set()
    by_service = group_by_service(endpoints)
    gateways = gateways_at(services, by_service)
    if name:
        service = _named(services, target_namespace, name)
        slices = by_service.get(f"{target_namespace}/{name}", [])
        if service is None:
            raise NotFound(f'service "{name}" not found in namespace {target_namespace}',
                           hint=f"kubectl get services -n {target_namespace}")  # fmt: skip
        missing = missing_link(service, slices, pods)
        if missing is not None:
            return _broken(name, target_namespace, missing)
        addresses = {endpoint.address for endpoint in endpoints_in(slices)}
        addresses |= services_at([service]).keys()
    recorded = [
        capture["id"] for capture in client.json("GET", "/v1/captures") if capture["kind"] == "pods"
    ]
    if not recorded:
        raise NotFound("no such request was recorded", hint=_RECORD)
    # An older capture could show a success that no longer happens.
    response = client.json("GET", f"/v1/captures/{recorded[-1]}/flows")
    legs = legs_of(response["flows"], addresses, gateways)
    if not legs:
        raise NotFound(
            f"the newest capture has no request to {name or 'a pod'}; a client that cannot resolve "
            "the name sends none, and a pod that starts during a capture is not captured",
            hint=_RECORD,
        )
    by_address = services_at(services)
    gateway = gateways.get(receiver_of(legs[-2]), "") if len(legs) > 1 else ""
    listed = client.json("GET", f"/v1/kube/objects/{HTTP_ROUTES}") if gateway else ()
    address = receiver_of(legs[-1]).rpartition(":")[0]
    routes = routes_between(gateway, address, listed, by_service)
    routed = by_service[routes[0][1]] if routes else endpoints
    backends = endpoints_of(legs, response["flows"], routed, by_address)
    outcome = outcome_of(legs[-1], response["flows"])
    if outcome.has_failed:
        outcome = outcome._replace(cause=_current_cause(legs[-1], pods))
    return request_story(legs, by_address, response["names"], backends, gateway, routes, outcome)


def _current_cause(request: JsonDict, pods: Sequence[JsonDict]) -> str:
    """Return why a pod's request would fail in the cluster as it is now, or ""."""
    headers = request["hops"][0]["headers"]
    sender = request["hops"][0]["place"]["name"].partition("/")[2], headers["ip"]["src"]
    protocol = "/udp" if request["protocol"] == "UDP" else ""
    destination = f"{headers['ip']['dst']}:{headers['l4']['dst_port']}{protocol}"
    for pod in pods:
        name, address = pod["metadata"]["name"], (pod.get("status") or {}).get("podIP")
        # A pod that began after the capture is known only by its address.
        if sender in ((name, address), ("", address)) and not pod["spec"].get("hostNetwork"):
            hop = failure_of(f"pod/{name}", destination, pod["metadata"]["namespace"])
            return f"The cluster now: {hop.finding}. Check with: {hop.command}" if hop else ""
    return ""


def _named(objects: Sequence[JsonDict], namespace: str, name: str) -> JsonDict | None:
    key = namespace, name
    return next(
        (obj for obj in objects
         if (obj["metadata"]["namespace"], obj["metadata"]["name"]) == key), None,
    )  # fmt: skip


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
    steps, pool, shapes = steps_of(legs, services, names), ShapePool(), Shapes()
    # The last rule or proxy chose the endpoint; the nodes after it only forward the packet.
    chooser = max((n for n, step in enumerate(steps[:-1]) if step.kind != "node"), default=0)
    outcome = outcome or Outcome()
    is_seen = steps[-1].kind != "unseen"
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
        steps[chooser] = steps[chooser]._replace(kind="route", owner=names_of_routes)
    stations, forwarders = steps[: chooser + 1], steps[chooser + 1 : -1]
    shown, hidden = _shown_endpoints(steps[-1], endpoints)
    if destination in services:  # no endpoint is known to have been chosen
        shown, hidden = list(endpoints[:_ENDPOINTS_MAX]), len(endpoints[_ENDPOINTS_MAX:])
    right = WIDTH - _ENDPOINT_W - 12
    height = max(_BOX_H, len(shown) * (_ENDPOINT_H + 8) - 8)
    middle = _TOP + height / 2
    nodes = sum(step.kind == "node" for step in stations)
    available = right - 80 - 64 * min(2, len(forwarders)) - _NODE_W * nodes
    wide = min(210.0, (available - _GAP * chooser) / max(1, len(stations) - nodes))
    x, stops = 2.0, []
    for number, step in enumerate(stations):
        width = _NODE_W if step.kind == "node" else wide
        address = steps[number - 1].target if number else step.source
        _station(shapes, step, address, (x, middle - _BOX_H / 2), width)
        if number:
            diagram.arrow(shapes, (x - _GAP, middle), (x, middle), colour="var(--fg)", weight=2.4)
        stops.append((x + width / 2, middle - _BOX_H / 2))
        x += width + _GAP
    origin = x - _GAP, middle
    bend, chosen_y = origin[0] + 50, middle
    diagram.region(shapes, right - 10, _TOP - 32, _ENDPOINT_W + 20, height + 42 + 20 * bool(hidden))
    title = f"Endpoints now: {len(endpoints)}" if endpoints else "Destination"
    shapes.text(right, _TOP - 11, title, size=13.5, classes="b")
    if hidden:
        shapes.text(right, _TOP + height + 20, f"and {hidden} more", classes="s")
    for number, endpoint in enumerate(shown):
        y = middle + (number - (len(shown) - 1) / 2) * (_ENDPOINT_H + 8)
        is_chosen = endpoint.address == destination
        _endpoint(shapes, endpoint, right, y, is_chosen=is_chosen)
        if is_chosen:
            chosen_y = y
        elif endpoint.is_ready and destination not in services:
            diagram.arrow(shapes, origin, (bend, y), (right, y), weight=1.2, dashed=True)
    end_x = right if is_seen else right - 48
    diagram.arrow(
        shapes, origin, (bend, chosen_y), (end_x, chosen_y), colour="var(--fg)", weight=2.4
    )
    if outcome.has_failed or not is_seen:
        mark, colour = ("✗", diagram.BAD) if outcome.has_failed else ("?", "")
        mark_x = right + _ENDPOINT_W - 18 if is_seen else right - 29
        shapes.text(mark_x, chosen_y + 8, mark, size=24, classes="b", fill=colour, anchor="middle")
    bottom = _TOP + height + 34
    for line in wrap(outcome.cause, 120):
        shapes.text(4, bottom + 14, line, size=13.5, fill=diagram.BAD)
        bottom += 20
    for number, step in enumerate(forwarders):
        slot = (end_x - 20 - bend) / len(forwarders)
        x, label = bend + (number + 0.5) * slot, fit(step.node, slot - 16, 11, mono=True)
        left = x - diagram.pill_width(label) / 2
        shapes.rect(left, chosen_y - 9, diagram.pill_width(label), 18, fill="var(--back)", radius=9)
        diagram.pill(shapes, left, chosen_y - 9, label, diagram.PLAIN)
        stops.append((x, chosen_y - 16))
    stops.append((right + 6, chosen_y - _ENDPOINT_H / 2) if is_seen else stops[-1])
    background, frames = Placed("path", pool.add(shapes), 0, 0), []
    for number, (step, (x, y)) in enumerate(zip(steps, stops, strict=False)):
        card_x = min(max(2.0, x - _CARD_W / 2), right - _CARD_W - 20)
        marker = Shapes()
        marker.raw(
            f'<circle r="8" fill="{diagram.CONTROL}" stroke="var(--back)" stroke-width="2"/>'
        )
        placements = [
            background,
            Placed("packet", pool.add(_packet(step, steps[max(0, number - 1)])), card_x, 2),
            Placed("marker", pool.add(marker), x, y),
        ]
        time = f"{(step.at_ns - steps[0].at_ns) / 1e6:.3f} ms"
        frames.append(Frame(str(number), time, step.said, bottom, placements))
    return _story(
        f"The path of {title_of(legs[0])}",
        [via,
         "nodes " + ", ".join(dict.fromkeys(step.node for step in steps if step.node))],
        pool,
        frames,
    ) | {"conclusion": outcome.cause}  # fmt: skip


def _route_caption(
    legs: Sequence[JsonDict], gateway: str, routes: Sequence[tuple[str, str]]
) -> str:
    sent, proxied = (leg["payload"]["opening"].split(" ")[1] for leg in legs[-2:])
    choices = " or ".join(f"HTTPRoute {route} to Service {service}" for route, service in routes)
    rewrite = f", and rewrites the path to {proxied}" if sent != proxied else ""
    return (
        f"The proxy of Gateway {gateway} follows {choices or 'a route that has changed'}{rewrite}."
    )


def _shown_endpoints(last: Step, endpoints: Sequence[Endpoint]) -> tuple[list[Endpoint], int]:
    """Return the endpoints to draw, the chosen one always among them, and how many are left out."""
    address = last.target.rpartition(":")[0]
    chosen = next(
        (endpoint for endpoint in endpoints if endpoint.address == address),
        Endpoint(last.owner, address, last.node, is_ready=True, requests=0),  # it has gone since
    )
    others = [endpoint for endpoint in endpoints if endpoint != chosen]
    return sorted([chosen, *others[: _ENDPOINTS_MAX - 1]]), len(others[_ENDPOINTS_MAX - 1 :])


def _station(
    shapes: Shapes, step: Step, address: str, corner: tuple[float, float], width: float
) -> None:
    x, y = corner
    diagram.box(shapes, x, y, width, _BOX_H, _COLOURS[step.kind])
    kind = {"pod": "Pod", "node": "Node", "rule": "Service", "route": "HTTPRoute"}[step.kind]
    lines = wrap(f"{kind} {step.owner}", max(6, int(width / 8.4)), max_lines=3, placeholder="…")
    top = y + 41 - 8 * len(lines)
    for number, line in enumerate(lines):
        shapes.text(
            x + width / 2, top + 16 * number + 4, line, size=13.5, classes="b", anchor="middle"
        )
    if step.kind == "node":
        return
    at = top + 16 * len(lines) + 6
    note = f"{'DNAT ' if step.kind == 'rule' else ''}on {step.node}"
    shapes.text(x + width / 2, at, fit(address, width, 11.5), size=11.5, anchor="middle")
    shapes.text(x + width / 2, at + 15, fit(note, width), classes="s", anchor="middle")


def _endpoint(shapes: Shapes, endpoint: Endpoint, x: float, y: float, *, is_chosen: bool) -> None:
    colour = diagram.WORK if endpoint.is_ready else diagram.BAD
    top, tint = y - _ENDPOINT_H / 2, 0.3 if is_chosen else 0.05
    diagram.box(shapes, x, top, _ENDPOINT_W, _ENDPOINT_H, colour, tint=tint)
    shapes.text(x + 14, y - 10, fit(endpoint.name, _ENDPOINT_W - 28, 13), size=13, classes="b")
    place = f"{endpoint.address} on {endpoint.node}" if endpoint.node else endpoint.address
    shapes.text(x + 14, y + 5, fit(place, _ENDPOINT_W - 20, 11.5), size=11.5)
    notes = ["chosen"] if is_chosen else []
    notes += [] if endpoint.is_ready else ["not ready"]
    if endpoint.requests or not is_chosen:
        notes.append(f"{endpoint.requests} captured request{'' if endpoint.requests == 1 else 's'}")
    shapes.text(x + 14, y + 19, " · ".join(notes), size=11.5)


def _packet(step: Step, previous: Step) -> Shapes:
    """Draw the packet's addresses, highlighting those that this step changed."""
    card = Shapes()
    diagram.box(card, 0, 0, _CARD_W, 66, diagram.CONTROL, tint=0.1)
    card.text(10, 17, "● The packet", size=12, classes="b")
    fields = ("from", step.source, previous.source), ("to", step.target, previous.target)
    for number, (name, value, before) in enumerate(fields):
        y = 37 + 20 * number
        if value != before:
            diagram.box(card, 46, y - 14, _CARD_W - 52, 19, diagram.NET, tint=0.35, radius=4)
        card.text(10, y, name, size=12.5, classes="s")
        card.text(52, y, value, size=13, classes="m b" if value != before else "m")
    return card


def _story(title: str, facts: list[str], pool: ShapePool, frames: list[Frame]) -> JsonDict:
    return {
        "name": "request",
        "title": title,
        "facts": facts,
        "parts": pool.parts,
        "frames": frames,
        "start": len(frames) - 1,
        "follows": False,
        "step_ms": 2200,
        "error": "",
    }


# -- the missing link -------------------------------------------------------------------------


def _broken(name: str, namespace: str, missing: Mapping[str, Any]) -> JsonDict:
    """Build the view of a Service without endpoints, beside the pods that it could select."""
    pool, shapes = ShapePool(), Shapes()
    lost = diagram.BAD
    diagram.box(shapes, 4, 14, 246, 84, diagram.NET)
    shapes.text(12, 36, fit(f"Service {namespace}/{name}", 232, 14), size=14, classes="b")
    shapes.text(12, 58, "selects pods with", size=13.5, classes="s")
    selector = fit(missing["selector"] or "nothing", 232, 14, mono=True)
    shapes.text(12, 80, selector, size=14, classes="m")
    shapes.raw(f'<path d="M250,57 H{500}" stroke="{lost}" stroke-width="2.5" '
               'stroke-dasharray="7 6" fill="none"/>')  # fmt: skip
    shapes.text(375, 50, "✗ no endpoints", size=15, classes="b", fill=lost, anchor="middle")
    diagram.region(shapes, 500, 14, 420, 84)
    head = "these pods, and none is ready" if missing["chosen"] else f"the pods of {namespace} have"
    shapes.text(510, 34, head, size=13.5, classes="s")
    entries = missing["pods"] if missing["chosen"] else missing["near"] or ["no such label"]
    for line, text in enumerate(entries[:3]):
        shapes.text(510, 54 + 17 * line, fit(text, 400, 14, mono=True), size=14, classes="m")
    hint = "kubectl describe pod" if missing["chosen"] else "kubectl get pods --show-labels"
    caption = f"{missing['said']} Check with: {hint} -n {namespace}"
    frame = Frame("missing", "", caption, 110, [Placed("link", pool.add(shapes), 0, 0)])
    return _story(f"No endpoints for Service {name}", [f"namespace {namespace}"], pool, [frame])
