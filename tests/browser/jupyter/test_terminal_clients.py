"""A new terminal of a course's JupyterLab reaches the lab without any setup."""

import pytest

from labkit.base.polling import wait_until
from tests.browser.conftest import ROOT, running_lab

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def lab():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LABKIT_COURSE", str(ROOT))
        with running_lab() as running:
            yield running


def test_docker_and_kubectl_need_no_eval(notebook, lab):
    page = notebook("empty.ipynb", ["pass"])
    page.page.evaluate("async () => { await jupyterapp.commands.execute('terminal:create-new'); }")
    page.page.locator(".jp-Terminal .xterm-screen").click()
    # The first command keeps the machine's own clients from running if the scripts are missing.
    page.page.keyboard.type(
        "(command -v docker | grep labkit-clients && docker run --rm busybox echo hello && "
        "labkit kube start && kubectl get nodes -o name) >output 2>&1; touch done\n"
    )
    assert wait_until((lab.folder / "done").exists, 120, every_s=0.2)
    assert {"hello", "node/kube-1"} <= set((lab.folder / "output").read_text().splitlines())
