"""`%lab kube`: the cluster begun and ended from a cell."""

import pytest
from IPython.utils.capture import capture_output

from labkit.jupyter.magics.session import KernelSession
from tests.support.fake_lab import FakeLab


@pytest.fixture
def lab(monkeypatch):
    fake = FakeLab({"/v1/kube": {"state": "absent"}, "DELETE /v1/kube": {}})
    monkeypatch.setattr(KernelSession, "lab", lambda self, _: fake.lab_client())


def run(shell, cell):
    with capture_output() as captured:
        shell.run_cell(cell).raise_error()
    return captured


def test_kube_status_and_delete_work_from_a_cell(shell, lab):
    result = run(shell, "before = %lab kube status\nprint('no cluster' in str(before))")
    assert (result.stdout, result.stderr) == ("True\n", "")
    assert run(shell, "%lab kube delete").stdout == "The cluster was deleted.\n"


def test_an_unknown_subcommand_is_reported(shell, lab):
    wrong = run(shell, "%lab kube nonsense")
    assert "unknown command 'nonsense'" in wrong.stderr
