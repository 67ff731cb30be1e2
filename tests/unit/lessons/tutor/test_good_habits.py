"""After chapter 05 the course does what it teaches, except in cells with the tag `mistake`."""

import ast
import json
import re
import tomllib
from functools import partial

import pytest
from IPython.core.inputtransformer2 import TransformerManager

from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.toolbox.samples import SAMPLES
from labkit.records.course.course_directory import course_files
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_notebook
from tests.support.exercises import solution_text, untouched

COURSE = course_files()
LOCK = tomllib.loads((COURSE / "notebooks/images.lock").read_text())
PUBLIC_IMAGE = "(?:" + "|".join(sorted({name.partition(":")[0] for name in LOCK})) + ")"
LESSONS = {f"chapter-{path.name[:2]}": path for path in COURSE.glob("notebooks/*.ipynb")}
EXERCISES = sorted(path.parent for path in COURSE.glob("exercises/*/checks.py"))
TEXTS = {name: path.read_bytes for name, path in LESSONS.items()}
TEXTS |= {f"exercise-{path.name}": partial(untouched, path) for path in EXERCISES}
TEXTS |= {f"solution-{path.name}": partial(solution_text, path) for path in EXERCISES}
SAMPLE_FILES = sorted([*SAMPLES.rglob("*Dockerfile"), *SAMPLES.rglob("*.yaml")])
SWITCH = r"-[ditqP]+|--(?:rm|init|detach|quiet|privileged|read-only|no-[\w-]+)"
OPTION = rf"(?>(?:{SWITCH}|--[\w-]+=\S+|-\S+ +\S+) +)"
BEFORE_IMAGE = (
    r"^FROM +|--from=|\bimage\"?: *\"?|--image[ =]|\bset image \S+ \S+=|"
    rf"\bdocker +{OPTION}*(?:container |service )?(?:run|create) +{OPTION}*+"
)
UNVERSIONED = re.compile(rf"(?m)(?:{BEFORE_IMAGE})({PUBLIC_IMAGE}(?::[a-z]+)?)(?![\w:@/.-])")
SCAFFOLDING = re.compile(r"\btrap\b.*exit.*TERM|STOPSIGNAL SIGKILL|\bhttpd\b")
FILE_TEXT = re.compile(r"(?m)^\s*(?:FROM |apiVersion:|services:).*")


def dockerfile_faults(text):
    stages = re.split(r"(?m)^FROM +", text)[1:]
    if not stages:
        return []
    faults = [f"shell form: {line}" for line in re.findall(r"(?m)^(?:CMD|ENTRYPOINT) [^[].*", text)]
    users = re.findall(r"(?m)^USER +([^:\s]+)", stages[-1])
    # An image that the course has built passes its user on.
    inherits_user = not users and not re.match(rf"({PUBLIC_IMAGE}|scratch)\b", stages[-1])
    has_user = users and re.fullmatch(r"[1-9]\d*", users[-1])
    if not (has_user or inherits_user):
        faults.append("no numeric, non-root USER")
    return faults


def faults_in(text):
    text = re.sub(r"(?m)^ *#.*", "", text).replace("\\\n", " ")
    unquoted = re.sub(r"""(-\w+ +(?:\w+=)?)('.*?'|".*?")""", r"\1VALUE", text)
    return [
        *(f"no version: {image}" for image in UNVERSIONED.findall(unquoted)),
        *(f"no graceful shutdown: {words}" for words in SCAFFOLDING.findall(text)),
        *dockerfile_faults(text),
    ]


def files_in_strings(source):
    """Return the first line of each Dockerfile or manifest in a cell's Python strings."""
    lines, pending = [], [ast.parse(TransformerManager().transform_cell(source))]
    while pending:
        match pending.pop():
            case ast.Call(func=ast.Attribute(value=ast.Call(func=ast.Name("get_ipython")))):
                pass  # a magic, such as %%writefile
            case ast.Constant(str(text)):
                lines += FILE_TEXT.findall(text)[:1]
            case node:
                pending += ast.iter_child_nodes(node)
    return lines


@pytest.mark.parametrize("lesson", sorted(name for name in TEXTS if name.split("-")[1] > "05"))
def test_a_lesson_shows_good_habits(lesson):
    faults = []
    for cell in json.loads(TEXTS[lesson]())["cells"]:
        if cell["cell_type"] == "code" and "mistake" not in cell["metadata"].get("tags", ()):
            faults += [f"{cell['id']}: {fault}" for fault in faults_in(source_of(cell))]
    assert faults == []


@pytest.mark.parametrize(
    "folder", [path for path in EXERCISES if path.name[:2] > "05"], ids=lambda path: path.name
)
def test_an_exercises_given_files_show_good_habits(folder):
    for path in Exercise.load(folder).given_files:
        assert faults_in(path.read_text(encoding="utf-8")) == [], path


@pytest.mark.parametrize("folder", EXERCISES, ids=lambda path: path.name)
def test_an_exercise_has_no_file_in_a_python_string(folder):
    for path in folder.glob("*.ipynb"):
        for cell in read_notebook(path).code:
            assert files_in_strings(cell.source) == [], f"{path.name}: {cell.id}"


def test_a_file_in_a_python_string_is_noticed():
    assert files_in_strings('%cd a\ntext = f"FROM shop:{seed}\\nUSER 1"') == ["FROM shop:"]
    assert files_in_strings("%%writefile Dockerfile\nFROM shop:1") == []


@pytest.mark.parametrize("path", SAMPLE_FILES, ids=lambda path: str(path.relative_to(SAMPLES)))
def test_a_sample_shows_good_habits(path):
    assert faults_in(path.read_text(encoding="utf-8")) == []


@pytest.mark.parametrize(
    ("bad", "good"),
    [
        ("%docker run -d --name redis redis", "%docker run -d --name redis redis:8"),
        ("docker -c a service create -e A='b c' \\\n nginx", "docker volume create nginx"),
        ("containers: [{image: python:slim}]", "containers: [{image: python:3.15-slim}]"),
        ("kubectl run a --image=busybox:latest", "kubectl run busybox --image=busybox:1.38"),
        ("FROM debian:13\nUSER shop", "FROM debian:13\nUSER 1000:1000"),
        ("FROM debian:13\nUSER 1000\nFROM alpine:3.24", "FROM debian:13\nFROM shop:1"),
        ("FROM shop:1\nUSER 0", "FROM shop:1\nUSER 0\nUSER 1000"),
        ("FROM shop:1\nCMD python shop.py", 'FROM shop:1\nCMD ["python", "shop.py"]'),
        ("sh -c 'trap \"exit 0\" TERM; sleep 1d & wait'", "sleep 1d"),
    ],
)
def test_each_bad_habit_is_noticed(bad, good):
    assert len(faults_in(bad)) == 1
    assert faults_in(good) == []
