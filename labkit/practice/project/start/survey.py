"""The conclusions from a model and from what its copy has shown. What they leave open is asked."""

from __future__ import annotations

from dataclasses import dataclass, field

from labkit.load.application import EXAMPLES
from labkit.practice.project.start.description import Description
from labkit.practice.project.start.model import Model, Service
from labkit.practice.project.start.questions import User


@dataclass
class Survey:
    """What was seen so far. Without a run, only the model has anything."""

    model: Model
    user: User
    description: Description
    http_ports: dict[str, list[int]] = field(default_factory=dict)
    """For each service, the ports that have answered HTTP."""
    not_servers: set[str] = field(default_factory=set)
    """The services that have completed, or that run without a port, as workers do."""
    holders: list[str] = field(default_factory=list)
    """The services and the directories to which the user's word was written."""
    is_stateless: bool = False
    """Whether the user has said that it stores nothing."""
    is_service_asked: bool = False

    def choose_service(self) -> Service | None:
        """Return the server among the services that the project builds, and record it."""
        facts = self.description.facts
        if not self.is_service_asked:
            self.is_service_asked = True
            candidates = self._candidates()
            question = "Which service is the application's server, and not a frontend or a worker?"
            if name := self.user.choose_if_several(question, candidates):
                facts |= {"service": name, "image": self.model.images[name]}
            else:
                self.description.lacks("service", self._why_no_service(candidates))
                self.description.lacks("image", "it is that of `service`.")
        return self.model.services.get(facts.get("service", ""))

    def _candidates(self) -> list[str]:
        built = [service for service in self.model.built if self._is_confirmed(service)]
        servers = list(filter(self._may_serve, built)) or built
        behind = [service for service in servers if service.role != "proxy"]
        return [service.name for service in behind or servers]

    def _may_serve(self, service: Service) -> bool:
        return not service.is_job and service.name not in self.not_servers

    def _is_confirmed(self, service: Service) -> bool:
        """Return whether its image is the project's. Answering at its port shows that."""
        ports = self.http_ports.get(service.name, [])
        return not service.is_assumed or any(port in service.ports for port in ports)

    def _why_no_service(self, candidates: list[str]) -> str:
        if candidates:
            return f"which of these is the server: {', '.join(candidates)}."
        service = self.model.built[0]
        return f"whether the Dockerfile builds {service.image}, the image of {service.name}."

    def choose_port(self, service: Service) -> int | None:
        """Return the port of the server, and record it."""
        ports = self.http_ports.get(service.name, [])
        ports = [port for port in ports if port in service.ports] or ports
        options = list(map(str, ports))
        if choice := self.user.choose_if_several(
            f"Which port of {service.name} is for users?", options
        ):
            self.description.facts["port"] = int(choice)
            return int(choice)
        reason = f"{service.name} has answered HTTP on no port."
        self.description.lacks("port", f"one of {', '.join(options)}." if ports else reason)
        return None

    def conclude(self) -> None:
        """Complete the description, and name each key that is still missing."""
        self.choose_service()
        facts, model = self.description.facts, self.model
        servers = list(filter(self._may_serve, model.services.values()))
        known = [service.name for service in servers if service.role == "store"]
        for service in servers:
            is_unknown = not (service.role or service.build or service.name in self.http_ports)
            if is_unknown and service.name not in self.holders:
                self.description.lacks("store", f"whether {service.name} keeps data.")
        if stores := list(dict.fromkeys([*known, *model.other_stores, *self.holders])):
            facts["store"] = stores if len(stores) > 1 else stores[0]
        if not self._candidates() or facts["builds"] == {facts.get("image"): "."}:
            del facts["builds"]
        for key, default in (("manifests", "k8s"), ("chart", "chart")):
            if facts.get(key) == default:
                del facts[key]
        reasons = {"port": "it is that of `service`.", "health": "it is tried at `port`."}
        reasons["write"] = "no use was recorded, so no check can tell whether data survives."
        if model.obstacle:
            reasons |= dict.fromkeys(("port", "health"), "the application could not be started.")
        elif not self.user.can_answer:
            reasons["write"] += " Start again in a terminal, and use the application once."
        if self.is_stateless:
            del reasons["write"]
        explained = {key for key, _ in self.description.gaps}
        for key in reasons.keys() - facts.keys() - explained:
            self.description.lacks(key, reasons[key])
        self.description.gaps.sort(key=lambda gap: list(EXAMPLES).index(gap[0]))
