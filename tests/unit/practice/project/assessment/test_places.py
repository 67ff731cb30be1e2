"""The line that a report names for a setting."""

import pytest

from labkit.load.application import parse_application
from labkit.practice.project.assessment.places import places_of
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.kubernetes import ChartTrial
from labkit.practice.project.trial import DOCKERFILE, Setting

KEYS = {"image": "shop", "service": "api", "port": 80, "health": "/"}
FILES = {
    "Dockerfile": "FROM a AS app\nuser 1\nRUN make \\\n  all\nFROM app AS test\nUSER 0\n",
    "compose.yaml": "volumes:\n  db:\nservices:\n  api:\n    depends_on:\n      db:\n  # ports:\n"
    "  'db':\n    ports: [1]\n  db-admin:\n    restart: always\n",
    "chart/templates/all.yaml": "kind: Deployment\nmetadata:\n  name: {{ .Release.Name }}\n"
    "spec:\n  replicas: 1\n---\nkind: Deployment\nmetadata: {name: '{{ .Release.Name }}-db'}\n"
    "spec: {replicas: 1}\n---\nkind: Job\nmetadata:\n  name: {{ a }}\n---\n"
    "kind: Job\nmetadata:\n  name: {{ b }}\n",
}


@pytest.mark.parametrize("newline", ["\n", "\r\n"])
@pytest.mark.parametrize(
    ("kind", "owner", "key", "expected"),
    [
        (ComposeTrial, DOCKERFILE, "USER", ["Dockerfile:2"]),
        (ComposeTrial, DOCKERFILE, "RUN make all", ["Dockerfile:3"]),
        (ComposeTrial, DOCKERFILE, "CMD", ["Dockerfile"]),
        (ComposeTrial, "db", "ports", ["compose.yaml:9"]),
        (ComposeTrial, "project-db-1", "restart", ["compose.yaml:8"]),
        (ComposeTrial, "compose/db-admin", "restart", ["compose.yaml:11"]),
        (ComposeTrial, "other", "ports", []),
        (ChartTrial, "deployment/shop", "replicas", ["chart/templates/all.yaml:5"]),
        (ChartTrial, "pod/shop-db-5d8f-x", "replicas", ["chart/templates/all.yaml:9"]),
        (ChartTrial, "job/migrate", "image", []),
    ],
)
def test_a_setting_is_found_or_not_named(tmp_path, newline, kind, owner, key, expected):
    (tmp_path / "chart/templates").mkdir(parents=True)
    for name, text in FILES.items():
        (tmp_path / name).write_text(text, encoding="utf-8-sig", newline=newline)
    trial = kind(
        tmp_path, parse_application(KEYS | {"builds": {"shop": {"target": "app"}}}, tmp_path)
    )
    trial.services = dict.fromkeys(("api", "db", "db-admin"))
    objects = ("Deployment", "shop"), ("Deployment", "shop-db"), ("Job", "migrate")
    trial.objects = [{"kind": kind, "metadata": {"name": name}} for kind, name in objects]
    assert list(map(str, places_of(trial, [Setting(owner, (key,))]))) == expected
