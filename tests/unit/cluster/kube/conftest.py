import pytest

from tests.unit.cluster.kube.control_plane import ControlPlane


@pytest.fixture
async def plane():
    async with ControlPlane.open() as control_plane:
        yield control_plane
