"""A learner grows a manifest in the editor, and later parts are built from their version."""

import pytest

from tests.course.lessons.tutor.test_no_blame import open_chapter


@pytest.mark.slow
@pytest.mark.namespaces
@pytest.mark.timeout(600)
@pytest.mark.usefixtures("lab")
def test_an_edit_outlasts_wrong_attempts_a_new_kernel_and_a_new_start(tmp_path):
    opened, parts, steps = open_chapter(tmp_path, "26")
    task, apply = steps["task 26.2a"], "%kubectl apply -k deploy"
    *above, deployment = [
        step for step in steps.values() if step.part == 2 and step.source.startswith("%%writefile")
    ]
    with opened as notebook:
        for cell in (parts[1], *above):
            notebook.run(cell.id)
    with open_chapter(tmp_path, "26")[0] as notebook:
        assert "deployment.apps/shop created" in notebook.run(deployment.id)
        assert "save and apply" in notebook.run(task.id, typed=apply)
        [path] = tmp_path.glob("notebooks/*/deploy/deployment.yaml")
        fields = task.gap.text.partition("\n")[2].replace("50m", "60m")
        edited = path.read_text().replace("          env:", f"{fields}\n          env:")
        path.write_text(edited, encoding="utf-8-sig", newline="\r\n")
        assert "Correct." in notebook.run(task.id, typed=apply)
        notebook.run(parts[2].id)
        assert "Part 3 of" in notebook.add("%lab again")
        manifest = notebook.add("%kubectl get deployment shop -o yaml")
        assert "cpu: 60m" in manifest
        assert "readOnlyRootFilesystem: true" in manifest
