"""The requirement that the project can be released over an earlier commit, and taken back."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from pathlib import Path

from labkit.base.dockerapi.image_reference import parse
from labkit.base.types import JsonDict
from labkit.lessons.checks.checks import Verdict
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import containers_in, name_of, of_kind
from labkit.practice.project.requirement import NotApplicable, requirement
from labkit.practice.project.runner import Unmet
from labkit.practice.project.service_checks import all_run
from labkit.practice.project.survival_checks import subject, under_load
from labkit.practice.project.trial import Trial

_NEXT = "this-version"


def earlier_directory(project: Path, commit: str) -> Path:
    """Return the place of a commit's files. Compose names images after its last component."""
    return project.with_name("earlier") / commit / project.name


def earlier_trial(trial: Trial) -> Trial:
    """Return the same kind of trial for the files in `earlier_directory`."""
    [commit] = trial.directory.with_name("earlier").iterdir()
    return type(trial)(earlier_directory(trial.directory, commit.name), trial.app)


@contextmanager
def _untested_unless(premise: str) -> Iterator[None]:
    """Blame no release for what is wrong with either version by itself."""
    try:
        yield
    except Unmet as error:
        raise NotApplicable(f"{premise}: {error.reason}") from None


@requirement("This version replaces the earlier one under load, and can be taken back")
def replaces_earlier_version(trial: Trial) -> list[Verdict]:
    earlier = earlier_trial(trial)
    commit = earlier.directory.parent.name
    with _untested_unless(f"the commit {commit} does not run here"):
        earlier.load()
    earlier.start_ahead()
    with _untested_unless("this version does not build"):
        trial.load()
        trial.provide_images(name for name in trial.images() if not trial.built_as(name))
        for name, build in trial.app.builds.items():
            trial.build(build, f"{name}:{_NEXT}")
        images = _compose_images(trial) if isinstance(trial, ComposeTrial) else []
    with _untested_unless(f"the commit {commit} does not run here"):
        earlier.build_all()
        earlier.deploy()
        earlier.page()
        assert all_run.in_lab
        if not all_run.in_lab(earlier):  # its Jobs must have prepared the store
            raise Unmet("one does not", "that each part runs or completes")
    if isinstance(trial, KubeTrial) and isinstance(earlier, KubeTrial):
        versions = [_write_manifests(trial, earlier, commit)]
    else:
        versions = images
    arguments = [word for version in versions for word in ("--release", version)]
    try:
        with _untested_unless(f"the release over {commit} could not begin"):
            verdicts = list(under_load(earlier, *subject(earlier), *arguments))
    finally:
        trial.loads += earlier.loads
        trial.lost_writes += earlier.lost_writes
    if not all(verdicts) and _settings(trial) != _settings(earlier):
        raise NotApplicable(
            f"the services' settings have changed since {commit}, and in Compose only images "
            "can be released. That failed, but may need the new settings"
        )
    return verdicts


def _compose_images(trial: ComposeTrial) -> list[str]:
    """Build the services, and return for each a tag that the earlier version does not take."""
    trial.run_build(f"{trial.command} build")
    images = {}
    for name, service in trial.services.items():
        image = service.get("image") or f"{trial.model['name']}-{name}".lower()
        if "build" in service:
            images[f"{parse(image).familiar_name}:{_NEXT}"] = image
        elif built := trial.built_as(image):
            images.setdefault(f"{parse(image).familiar_name}:{_NEXT}", _next_of(built))
    for tag, image in images.items():
        trial.run(shlex.join(["docker", "tag", image, tag]))
    return list(images)


def _next_of(built: str) -> str:
    return f"{built.partition(':')[0]}:{_NEXT}"


def _settings(trial: Trial) -> str:
    """Return what a Compose file sets, apart from where it lies."""
    services = trial.services if isinstance(trial, ComposeTrial) else {}
    return json.dumps(services, sort_keys=True).replace(str(trial.directory), "")


def _write_manifests(trial: KubeTrial, earlier: KubeTrial, commit: str) -> str:
    """Write the objects of both versions, and return the value of `--release` for them."""

    def keys_of(secret: JsonDict) -> tuple[str, list[str]]:
        return name_of(secret), sorted({**secret.get("data", {}), **secret.get("stringData", {})})

    # A chart may generate a Secret's values, and keeps them in an upgrade.
    secrets = list(map(keys_of, of_kind(earlier.objects, "Secret")))
    objects = deepcopy(trial.objects)
    for container in containers_in(objects):
        if built := trial.built_as(str(container.get("image"))):
            container |= {"image": _next_of(built), "imagePullPolicy": "IfNotPresent"}
    for name, version in ((commit, earlier.objects), (_NEXT, objects)):
        items = [
            obj
            for obj in version
            if obj["kind"] != "Namespace" and trial.namespace_of(obj) == earlier.namespace
            if obj["kind"] != "Secret" or keys_of(obj) not in secrets
        ]
        (earlier.directory / name).mkdir()
        listing = json.dumps({"apiVersion": "v1", "kind": "List", "items": items}, default=str)
        (earlier.directory / name / "objects.json").write_text(listing, encoding="utf-8")
    return f"{commit},{_NEXT}"
