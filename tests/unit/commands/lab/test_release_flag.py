"""The manifests that `load --release` is given."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.release_flag import parse_release
from labkit.commands.surface import BufferSurface


@pytest.mark.parametrize("item", ["{metadata: {name: web}}", "{kind: Service}"])
def test_an_incomplete_item_of_a_list_is_refused(item, tmp_path):
    path = tmp_path / "new.yaml"
    path.write_text(f"apiVersion: v1\nkind: List\nitems: [{item}]\n")
    with pytest.raises(InvalidParameter, match="has an object without a name or a kind"):
        parse_release([str(path)], LabPaths(tmp_path, tmp_path), BufferSurface())
