"""The files that every container gets are rewritten in place, and leave nothing of the old text."""

import os

from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.host_config import HostConfig
from labkit.host.engine.networks.host_files import NetworkView, write_host_files


def test_a_shorter_text_replaces_a_longer_one_in_the_same_file(tmp_path):
    config, host = ContainerConfig(hostname="web"), HostConfig()
    write_host_files(tmp_path, config, host, NetworkView(addresses=("10.0.0.2", "10.0.1.2")))
    before = os.stat(tmp_path / "hosts").st_ino
    assert (tmp_path / "hosts").read_text().endswith("10.0.0.2\tweb\n10.0.1.2\tweb\n")
    write_host_files(tmp_path, config, host, NetworkView(addresses=("10.0.0.3",)))
    text = (tmp_path / "hosts").read_text()
    assert text.endswith("ff02::2\tip6-allrouters\n10.0.0.3\tweb\n")
    assert os.stat(tmp_path / "hosts").st_ino == before  # it is mounted in the container
    assert (tmp_path / "hostname").read_text() == "web\n"
