"""Only a pull that the user asks for replaces a stand-in, and it names the volumes at risk."""

import pytest

from tests.support.online.internet import mock_internet
from tests.support.online.servers import REGISTRY

pytestmark = [pytest.mark.root, pytest.mark.namespaces, pytest.mark.mounted_root, pytest.mark.slow]


def test_a_service_keeps_the_stand_in_and_a_pull_names_its_volumes(tmp_path):
    (tmp_path / "compose.yaml").write_text("services: {app: {image: busybox}}")
    with mock_internet(["busybox:latest"]) as net:

        def docker(line):
            return net.labkit("docker", *line.split(), cwd=tmp_path)

        net.hub.blocked_host = REGISTRY
        assert "Stand-in: " in docker("run --rm -v orders:/a -v manual:/b:ro busybox true")
        net.hub.blocked_host = ""
        docker("swarm init")
        docker("service create --init busybox sleep 1d")
        assert not net.hub.pulls
        for pull in ("pull -q busybox", "compose pull", "compose create --pull always"):
            output = docker(pull)
            assert "Volumes at risk: orders." in output
            assert "WARNING" not in docker(pull)
            docker(output.partition("To go back: docker ")[2].splitlines()[0])
        assert len(net.hub.pulls) == 1
