"""Each stored file of a lab with two clusters, truncated, empty and missing."""

from __future__ import annotations

import os
import shutil
from contextlib import closing

import pytest

from labkit.base.errors import SystemFailure
from labkit.daemon.repair.damage import find_damage
from labkit.daemon.repair.remedies import repair
from labkit.host.image.store.image_store import ImageStore
from tests.lab.conftest import private_lab
from tests.lab.daemon.repair.test_repair import DAMAGE, STORED_FILES, WRITE, labkit

pytestmark = pytest.mark.slow

# An intact lab can lack these, as a stopped cluster lacks control.json.
OPTIONAL = ("hosts/kube-1/mounts.json", "kube/control.json", "swarm/store/default/disk.json")


@pytest.fixture(scope="module")
def intact_home():
    with private_lab() as lab:
        labkit(lab, *WRITE)
        labkit(lab, "docker swarm init")
        labkit(lab, "kube start")
        lab.down()
        claim = lab.paths.home / "kube/volumes/pvc-1"
        claim.mkdir(parents=True)
        (claim / "orders").write_text("order\n")
        yield lab.paths.home


@pytest.fixture
def paths(intact_home, lab_paths):
    def ignore(directory, _names):
        if directory.endswith("/work"):
            return ["work"]  # overlayfs gives it mode 0
        return ["root", "bytecode"] if "/diff" not in directory else []

    shutil.copytree(
        intact_home, lab_paths.home, True, ignore, copy_function=copy_or_link, dirs_exist_ok=True
    )
    return lab_paths


def copy_or_link(source, target):
    """Link the files of layers, because busybox has hundreds of names."""
    (os.link if "/diff/" in source else shutil.copy2)(source, target)


def texts(home, pattern):
    return [path.read_text() for path in home.glob(pattern)]


def test_an_intact_lab_needs_no_repair(paths):
    assert find_damage(paths) == []
    repair(paths, paths.home / "log")
    assert texts(paths.home, "log") == [""]


@pytest.mark.parametrize("how", DAMAGE)
@pytest.mark.parametrize("pattern", STORED_FILES)
def test_a_damaged_file_is_named_and_kept_with_all_data(paths, pattern, how):
    home = paths.home
    blobs = set(home.glob("hosts/default/docker/blobs/sha256/*"))
    (path,) = home.glob(pattern)
    DAMAGE[how](path)
    remains = [] if how == "missing" else [path.read_bytes()]
    expected = [] if how == "missing" and pattern in OPTIONAL else [path]
    assert [damage.path for damage in find_damage(paths)] == expected

    repair(paths, home / "log")

    assert find_damage(paths) == []
    assert [kept.read_bytes() for kept in home.glob(f"damaged/*/{pattern}")] == remains
    assert texts(home, "hosts/default/docker/volumes/thesis/_data/file") == ["draft\n"]
    assert texts(home, "hosts/default/docker/*/*/*/note") == ["draft\n"]
    claims = texts(home, "kube/volumes/*/orders") + texts(home, "hosts/*/*/volumes/*/*/orders")
    assert claims == ["order\n"]
    with closing(ImageStore(paths.host_data())) as store:
        assert [store.verify(image.id) for image in store.images()] == [[]]
    assert set(home.glob("hosts/default/docker/blobs/sha256/*")) == blobs


def test_rows_before_the_cut_are_kept(paths):
    for name in ("engine.sqlite", "docker/image.db"):
        database = paths.home / "hosts/default" / name
        os.truncate(database, 12 * 4096)  # containers and tags are in the first pages
    repair(paths, paths.home / "log")
    (log,) = texts(paths.home, "log")
    assert "Containers: 1;" in log
    assert "Images: 1; with a name: 1." in log


def test_a_store_with_a_wrong_key_is_found_by_the_repair(paths):
    (paths.home / "swarm/store/key").write_bytes(bytes(32))
    repair(paths, paths.home / "log")
    assert list(paths.home.glob("damaged/*/swarm/store/default/raft.sqlite"))


def test_a_repair_that_fails_halfway_can_be_repeated(paths):
    DAMAGE["empty"](paths.home / "hosts/default/engine.sqlite")
    (paths.home / "damaged").touch()
    with pytest.raises(SystemFailure, match="cannot repair"):
        repair(paths, paths.home / "log")
    (paths.home / "damaged").unlink()
    repair(paths, paths.home / "log")
    assert texts(paths.home, "hosts/default/docker/volumes/*/_data/note") == ["draft\n"]
