"""What the lab says of itself before somebody runs into it."""

import pytest

from labkit.daemon.labkitd.status import one_id_warning


@pytest.mark.parametrize(
    ("uid_map", "is_told"),
    [
        ("         0       1000          1\n", True),
        ("         0       1000          1\n         1     100000      65536\n", False),
        ("         0          0 4294967295\n", False),
    ],
)
def test_a_uid_map_with_one_id_draws_a_warning(tmp_path, uid_map, is_told):
    (tmp_path / "uid_map").write_text(uid_map)
    assert bool(one_id_warning(tmp_path / "uid_map")) == is_told
