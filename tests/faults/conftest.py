import pytest

from tests.faults.write_faults import WriteFaults


@pytest.fixture(scope="session")
def faults(tmp_path_factory):
    return WriteFaults(tmp_path_factory.mktemp("faults"))
