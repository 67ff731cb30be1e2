"""The tour runs under plain papermill, and leaves the user's engine, cluster and lab alone."""

import re
import shutil
from pathlib import Path

import pytest

from labkit.client.shutdown import take_down
from tests.course.conftest import ROOT, objects
from tests.course.grading.test_papermill import papermill, shown

pytestmark = [pytest.mark.slow, pytest.mark.namespaces]


def test_the_tour_runs_twice_under_papermill(private_lab, tmp_path):
    (tmp_path / "work").mkdir()
    notebook = Path(shutil.copy(ROOT / "labkit/lessons/copy/tour.ipynb", tmp_path / "work"))
    expected = {
        "namespaces": r"shared with tour-sidecar",
        "layers": r"Wasted space in the image\s+8MB +/download.tar",
        "overlay": r"(?s)Routing mesh: .*GET /.*VXLAN.*The reply: HTTP/1.1 200 OK",
        "raft": r"The last election.* won term",
        "pods": r"tour-\S+ +1/1 +Running",
    }
    before = objects(private_lab)
    try:
        for _ in range(2):
            cells = papermill(notebook)["cells"]
            texts = {cell["id"]: shown(cell) for cell in cells if "outputs" in cell}
            assert not [text for text in texts.values() if "exit code" in text]
            for name, pattern in expected.items():
                assert re.search(pattern, texts[name]), texts[name]
    finally:
        take_down(private_lab.separate)
    assert objects(private_lab) == before
