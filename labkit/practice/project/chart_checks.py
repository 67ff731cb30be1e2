"""The requirements on the project's Helm chart."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress

import yaml

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import read_text
from labkit.base.files.yaml_loader import load_documents
from labkit.base.types import JsonDict
from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.project.kubernetes import ChartTrial
from labkit.practice.project.manifests import images_of, replicas_of
from labkit.practice.project.requirement import file_requirement
from labkit.practice.project.runner import Unmet
from labkit.practice.project.service_checks import require_shared_data

_REPLICAS, _TAG = 7, "2.0.7"
"""Values that no chart has by chance."""


@file_requirement("The chart renders manifests for {services}", is_gate=True)
def has_chart(trial: ChartTrial) -> bool:
    trial.load()
    return True


def workload_with(trial: ChartTrial, setting: str) -> JsonDict:
    """Return the workload of the application's service, as `--set SETTING` makes it."""
    variant = ChartTrial(trial.directory, trial.app)
    variant.adopt(trial.rendered("--set", setting))
    return variant.workloads[trial.app.service]


def _leaves(values: object, prefix: str = "") -> Iterator[tuple[str, object]]:
    if isinstance(values, dict):
        for key, value in values.items():
            yield from _leaves(value, f"{prefix}.{key}" if prefix else str(key))
    elif prefix and not isinstance(values, list):
        yield prefix, values


def _values(trial: ChartTrial) -> dict[str, object]:
    """Return the chart's values by the names that `--set` takes."""
    values: dict[str, object] = {}
    for name in (f"{trial.app.chart}/values.yaml", *trial.app.values):
        if (path := trial.directory / name).is_file():
            with suppress(LabkitError, yaml.YAMLError):  # Helm has accepted it already
                values |= dict(_leaves(next(iter(load_documents(read_text(path))), {})))
    return values


def _has_effect(trial: ChartTrial, setting: str, holds: Callable[[JsonDict], bool]) -> bool:
    try:
        with recording():
            return holds(workload_with(trial, setting))
    except Unmet:  # that value is for something else, and the chart refuses this one
        return False


@file_requirement("A value sets the number of Pods of {service}")
def can_set_replicas(trial: ChartTrial) -> Verdict:
    require_shared_data(trial)
    count = replicas_of(trial.workloads[trial.app.service])
    names = [
        name for name, value in _values(trial).items() if type(value) is int and value == count
    ]
    settings = (f"{name}={_REPLICAS}" for name in (*names, "replicas", "replicaCount"))
    return expect(
        any(_has_effect(trial, s, lambda obj: replicas_of(obj) == _REPLICAS) for s in settings),
        expected="a value that changes `replicas`",
        found="none of values.yaml does",
        hint="Add one, such as `replicas`, and use it in the template: {{ .Values.replicas }}.",
    )


@file_requirement("A value sets the version of the image of {service}")
def can_set_image(trial: ChartTrial) -> Verdict:
    images = images_of(trial.workloads[trial.app.service])
    settings = [f"image={trial.app.image}:{_TAG}", f"image.tag={_TAG}"]
    for name, value in _values(trial).items():
        if value in images:
            settings.append(f"{name}={trial.app.image}:{_TAG}")
        elif name.lower().endswith(("tag", "version")):
            settings.append(f"{name}={_TAG}")

    def has_version(workload: JsonDict) -> bool:
        return any(image.endswith(f":{_TAG}") for image in images_of(workload))

    return expect(
        any(_has_effect(trial, setting, has_version) for setting in reversed(settings)),
        expected="a value that changes the image, or its tag",
        found="none of values.yaml does",
        hint="Add one, such as `image`, and use it in the template: {{ .Values.image }}.",
    )
