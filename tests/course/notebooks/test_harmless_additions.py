"""A check demands only what its task says, so each answer also counts with something added."""

import re

import pytest
import yaml

from labkit.lessons.copy.learner_copy import copy_course
from labkit.lessons.tutor.chapter_checks import load_lesson
from tests.course.conftest import need_images
from tests.support.learners.learner import Learner

from .test_learners_copy import CHAPTERS

pytestmark = [pytest.mark.namespaces, pytest.mark.slow]

OPTIONS = {
    r"docker (--context \S+ )?(run|create|service create)": "--label note=mine -e NOTE=mine",
    r"docker (network create|volume create|build)": "--label note=mine",
    r"kubectl run \w+": "--annotations note=mine --env NOTE=mine",
    r"kubectl (-n \w+ )?(create|expose) (?!secret)\w+ [\w-]+": "--save-config",
}


def add_to_object(manifest):
    metadata = manifest.setdefault("metadata", {})
    for field in ("labels", "annotations"):
        metadata.setdefault(field, {})["note"] = "mine"
    spec = manifest.get("spec", {})
    if "template" in spec:
        add_to_object(spec["template"])
    if "nodeSelector" in spec:
        spec["nodeSelector"]["kubernetes.io/os"] = "linux"
    for container in spec.get("containers", ()):
        container.setdefault("env", []).insert(0, {"name": "NOTE", "value": "mine"})
        container.setdefault("ports", []).append({"name": "metrics", "containerPort": 9102})


def with_additions(answer):
    if re.match(r"(apiVersion|name|services):", answer):
        documents = list(yaml.safe_load_all(answer))
        for document in documents:
            for service in document.get("services", {}).values():
                service |= {"labels": {"note": "mine"}, "stop_grace_period": "5s"}
            if "metadata" in document:
                add_to_object(document)
        return "# my answer\n" + yaml.safe_dump_all(documents, sort_keys=False)
    if answer.startswith("FROM "):
        return f"# my answer\n{answer}\nLABEL note=mine\nENV NOTE=mine\nEXPOSE 9102"
    for command, options in OPTIONS.items():
        answer = re.sub(rf"(?m)^%{command}(?= |$)", rf"\g<0> {options}", answer)
    return answer


def has_additions(path):
    answers = [step.gap.text for step in load_lesson(path.name[:2]).steps if step.gap]
    return any(with_additions(answer) != answer for answer in answers)


class Embellisher(Learner):
    def answers_to(self, gap):
        return (), [with_additions(gap.text)]


@pytest.mark.timeout(1200)
@pytest.mark.parametrize("path", list(filter(has_additions, CHAPTERS)), ids=lambda path: path.stem)
def test_answers_with_additions_count_and_the_chapter_goes_on(lab, tmp_path, path):
    need_images(lab, path)
    folder = copy_course(tmp_path).folder / "notebooks"
    learner = Embellisher(lab, folder, path.name[:2], plain=True)
    assert not learner.walk(), "\n\n".join(learner.problems)
