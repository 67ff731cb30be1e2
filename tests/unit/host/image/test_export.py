"""The export of a stack of layers as one tar."""

import io
import tarfile

from labkit.host.image.layers.export import write_union
from labkit.host.image.layers.union import UnionView
from tests.unit.host.image.trees import archive


def test_a_search_by_name_writes_no_other_file_and_skips_pruned_directories(tmp_path):
    for name in ("usr/bin/large", "usr/lib/nginx", "usr/sbin/nginx"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).write_text(name)
    with UnionView([tmp_path]) as tree:
        data = archive(lambda writer: write_union(tree, writer, only_name="nginx", pruned=["lib"]))
    with tarfile.open(fileobj=io.BytesIO(data)) as tar:
        assert tar.getnames() == ["usr/sbin/nginx"]
        assert tar.extractfile("usr/sbin/nginx").read() == b"usr/sbin/nginx"
