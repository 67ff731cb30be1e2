"""The commands that the chapters teach work in the grader's sandbox."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from labkit.base.kubeapi.programs import find_program
from labkit.cluster.kube.ingress.manifests import IMAGE as PROXY_IMAGE
from labkit.grading.runner import Grader
from labkit.grading.self_check import prepare_images
from labkit.lessons.checks.exercise import Limits
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_location import current_course
from labkit.records.course.notebook_file import Cell, Notebook
from tests.support.kustomize import need_kustomize

pytestmark = [pytest.mark.namespaces, pytest.mark.id_range, pytest.mark.timeout(900)]

CHAPTERS = current_course().chapters
# Not every machine has these, and the sandbox has no tutor that would skip such a cell.
OPTIONAL = {"upstream", "ipsec", "ipvlan", "netem", "wireguard"}


def run_cells(factory, exercise, sources, images=()):
    exercise = replace(exercise, lab=True, needs=("packages",), images=tuple(images))
    assert prepare_images(exercise, factory, print) == []
    cells = [
        Cell("code", source) for source in ("%load_ext labkit\nimport labkit, pathlib", *sources)
    ]
    grader = Grader(
        exercise, factory, Limits(cell_s=120, total_s=600, disk_bytes=1 << 30, memory_bytes=2 << 30)
    )
    return grader.run_notebook(Notebook(tuple(cells), {"cells": []}))


@pytest.mark.busybox
def test_a_notebook_can_change_its_contexts_and_fill_a_volume_from_an_image(
    factory, answers_exercise
):
    sources = [
        # The lab must not write through links in the one directory that it shares with the cells.
        "!for name in kubeconfig .kubeconfig.new; do ln -s /tmp/x /run/labkit/.clients/$name; done",
        "%kubectl create namespace shop\n%kubectl config set-context --current --namespace shop",
        "!kubectl create configmap prices && kubectl -n shop get configmap prices",
        "!grep -q shop $LABKIT_RUN/kubeconfig && test ! -e /tmp/x",
        "%docker run --rm -v settings:/etc busybox grep root /etc/passwd",
        "%lab nodes add north\n%docker context use north",
        "!docker info | grep -q north",
        "%docker context use default",
        "!docker context show | grep -qv north",
    ]
    result = run_cells(factory, answers_exercise, sources, ["busybox"])
    assert (result.status, result.troubles) == ("partial", [])


KUSTOMIZATION = "%%writefile kustomization.yaml\nconfigMapGenerator: [{name: prices}]"


@pytest.mark.parametrize("line", ["%kubectl kustomize", "!kubectl kustomize | grep prices-"])
def test_the_sandbox_has_the_graders_kustomize(factory, answers_exercise, line):
    need_kustomize()
    result = run_cells(factory, answers_exercise, [KUSTOMIZATION, line], [])
    assert (result.status, result.troubles) == ("partial", [])


@pytest.mark.parametrize("line", ["%kubectl kustomize", "!labkit kubectl kustomize || true"])
def test_a_replay_that_lacked_kustomize_gets_no_mark(factory, answers_exercise, line):
    with patch("labkit.grading.sandbox.lab.find_kubectl", lambda: None):
        result = run_cells(factory, answers_exercise, [KUSTOMIZATION, line], [])
    assert (result.status, result.score) == ("not-gradable-here", None)
    assert "labkit tools install kubectl" in result.reason


@pytest.mark.slow
@pytest.mark.parametrize("number", CHAPTERS)
def test_the_sandbox_refuses_no_cell_of_a_chapter(factory, answers_exercise, number):
    lesson = load_lesson(number, CHAPTERS[number])
    if any("kustomize" in step.needs for step in lesson.steps):
        need_kustomize()
    sources, intended = [], set()
    for part in lesson.parts:
        sources.append(part.preamble)
        for step in lesson.steps:
            is_unfit = step.ends_chapter or not OPTIONAL.isdisjoint(step.needs.split())
            is_unfit |= "helm" in step.needs and not find_program("helm")
            if step.part == part.number and not is_unfit:
                sources.append(step.source)
                # The sandbox has no tutor, which would wait for what such a cell needs.
                if step.may_fail or step.exit_status or step.waits:
                    intended.add(len(sources) + 1)
    sources = [source.replace("labkit.workdir()", "pathlib.Path.cwd()") for source in sources]
    images = {image for part in lesson.parts for image in part.pulls}
    if any("%lab kube gateway" in source or "%lab kube ingress" in source for source in sources):
        images.add(PROXY_IMAGE)  # an exercise lists it too
    result = run_cells(factory, answers_exercise, sources, images)
    print(*result.troubles, sep="\n")
    assert result.status == "partial", result.reason
    failed = [
        t for t in result.troubles if t["cell"] not in intended or "internal error" in t["error"]
    ]
    assert not failed, failed
