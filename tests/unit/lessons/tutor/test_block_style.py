"""The YAML that learners read is in block style, as in the manuals, and manifests are files.

The editor completes nothing inside braces. An empty `{}` and a list of scalars are allowed, and so
is a patch on a command line.
"""

import json
import re

import pytest

from labkit.checks import load_checks
from labkit.lessons.toolbox.samples import SAMPLES
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_directory import course_files
from labkit.records.course.markup import source_of

COURSE = course_files()
FILES = [
    *COURSE.glob("notebooks/*.ipynb"),
    *COURSE.glob("notebooks/*.md"),
    *COURSE.glob("notebooks/project/**/*.yaml"),
    *COURSE.glob("exercises/*/*.ipynb"),
    *COURSE.glob("exercises/*/*.yaml"),
    *SAMPLES.rglob("*.yaml"),
]
PATCH = re.compile(r""" -p (["']).*?\1""", re.DOTALL)
FLOW_MAPPING = re.compile(r"(?:\w:|^ *-|&[\w-]+) +[\[{]+ *[\w./-]+: .*", re.MULTILINE)
PIPED_MANIFEST = re.compile(r"^%%kubectl .*-f -.*", re.MULTILINE)
UNMARKED_SHORTCUT = re.compile(r"periodSeconds: 1$", re.MULTILINE)


def faults_in(text):
    text = PATCH.sub("", text)
    patterns = (FLOW_MAPPING, PIPED_MANIFEST, UNMARKED_SHORTCUT)
    return [fault for pattern in patterns for fault in pattern.findall(text)]


def test_lessons_solutions_and_samples():
    faults = {}
    for path in FILES:
        text = path.read_text(encoding="utf-8")
        if path.suffix == ".ipynb":
            text = "\n".join(map(source_of, json.loads(text)["cells"]))
        if lines := faults_in(text):
            faults[str(path)] = lines
    assert faults == {}


@pytest.mark.long
def test_hints():
    hints, checks = [], []
    for path in COURSE.glob("notebooks/*.ipynb"):
        for step in load_lesson(path.name[:2]).steps:
            if step.gap:
                hints += [step.gap.nudge, *step.gap.mistakes.values()]
                checks += step.gap.checks
    for path in COURSE.glob("exercises/*/checks.py"):
        checks += load_checks(path.parent)
    hints += [hint for check in checks for hint in check.hints]
    assert [hint for hint in hints if faults_in(hint)] == []


@pytest.mark.parametrize(
    ("bad", "good"),
    [
        ("  labels: {app: shop}", "  emptyDir: {}"),
        ("  - {name: http}", "  name: {{ .Release.Name }}"),
        ("Write `ports: [{port: 80}]`.", "command: [sleep, 1d]"),
        ("secrets: [name: registry]", 'kubectl patch pod a -p "spec: {priority: 1}"'),
        ("%%kubectl -n a apply -f -", "%kubectl apply -f a.yaml"),
        ("periodSeconds: 1", "periodSeconds: 1  # the default is 10"),
    ],
)
def test_each_fault_is_noticed(bad, good):
    assert len(faults_in(bad)) == 1
    assert faults_in(good) == []
