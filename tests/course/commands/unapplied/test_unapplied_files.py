"""Check and %explain name a file that differs from what runs, with a command that works."""

from contextlib import closing

import pytest

from labkit.lessons.copy.learner_copy import copy_course
from tests.course.instructor.authoring.test_own_lab import Tab
from tests.course.lessons.tutor.test_no_blame import open_chapter
from tests.support.seed import with_copy_seed

pytestmark = [
    pytest.mark.slow,
    pytest.mark.namespaces,
    pytest.mark.timeout(900),
    pytest.mark.usefixtures("lab"),
]
COMPOSE = "%%writefile compose.yaml\nservices: {a: {build: app, init: true, command: sleep 1d}}"
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: key}\nstringData: {word: first}"


def follow_advice(notebook, file):
    output = notebook.add("%check")
    assert f"`{file}` is not applied" in output.splitlines()[0], output
    result = notebook.add(output.partition("check again:\n")[2].splitlines()[0].strip())
    assert "exit code" not in result, result
    output = notebook.add("%check")
    assert "not applied" not in output, output
    return output


def test_in_an_exercise(tmp_path):
    [path] = copy_course(with_copy_seed(tmp_path)).folder.glob("exercises/02-*/02-*.ipynb")
    with closing(Tab(path)) as notebook:
        notebook.add("!mkdir app; echo FROM busybox | tee app/Dockerfile my.Dockerfile")
        notebook.add(COMPOSE)
        notebook.add("%compose up -d\n%docker build -t mine -f my.Dockerfile .")
        notebook.add(f"%%writefile key.yaml && kubectl -n kube-public apply -f key.yaml\n{SECRET}")
        assert "not applied" not in notebook.add("%check")
        notebook.add(COMPOSE.replace("1d", "2d"))
        follow_advice(notebook, "compose.yaml")
        for file in ("app/Dockerfile", "my.Dockerfile"):
            notebook.add(f"!echo ENV A=1 >> {file}")
            follow_advice(notebook, file)
        notebook.add("!echo ENV B=1 >> app/Dockerfile\n%compose build")
        follow_advice(notebook, f"{path.stem}-a")
        path.with_name("key.yaml").write_text(SECRET.replace("first", "hunter2"), "utf-16")
        output = notebook.add("%explain")
        assert "the Secret key differs from it in `data.word`" in output
        assert "hunter2" not in output
        follow_advice(notebook, "key.yaml")


@pytest.mark.parametrize(("task", "file"), [("14.4", "stack.yaml"), ("18.2", "login.yaml")])
def test_in_a_chapter(tmp_path, task, file):
    opened, parts, steps = open_chapter(tmp_path, task[:2])
    step = steps[f"task {task}"]
    with opened as notebook:
        notebook.run(parts[step.part - 1].id)
        for other in list(steps.values())[: list(steps).index(step.title)]:
            if other.part == step.part:
                notebook.run(other.id, typed=other.gap.text if other.gap else "")
        right = step.source[step.source.index("%%writefile") :]
        header, _, body = right.partition("\n")
        wrong = body.replace("shop:3", "shop:1").replace("DB_PASSWORD", "PASSWORD")
        notebook.add(f"{header}\n{wrong}")
        notebook.add(f"%%writefile {file}\n{body}")
        assert "Correct." in follow_advice(notebook, file)


def test_undoing_an_appended_text_is_not_an_unapplied_edit(tmp_path):
    opened, parts, steps = open_chapter(tmp_path, "18")
    step = steps["task 18.3"]
    with opened as notebook:
        notebook.run(parts[step.part - 1].id)
        for other in list(steps.values())[: list(steps).index(step.title) + 1]:
            if other.part == step.part:
                notebook.run(other.id, typed=other.gap.text if other.gap else "")
        assert "Correct." in notebook.run(step.id, typed=step.gap.right[0])
