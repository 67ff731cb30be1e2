"""What a load run sends: some requests first, then one at a steady rate, and one that reads it.

curl's flags describe the simplest scenario, and `scenario_table` reads the others.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.load.captures import RESPONSE_FIELD, Query
from labkit.load.request import ID, PLACEHOLDER, Request, check_path, parse_request, placeholders

RESPONSE_PREFIX, ENVIRONMENT_PREFIX = "response.", "env."
GENERATED = ("user", "password")
"""The placeholders that get a random value for each run."""


@dataclass(frozen=True, repr=False)
class Step:
    """A request, and the values that later ones take from its response."""

    request: Request = field(default_factory=Request)
    captures: Mapping[str, Query] = field(default_factory=dict)
    once: bool = False
    """Whether a new login leaves it out. It may be refused, as an earlier run may have sent it."""

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> Step:
        captures = {name: Query(*query) for name, query in fields["captures"].items()}
        return cls(Request.from_json(fields["request"]), captures, fields["once"])


class Condition(NamedTuple):
    """What a read must show once a worker has done its part, as in `json $.state == "done"`."""

    query: Query
    is_equal: bool
    value: str


@dataclass(frozen=True, kw_only=True, repr=False)
class Scenario:
    """The requests of a run. It may hold secrets, and is never stored."""

    setup: Sequence[Step] = ()
    """These are sent first, and again when the application no longer accepts the login."""
    before_write: Sequence[Step] = ()
    """These are sent before each write, for example to get its form."""
    write: Step = field(default_factory=Step)
    """The request that is sent at a steady rate. Without `read`, it need not write anything."""
    read: Request | None = None
    until: Condition | None = None
    rate: float = 0.0
    """The requests per second that the application allows, or 0 if it has no limit."""
    environment: Mapping[str, str] = field(default_factory=dict)
    """The values for `{{env.NAME}}`, by NAME."""

    @classmethod
    def from_json(cls, fields: dict[str, Any]) -> Scenario:
        """Return the scenario of which `asdict` made `fields`."""
        read, until = fields["read"], fields["until"]
        return cls(
            setup=[Step.from_json(step) for step in fields["setup"]],
            before_write=[Step.from_json(step) for step in fields["before_write"]],
            write=Step.from_json(fields["write"]),
            read=Request.from_json(read) if read else None,
            until=Condition(Query(*until[0]), *until[1:]) if until else None,
            rate=fields["rate"],
            environment=fields["environment"],
        )

    @property
    def read_names(self) -> set[str]:
        """The placeholders of the read and its condition."""
        texts = self.read.texts if self.read else []
        if self.until:
            texts += [self.until.query.argument, self.until.value]
        return placeholders(texts)

    @property
    def key_names(self) -> set[str]:
        """The captures of the write by which the read asks for it."""
        texts = [self.read.path, self.read.body or ""] if self.read else []
        return placeholders(texts) & self.write.captures.keys()

    @property
    def tells_writes_apart(self) -> bool:
        """Whether each write has an ID of ours, or else the read asks by the application's key."""
        return self.write.request.has_id or bool(
            self.read and self.key_names and not self.read.has_id
        )

    @property
    def environment_names(self) -> list[str]:
        """Each NAME for which a request has `{{env.NAME}}`."""
        steps = (*self.setup, *self.before_write, self.write)
        names = self.read_names.union(*(placeholders(step.request.texts) for step in steps))
        named = [name for name in names if name.startswith(ENVIRONMENT_PREFIX)]
        return sorted(name.removeprefix(ENVIRONMENT_PREFIX) for name in named)

    def with_environment(self, variables: Mapping[str, str]) -> Scenario:
        """Return the scenario with the variables that it names. Raises InvalidParameter."""
        for name in self.environment_names:
            if not variables.get(name):
                raise InvalidParameter(
                    f"there is no value for {{{{env.{name}}}}}",
                    hint=f"put {name}=… into .env beside labkit.toml; `load` also reads the "
                    "environment, but a project's check does not",
                )
            if not variables[name].isprintable():
                raise InvalidParameter(f"the value of {name} must be one line of text")
        return replace(self, environment={name: variables[name] for name in self.environment_names})

    def without_header(self, name: str) -> Scenario:
        """Return the scenario in which no request has a header, given in lowercase."""

        def without(request: Request) -> Request:
            headers = tuple(header for header in request.headers if header[0].lower() != name)
            return replace(request, headers=headers)

        return replace(
            self,
            setup=[replace(step, request=without(step.request)) for step in self.setup],
            before_write=[
                replace(step, request=without(step.request)) for step in self.before_write
            ],
            write=replace(self.write, request=without(self.write.request)),
            read=self.read and without(self.read),
        )

    def with_response_fields(self) -> Scenario:
        """Return the scenario in which the write captures each `{{response.FIELD}}` of the read."""
        captures = dict(self.write.captures)
        for name in sorted(self.read_names):
            if name.startswith(RESPONSE_PREFIX):
                captures[name] = Query(RESPONSE_FIELD, name.removeprefix(RESPONSE_PREFIX))
        return replace(self, write=replace(self.write, captures=captures))


def is_for_one_write(header_name: str, value: str) -> bool:
    """Return whether a header belongs to the write, so that other requests do not get it."""
    return header_name.lower() in ("content-type", "accept-encoding") or ID in value


def scenario_of_flags(
    path: str,
    method: str = "",
    header_lines: Sequence[str] = (),
    body: str | None = None,
    read_path: str | None = None,
) -> Scenario:
    """Return the scenario of --path, -X, -H, -d and --read. Raises InvalidParameter."""
    check_path("--path", path)
    write = parse_request(path, method, header_lines, body)
    _check_placeholders(write.texts, f"write {ID}")
    if read_path is None:
        return Scenario(write=Step(write))
    check_path("--read", read_path)
    hint = f"write {ID}, or {{{{response.FIELD}}}} for a field of the write's JSON response"
    _check_placeholders([read_path], hint, allowed="{{" + RESPONSE_PREFIX)
    headers = tuple(header for header in write.headers if not is_for_one_write(*header))
    read = Request("GET", read_path, headers, omitted=write.omitted)
    scenario = Scenario(write=Step(write), read=read).with_response_fields()
    if not scenario.tells_writes_apart:
        raise InvalidParameter(
            f"--read cannot tell the writes apart: neither --path nor -d contains {ID}",
            hint=f"put it into a value that the application stores, as in -d 'item={ID}'",
        )
    return scenario


def _check_placeholders(texts: Sequence[str], hint: str, allowed: str = ID) -> None:
    for text in texts:
        for match in PLACEHOLDER.finditer(text):
            if not match[0].startswith((ID, allowed)):
                raise InvalidParameter(f"there is no placeholder {match[0]} here", hint=hint)
