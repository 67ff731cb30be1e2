"""During an incident, automatic advice is about what was typed, and never about the lab."""

import json
import shlex
from contextlib import closing
from dataclasses import replace
from types import SimpleNamespace
from unittest import mock

import pytest

from labkit.base.errors import NotFound
from labkit.base.lab.paths import LabPaths
from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.advice.docker import advise_on_docker, remark_on_docker
from labkit.commands.advice.kube_objects import hint_after_get
from labkit.commands.advice.messages import advise_unasked
from labkit.commands.compose.execution.conditions import last_probe
from labkit.commands.kubectl.suggestions import advise_on_kubectl, hint_for_error
from labkit.commands.surface import BufferSurface
from labkit.records.help_policy import set_unsolved_drill
from labkit.records.labs.drill_records import record_path
from labkit.records.labs.incident_records import IncidentRecord, save_incident
from tests.support.fake_lab import FakeLab

from .kube_fakes import FakeCluster

# No name below is the incident's: a fault can show in any object.
POD = {
    "name": "kube-proxy",
    "namespace": "kube-system",
    "creationTimestamp": "2026-01-01T00:00:00Z",
}
CRASHED = {
    "kind": "Pod",
    "metadata": POD,
    "spec": {
        "nodeName": "a",
        "containers": [{"name": "main", "envFrom": [{"secretRef": {"name": "key-4711"}}]}],
    },
    "status": {"phase": "Pending"},
}
EXITED = {
    "Id": "1",
    "Name": "/till",
    "Image": "sha256:1",
    "Config": {"Image": "busybox", "Cmd": ["run-4711"]},
    "Path": "run-4711",
    "Args": [],
    "Mounts": [],
    "State": {
        "Status": "created",
        "ExitCode": 127,
        "Error": 'exec: "run-4711": executable file not found',
    },
}


@pytest.fixture
def incident(tmp_path, lab_paths, monkeypatch):
    """Return the record of an incident in the working directory, which is not stored yet."""
    monkeypatch.setenv("LABKIT_HOME", str(lab_paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab_paths.run))
    monkeypatch.chdir(tmp_path)
    engine = FakeLab(
        {
            "/(build/.+|images/.+|info|networks|services|containers/.+/logs)": NotFound(
                "page not found"
            )
        }
    )
    engine.on("GET", "/containers/till/json", EXITED)
    engine.on("GET", "/containers/json", [])
    with engine.serving(lab_paths.docker_socket):
        yield IncidentRecord("volumes", 1, "07", str(tmp_path), ["bakery123"], "", is_built=True)


def docker(line, error=None):
    argv = tuple(shlex.split(line))
    with closing(Client.selected(Selection.from_environment())) as client:
        if error is None:
            return remark_on_docker(argv, "", client)
        advice = advise_on_docker(line, argv, error, lambda: client)
    return advice or advise_unasked(error, lambda _: ["till"], client.selection.help)


def kubectl(line, output, *, has_failed=True):
    def query(argv):
        return json.dumps(CRASHED) if "json" in argv else "configmap/prices-4711"

    cluster = SimpleNamespace(client=FakeCluster(CRASHED))
    with mock.patch("labkit.commands.advice.kubectl.selected_cluster", return_value=cluster):
        return advise_on_kubectl(
            line,
            tuple(shlex.split(line)),
            output,
            query,
            Selection.from_environment(),
            has_failed=has_failed,
        )


def shown(hint_after, plural, *args):
    surface = BufferSurface()
    client = FakeCluster()
    kind = SimpleNamespace(plural=plural, full=plural)
    hint_after(SimpleNamespace(surface=surface, client=client), kind, *args)
    return "".join(surface.hints)


ENDPOINTS = {
    "columnDefinitions": [{"name": "Endpoints"}],
    "rows": [{"cells": ["<none>"], "object": {"metadata": POD}}],
}
HEALTH = {"Config": {"Healthcheck": {"Test": ["CMD", "wget", "localhost:4711"]}}, "State": {}}
DIAGNOSES = {
    "get": (lambda: shown(hint_after_get, "endpoints", ENDPOINTS), "has no endpoints"),
    "describe": (lambda: FakeCluster(CRASHED).describe(), "key-4711"),
    "logs": (lambda: kubectl("logs kube-proxy", "", has_failed=False), "key-4711"),
    "similar name": (
        lambda: kubectl("get cm prices", 'Error (NotFound): configmaps "prices" not found'),
        "prices-4711",
    ),
    "rbac": (lambda: kubectl("get pods", 'User "a" cannot list resource "pods"'), "RoleBinding"),
    "refusal": (
        lambda: hint_for_error(None, "exceeded quota: small", Selection.from_environment()),
        "describe quota",
    ),
    "start": (lambda: docker("start till", "Error: it failed"), "run-4711"),
    "docker logs": (lambda: docker("logs till"), "run-4711"),
    "message": (lambda: docker("exec till id", "Error: Container till is paused"), "unpause"),
    "health check": (
        lambda: last_probe(HEALTH, Client(Selection.from_environment(), None)),
        "4711",
    ),
}
TYPING_MISTAKES = {
    "command": (lambda: docker("lgos till", "docker: unknown command: docker lgos"), "logs"),
    "flag": (lambda: docker("logs --tial 3 till", "unknown flag: --tial"), "--tail"),
    "container": (lambda: docker("logs tlil", "Error: No such container: tlil"), "mean till"),
    "shell": (
        lambda: docker("exec till bash", 'OCI runtime: exec: "bash": executable file not found'),
        "`sh`",
    ),
    "template": (lambda: docker("ps --format {.Names}"), "double braces"),
    "output": (lambda: kubectl("get pods -o yml", 'output format "yml"'), "-o yaml"),
    "yaml": (
        lambda: hint_for_error(None, "yaml: line 3: found a tab", Selection.from_environment()),
        "spaces",
    ),
}


@pytest.mark.parametrize("case", DIAGNOSES)
def test_a_diagnosis_is_withheld_until_the_incident_is_repaired(incident, case):
    advise, cause = DIAGNOSES[case]
    save_incident(incident, LabPaths.from_environment())
    assert cause not in (advise() or "")
    save_incident(replace(incident, is_solved=True), LabPaths.from_environment())
    assert cause in advise()


@pytest.mark.parametrize("case", TYPING_MISTAKES)
def test_a_typing_mistake_still_gets_advice(incident, case):
    advise, correction = TYPING_MISTAKES[case]
    save_incident(incident, LabPaths.from_environment())
    assert correction in advise()


def test_in_the_learners_own_lab_other_directories_keep_their_advice(incident, tmp_path):
    save_incident(
        replace(incident, parent=str(tmp_path / "07-volumes")), LabPaths.from_environment()
    )
    assert "run-4711" in docker("logs till")


@pytest.mark.usefixtures("incident")
def test_practice_on_a_variant_is_an_incident_too(lab_paths):
    path = record_path(lab_paths, "bakery123")
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps({"boot": "", "carriers": {}, "is_incident": True}))
    set_unsolved_drill(lab_paths, "bakery123")
    assert docker("logs till") is None
    set_unsolved_drill(lab_paths, "")
    assert "run-4711" in docker("logs till")
