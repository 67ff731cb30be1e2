"""The upgrade of an image store's index."""

from contextlib import closing

from labkit.host.image.store.index import ImageIndex, LayerRow


def test_loans_within_a_lab_get_relative_paths_and_a_shared_store_keeps_its_own(tmp_path):
    root, other = tmp_path / "hosts/a/docker", tmp_path / "hosts/b/docker"
    root.mkdir(parents=True)
    with closing(ImageIndex(root / "image.db")) as index:
        index.add_layer(LayerRow("sha256:borrowed", 1, str(other)))
        index.add_layer(LayerRow("sha256:shared", 1, "/srv/class/images"))
        index.lend(["sha256:one", "sha256:both"], str(other))
        index.lend(["sha256:both"], "../../b/docker")
    for _ in range(2):
        with closing(ImageIndex(root / "image.db")) as index:
            assert {row.root for row in index.layers()} == {"../../b/docker", "/srv/class/images"}
            assert list(index.borrowers()) == ["../../b/docker"]
            assert sorted(index.loans_to("../../b/docker")) == ["sha256:both", "sha256:one"]
