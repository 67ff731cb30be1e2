"""The request that the packets view sends to a container of which the user has no capture."""

from __future__ import annotations

from labkit.base.network.port_argument import port_in
from labkit.client import LabClient
from labkit.client.diagnosis.collect import Facts
from labkit.views.packets.state import no_capture_error
from labkit.views.subjects import docker_subjects


def is_request_target(word: str) -> bool:
    """Return whether `word` is NODE/CONTAINER or a published port."""
    return "/" in word or bool(port_in(word))


def send_request(client: LabClient, word: str) -> str:
    """Send a request to what `word` names, and return the ID of its capture. Raises LabkitError."""
    with Facts(client.selection, lab=client) as facts:
        for subject in docker_subjects(facts, word):
            if subject.is_live:
                body = {"id": subject.containers[0].id, "port": port_in(word)}
                return str(client.json("POST", "/v1/captures/request/container", body)["id"])
    raise no_capture_error(word)
