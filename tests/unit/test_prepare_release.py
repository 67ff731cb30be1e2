"""One command prepares a release, and changes nothing in a commit that is prepared."""

import json
import runpy
import shutil

import pytest

from labkit import __version__
from tests.tools.prepare_release import NOTES_FILE, RELEASES_FILE, ROOT, VERSION_FILE, prepare


@pytest.fixture
def clone(tmp_path):
    for name in (VERSION_FILE, RELEASES_FILE, NOTES_FILE, "notebooks/00-why-containers.ipynb"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / RELEASES_FILE).write_text('RELEASES = {\n    "0.1.0": "774c4c38",\n}\n')
    (tmp_path / NOTES_FILE).write_text("# Changelog\n\n## Unreleased\n\n- A note.\n")
    return tmp_path


def contents(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_a_release_gets_its_version_its_notes_its_ids_and_an_upgrade_test(clone):
    prepare(clone, "10.0.0")
    assert runpy.run_path(clone / VERSION_FILE)["__version__"] == "10.0.0"
    assert runpy.run_path(clone / RELEASES_FILE)["RELEASES"][__version__] == f"v{__version__}"
    assert (clone / NOTES_FILE).read_text() == "# Changelog\n\n## 10.0.0\n\n- A note.\n"
    assert json.loads((clone / "notebooks/released-ids.json").read_text())["00"]["step"]
    prepared = contents(clone)
    prepare(clone, "10.0.0")
    assert contents(clone) == prepared


@pytest.mark.parametrize("version", ["v10.0.0", "10.0", "0.1.0"])
def test_a_malformed_or_earlier_version_changes_nothing(clone, version):
    before = contents(clone)
    with pytest.raises(ValueError, match="three numbers"):
        prepare(clone, version)
    assert contents(clone) == before
