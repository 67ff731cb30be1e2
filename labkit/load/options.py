"""The options of a load run, from the body of POST /v1/loads."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TypedDict

from labkit.base.errors import InvalidParameter
from labkit.load.request import Request
from labkit.load.scenario import Scenario, scenario_of_flags
from labkit.load.scenario_table import RATE_MAX, ScenarioTable, parse_scenario

_RATE, _WRITE_RATE = 50.0, 10.0
"""Every write is read again after each disturbance, so fewer are sent."""
_SECONDS_MAX, _TIMEOUT_MAX, _READ_TIMEOUT_MAX = 3600.0, 20.0, 600.0

LoadBody = TypedDict(
    "LoadBody",
    {
        "service": str, "namespace": str, "project": str, "node": str, "port": int, "host": str,
        "method": str, "path": str, "headers": list[str], "data": str | None, "read": str,
        "rate": float, "seconds": float, "timeout": float, "read-timeout": float, "aim": list[str],
        "scenario": ScenarioTable, "environment": dict[str, str], "keep-alive": bool,
    },
    total=False,
)  # fmt: skip
"""The body as a client builds it. `parse_options` takes none of these types on trust."""


@dataclass(frozen=True, kw_only=True)
class LoadOptions:
    """What a user has asked for."""

    service: str = ""
    namespace: str = "default"
    project: str = ""
    """The Compose project, or "" for the only one that has the service."""
    node: str = ""
    """The lab's node whose engine runs that project, or "" for the lab host."""
    port: int = 0
    host: str = ""
    scenario: Scenario = field(default_factory=Scenario)
    keeps_connections: bool = False
    """Whether some requests reuse a connection."""
    rate: float = _RATE
    seconds: float = 10.0
    timeout_s: float = 3.0
    read_timeout_s: float = 15.0
    aims: Sequence[str] = ()
    """The workloads to disturb. Without any, it is the one that gets the requests."""

    @property
    def request(self) -> Request:
        return self.scenario.write.request

    @property
    def read(self) -> Request | None:
        return self.scenario.read


def parse_options(body: Mapping[str, object]) -> LoadOptions:
    """Validate the options of a run. Raises InvalidParameter."""
    port = body.get("port") or 0
    if type(port) is not int or not 0 <= port <= 65535:
        raise InvalidParameter("port must be a number between 1 and 65535")
    scenario = _scenario(body)
    rate = _number(
        body, "rate", scenario.rate or (_WRITE_RATE if scenario.read else _RATE), RATE_MAX
    )
    hosts = [value for name, value in scenario.write.request.headers if name.lower() == "host"]
    hosts += filter(None, [_text(body, "host")])
    if len(hosts) > 1 or not re.fullmatch(r"[\w.:\[\]-]{0,260}", "".join(hosts), re.ASCII):
        raise InvalidParameter(
            "host must be one name, with or without a port", hint="--host shop.test"
        )
    return LoadOptions(
        service=_text(body, "service"),
        namespace=_text(body, "namespace") or LoadOptions.namespace,
        project=_text(body, "project"),
        node=_text(body, "node"),
        port=port,
        host="".join(hosts),
        scenario=replace(scenario, rate=rate) if scenario.rate else scenario,
        keeps_connections=body.get("keep-alive") is True,
        rate=rate,
        seconds=_number(body, "seconds", LoadOptions.seconds, _SECONDS_MAX),
        timeout_s=_number(body, "timeout", LoadOptions.timeout_s, _TIMEOUT_MAX),
        read_timeout_s=_number(body, "read-timeout", LoadOptions.read_timeout_s, _READ_TIMEOUT_MAX),
        aims=_texts(body, "aim"),
    )


def _scenario(body: Mapping[str, object]) -> Scenario:
    """Return the `scenario` with its `environment`, or else the one that the flags describe."""
    if "scenario" not in body:
        data = None if body.get("data") is None else _text(body, "data")
        read = _text(body, "read") if "read" in body else None
        path, method = _text(body, "path") or "/", _text(body, "method")
        return scenario_of_flags(path, method, _texts(body, "headers"), data, read)
    table, variables = body["scenario"], body.get("environment", {})
    if not (isinstance(table, dict) and isinstance(variables, dict)):
        raise InvalidParameter("scenario and environment must be objects")
    scenario = parse_scenario(table)
    return scenario.with_environment({name: _text(variables, name) for name in variables})


def _text(body: Mapping[str, object], name: str) -> str:
    value = body.get(name) or ""
    if not isinstance(value, str):
        raise InvalidParameter(f"{name} must be a string")
    return value


def _texts(body: Mapping[str, object], name: str) -> list[str]:
    values = body.get(name) or []
    if not isinstance(values, list) or not all(isinstance(value, str) for value in values):
        raise InvalidParameter(f"{name} must be a list of strings")
    return values


def _number(body: Mapping[str, object], name: str, default: float, maximum: float) -> float:
    value = body.get(name, default)
    if isinstance(value, bool) or not isinstance(value, int | float) or not 0 < value <= maximum:
        raise InvalidParameter(f"{name} must be between 0 and {maximum:.0f}")
    return float(value)
