"""Filling the lab's package cache ahead of time, for the grader or for work without a network."""

from __future__ import annotations

from labkit.base.errors import Unavailable
from labkit.base.lab.package_index import CACHE_PACKAGES_LABEL
from labkit.client.engine_api import EngineApi

_INSTALL_TIMEOUT_S = 900.0


def cache_packages(client: EngineApi, image: str, command: str) -> None:
    """Run a shell command in a temporary container, and cache the packages that it downloads.

    The image's own package manager thus selects the files that fit its versions. The lab must have
    the image. Raises Unavailable, with the end of the output, if the command fails.
    """
    config = {
        "Image": image,
        "Entrypoint": ["/bin/sh", "-c"],
        "Cmd": [command],
        "User": "0",
        "Labels": {CACHE_PACKAGES_LABEL: "true"},
    }
    path = "/containers/" + client.request("POST", "/containers/create", json=config).json()["Id"]
    try:
        client.request("POST", f"{path}/start")
        result = client.request("POST", f"{path}/wait", timeout_s=_INSTALL_TIMEOUT_S).json()
        if result["StatusCode"]:
            with client.open(
                "GET", f"{path}/logs", query={"stdout": 1, "stderr": 1, "tail": 3}
            ) as log:
                output = b"".join(data for _, data in log.frames()).decode(errors="replace")
            raise Unavailable(
                f"`{command}` exited with {result['StatusCode']} in {image}: {output.strip()}",
                hint="check the packages' names; `labkit doctor` tests the connection",
            )
    finally:
        client.request("DELETE", path, query={"force": 1, "v": 1}, check=False)
