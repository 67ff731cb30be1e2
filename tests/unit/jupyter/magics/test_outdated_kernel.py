"""An update of the source is noticed, and an open kernel asks for a restart."""

import os

import pytest
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

from labkit.base import source_identity as identity
from labkit.jupyter.magics import outdated_kernel
from labkit.jupyter.magics.outdated_kernel import RESTART_ADVICE, UpdateWatcher

pytestmark = pytest.mark.long


@pytest.fixture
def source(tmp_path, monkeypatch):
    root = tmp_path / "labkit"
    for package in ("daemon", "jupyter", "daemon/__pycache__"):
        (root / package).mkdir(parents=True)
        (root / package / "module.py").write_text("old")
    monkeypatch.setattr(identity, "_ROOT", str(root))
    return root


@pytest.mark.parametrize(
    ("change", "lab_differs", "source_differs"),
    [
        (lambda root: (root / "daemon/module.py").write_text("newer"), True, True),
        (lambda root: os.utime(root / "daemon/module.py", (1, 1)), True, True),
        (lambda root: (root / "daemon/module.py").rename(root / "daemon/moved.py"), True, True),
        (lambda root: (root / "jupyter/module.py").unlink(), False, True),
        (lambda root: (root / "daemon/__pycache__/module.pyc").touch(), False, False),
        (lambda root: (root / "daemon/.#module.py").symlink_to("an editor's lock"), False, False),
    ],
)
def test_the_identity_follows_the_source(source, change, lab_differs, source_differs):
    before = identity.lab_identity(), identity.source_identity()
    change(source)
    assert (identity.lab_identity() != before[0]) == lab_differs
    assert (identity.source_identity() != before[1]) == source_differs


def test_a_kernel_asks_for_a_restart_once_and_in_place_of_an_import_error(
    source, tmp_path, monkeypatch, capsys, request
):
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    monkeypatch.setattr(outdated_kernel, "_INTERVAL_S", 0)
    monkeypatch.setattr(outdated_kernel, "_loaded_identity", [identity.source_identity()])
    InteractiveShell.clear_instance()
    config = Config(HistoryManager={"enabled": False})
    shell = InteractiveShell.instance(colors="nocolor", config=config)
    request.addfinalizer(InteractiveShell.clear_instance)

    def run(cell):
        shell.run_cell(cell)
        return "".join(capsys.readouterr())

    UpdateWatcher(shell).install()
    assert "Traceback" in run("import labkit.gone")
    (source / "jupyter/module.py").write_text("newer")
    assert run("pass") == f"{RESTART_ADVICE}\n"
    assert run("pass") == ""
    assert run("import labkit.gone").strip() == RESTART_ADVICE
    assert "No module named 'misspelt'" in run("import misspelt")
