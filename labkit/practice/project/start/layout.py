"""One model from a repository's files: what it builds, under which names, and what runs it."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

from labkit.base.errors import InvalidParameter, NotFound
from labkit.load.application import repository_of
from labkit.practice.project.manifests import called
from labkit.practice.project.start.compose_files import read_compose
from labkit.practice.project.start.description import Description
from labkit.practice.project.start.dockerfiles import (
    build_of_dockerfile,
    dockerfile_of,
    role_of_build,
)
from labkit.practice.project.start.kubernetes_files import read_kubernetes
from labkit.practice.project.start.model import Model, Service
from labkit.practice.project.start.questions import User
from labkit.practice.project.start.search import files_in, is_dockerfile


def read_model(directory: Path, user: User, description: Description) -> Model:
    """Return what to run, and add to `description` what the files state. Raises LabkitError."""
    paths = files_in(directory)
    dockerfiles = [path for path in paths if is_dockerfile(path)]
    compose = read_compose(directory, paths, user, description)
    cluster = read_kubernetes(directory, paths, user, description)
    project = re.sub(r"[^a-z0-9]+", "-", directory.name.lower())[:30].strip("-") or "app"
    for model in filter(None, (compose, cluster)):
        if not any(service.role != "store" for service in model.built):
            _assign_dockerfiles(directory, model, dockerfiles, user)
        if any(service.role != "store" for service in model.built):
            break
    else:
        model = _single_container(directory, project, dockerfiles, user)
    if compose and model is not compose:
        description.facts.pop("compose", None)
        if model is not cluster:
            model.other_stores = [s.name for s in compose.services.values() if s.role == "store"]
            user.say("The Compose file does not run your image, so that is started alone.")
    _name_images(model, None if model is cluster else cluster, project, user, description)
    builds = {image: model.services[name].build or {} for name, image in model.images.items()}
    description.facts["builds"] = {
        image: build if len(build) > 1 else build["context"] for image, build in builds.items()
    }
    used = {dockerfile_of(build) for build in builds.values()}
    if unused := [str(path) for path in dockerfiles if path not in used]:
        user.say(f"Not built: {', '.join(unused[:8])}.")
    return model


def _assign_dockerfiles(
    directory: Path, model: Model, dockerfiles: Sequence[Path], user: User
) -> None:
    """Find out which of the images that a file only names are built from the repository."""
    services = [service for service in model.services.values() if not service.role]
    images = list(dict.fromkeys(service.image for service in services))
    options = [path.as_posix() for path in dockerfiles]
    is_assumed = not user.can_answer and len(images) == len(options) == 1
    for image in images:
        question = f"Which Dockerfile builds {image}, if the image is yours?"
        if choice := options[0] if is_assumed else user.choose(question, options):
            build = build_of_dockerfile(directory, Path(choice))
            for service in (service for service in services if service.image == image):
                service.build, service.is_assumed = build, is_assumed
                service.role = role_of_build(directory, build)


def _single_container(
    directory: Path, project: str, dockerfiles: Sequence[Path], user: User
) -> Model:
    options = [path.as_posix() for path in dockerfiles]
    if not options:
        raise NotFound(
            f"cannot describe {directory}: it has no Dockerfile",
            hint="write one that starts the application, and start again",
        )
    if not (choice := user.choose_if_several("Which Dockerfile is the application's?", options)):
        raise InvalidParameter(
            f"cannot tell which Dockerfile is the application's: {', '.join(options[:8])}",
            hint=f"run `{user.program} project start` in a terminal, and choose one; or add a "
            "Compose file that builds them",
        )
    build = build_of_dockerfile(directory, Path(choice))
    service = Service(project, role=role_of_build(directory, build), build=build)
    return Model("container", {project: service})


def _name_images(
    model: Model, cluster: Model | None, project: str, user: User, description: Description
) -> None:
    """Name each image as the manifests do, or else as Compose does, or else after the project."""
    groups: defaultdict[tuple[str, str], list[Service]] = defaultdict(list)
    for service in model.services.values():
        if service.build:
            groups[repr(service.build), repository_of(service.image)].append(service)
    workloads = [item for item in cluster.services.values() if not item.role] if cluster else []
    objects = [{"metadata": {"name": item.name}, "image": item.image} for item in workloads]
    free = list(dict.fromkeys(repository_of(item.image) for item in workloads))

    def matches(services: list[Service]) -> list[str]:
        namesakes = [obj for service in services for obj in called(objects, service.name.lower())]
        images = [services[0].image, *(str(obj["image"]) for obj in namesakes)]
        return [name for name in map(repository_of, images) if name in free]

    for services in sorted(groups.values(), key=lambda services: not matches(services)):
        first, name = services[0], next(iter(matches(services)), None)
        if not name and free:
            subject = f"image of the manifests is built from {dockerfile_of(first.build or {})}"
            if not (name := user.choose(f"Which {subject}?", free)):
                description.lacks("image", f"which {subject}: {', '.join(free)}, or none of them.")
        free = [image for image in free if image != name]
        own = f"{project}-{first.name.lower()}".strip("_.-") if len(groups) > 1 else project
        name = name or repository_of(first.image)
        name = name if name and name not in model.images.values() else own
        model.images |= dict.fromkeys((service.name for service in services), name)
