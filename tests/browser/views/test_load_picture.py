"""The picture of `%lab load` in a cell, beside a terminal on a laptop."""

import pytest

from tests.browser.conftest import ARTIFACTS
from tests.lab.load.dependency import HERE, manifest

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]


def test_the_picture_comes_first_fits_and_marks_the_job_and_the_rollout(lab, notebook):
    (lab.folder / "old.yaml").write_text(manifest())
    (lab.folder / "job.yaml").write_text(manifest(version="4", file="job.yaml"))
    (lab.folder / "release.sh").write_text(
        "labkit kubectl apply -f job.yaml\n"
        "labkit kubectl wait job/migrate --for=condition=Complete\n"
        "labkit kubectl set image deployment/web web=memos:4\n"
    )
    setup = [
        f"%docker build -q --build-arg VERSION=1 -t memos:1 -t store:1 {HERE}",
        f"%docker build -q --build-arg VERSION=4 -t memos:4 {HERE}",
        "%lab kube start",
        "%kubectl apply -f old.yaml",
        "%kubectl rollout status statefulset/db",
        "%kubectl rollout status deployment/web",
    ]
    load = "%lab load web -X PUT --path '/memos/{{id}}' --read '/memos/{{id}}' -- sh release.sh"
    page = notebook("load.ipynb", [load])
    page.execute("%load_ext labkit")
    page.execute("\n".join(setup))
    page.page.set_viewport_size({"width": 1366, "height": 700})
    page.run_all(timeout_s=400)
    page.page.evaluate(
        """async () => {
          const {commands, shell} = window.jupyterapp, {id} = shell.currentWidget;
          const terminal = await commands.execute('terminal:create-new');
          shell.add(terminal, 'main', {mode: 'split-right', ref: id});
        }"""
    )
    page.page.wait_for_timeout(2000)
    ARTIFACTS.mkdir(exist_ok=True)
    page.page.screenshot(path=ARTIFACTS / "load-beside-terminal.png")
    cell = page.page.locator(".jp-Notebook .jp-Cell").first
    print(cell.inner_text())
    outputs = cell.locator(".jp-OutputArea-output:visible")
    picture = outputs.first.locator("img")
    picture.evaluate("node => node.scrollIntoView({block: 'start'})", timeout=5000)
    page.page.screenshot(path=ARTIFACTS / "load-picture.png")
    assert cell.locator("img").count() == 1
    assert outputs.first.evaluate("node => node.scrollWidth <= node.clientWidth")
    assert picture.evaluate("node => node.clientWidth / node.naturalWidth") > 0.9
    drawn = picture.evaluate("node => decodeURIComponent(node.src)")
    for text in (">Job migrate<", ">rollout of web<", " requests failed."):
        assert text in drawn
    assert ">None of" not in drawn
