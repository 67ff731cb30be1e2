"""Work in the terminal, with a failed try: the first Hand in gives what Check gave."""

import json
import zipfile

import nbformat
import pytest

from labkit.base.polling import wait_until
from labkit.grading.submissions.transcript import TRANSCRIPT_FILE
from tests.browser.conftest import running_lab
from tests.course.conftest import ROOT
from tests.support.browser.panel import Learner

from .test_incident import exercise_with_seed

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

REPAIR = [
    "docker ps -a",
    "docker cp museum281:/till/receipts receipts",
    "docker start museum281; sleep 2",
    "docker rm museum281",
    "docker create --name museum281 -e LICENSE=key-fdb51ca9d00e museum281:1",
    "docker cp receipts museum281:/till/receipts",
    "docker start museum281; sleep 3",
]


def type_lines(student, lab, *lines):
    """Type each line when the one before it has ended."""
    done = lab.folder / "done"
    for line in lines:
        student.type_in_terminal(f"{line}; touch {done}")
        assert wait_until(done.exists, 90, every_s=0.2), line
        done.unlink()


def code_of(path):
    return [cell.source for cell in nbformat.read(path, 4).cells]


def hand_in(student, file, points, picture):
    """Agree in the dialog, and return the packed transcript's text."""
    student.page.set_default_timeout(200_000)
    code = code_of(file)
    student.click("Hand in")
    student.see("Hand in your transcript?")
    student.see(f"The transcript of your work gets {points}.")
    student.picture(picture)
    with zipfile.ZipFile(file.with_suffix(".zip")) as archive:
        assert not any(name.endswith(TRANSCRIPT_FILE) for name in archive.namelist())
    student.page.get_by_role("button", name="Hand in with transcript").click()
    student.see(f"{file.stem}.zip gets {points} of")
    student.picture(f"{picture}-mark")
    assert code_of(file) == code
    with zipfile.ZipFile(file.with_suffix(".zip")) as archive:
        return str(json.loads(archive.read(f"{file.stem}/{TRANSCRIPT_FILE}")))


def test_a_container_is_repaired_at_the_second_try(browser):
    with running_lab(has_course=True) as lab:
        path = exercise_with_seed(lab, "02-running-containers", 1010286636)
        with Learner(browser, lab, path) as student:
            student.wait_for_notebook(path)
            student.run("%lab begin")
            student.run("drill incident")
            student.click("Terminal")
            type_lines(student, lab, *REPAIR)
            student.click("Check")
            student.see_result("02-running-containers: 4 of 12")
            assert "docker rm museum281" in hand_in(student, lab.folder / path, 4, "transcript-02")


def test_a_manifest_is_corrected_and_applied_again(browser):
    name = "17-services"
    solution = code_of(ROOT / "exercises" / name / "solution.ipynb")
    manifest = next(code for code in solution if code.startswith("%%writefile films.yaml"))
    with running_lab(has_course=True) as lab:
        path = exercise_with_seed(lab, name, 1)
        file = (lab.folder / path).with_name("films.yaml")
        with Learner(browser, lab, path) as student:
            student.page.set_default_timeout(200_000)
            student.wait_for_notebook(path)
            for pattern in ("%lab begin", "%lab kube start", "%%writefile cinema.yaml"):
                student.run(pattern)
            student.click("Terminal")
            file.write_text(manifest.partition("\n")[2].replace("track: stable", "track: stabel"))
            type_lines(
                student,
                lab,
                "kubectl apply -f films.yaml",
                "kubectl get endpointslices",
                "kubectl delete service flims",
                "sed -i s/stabel/stable/ films.yaml",
                "kubectl apply -f films.yaml",
                'kubectl patch svc films -p "spec: {ports: [{nodePort: $node_port, port: 80}]}"',
                "kubectl wait --for=condition=Ready pod/site --timeout=80s",
            )
            student.click("Check")
            student.see_result(f"{name}: 2 of")
            assert "stabel" in hand_in(student, lab.folder / path, 2, "transcript-17")
