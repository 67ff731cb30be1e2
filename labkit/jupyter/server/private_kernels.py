"""Kernel connections that the machine's other users cannot read.

By default, a kernel publishes every cell and its output on a TCP port of the shared loopback.
"""

from __future__ import annotations

import atexit
import os
import shutil
import sys
import tempfile
from pathlib import Path
from typing import Any

import zmq


def make_kernels_private(serverapp: Any) -> None:
    """Protect each kernel that this server starts, unless its configuration decides otherwise."""
    kernels = serverapp.kernel_manager
    if serverapp.gateway_config.gateway_enabled or _is_configured(serverapp.config):
        return
    create_manager = kernels.kernel_manager_factory

    def create_private_manager(*args: Any, **kwargs: Any) -> Any:
        manager = create_manager(*args, **kwargs)
        _protect_debugger(manager.kernel_spec)
        if not _protect(manager):
            serverapp.log.warning(
                "labkit: other users of this machine may be able to read the kernel %s, which "
                "cannot be encrypted here and is no local ipykernel",
                manager.kernel_name,
            )
        return manager

    kernels.kernel_manager_factory = create_private_manager


def _is_configured(config: Any) -> bool:
    for name, section in config.items():
        if name.endswith("KernelManager"):
            policy = str(section.get("transport_encryption", "auto")).lower()
            if policy != "auto" or "transport" in section:
                return True
    return False


def _protect_debugger(spec: Any) -> None:
    """Load labkit's guard into an ipykernel that runs with this server's Python."""
    if spec is None or "kernel_provisioner" in spec.metadata:
        return
    # Jupyter replaces these two names with its own interpreter.
    if "ipykernel_launcher" in spec.argv and spec.argv[0] in ("python", "python3", sys.executable):
        spec.argv = [*spec.argv, "--ext=labkit.jupyter.private_debugger"]


def _protect(manager: Any) -> bool:
    """Give a kernel Unix sockets, or else keys. Return False if it can use neither."""
    spec = manager.kernel_spec
    if spec is None or "kernel_provisioner" in spec.metadata:  # it may run on another machine
        return False
    # Sockets come first, because Jupyter picks five free ports seconds before the kernel binds
    # them. When thirty learners open a chapter together, two of them usually get the same port.
    is_ipykernel = "ipykernel_launcher" in spec.argv and "python" in Path(spec.argv[0]).name
    if is_ipykernel and zmq.has("ipc"):
        # TMPDIR and the home may be too long for a socket's path. The directory gets mode 0700.
        parent = "/tmp" if os.access("/tmp", os.W_OK) else None  # noqa: S108
        directory = tempfile.mkdtemp(prefix="labkit-kernel-", dir=parent)
        atexit.register(shutil.rmtree, directory, ignore_errors=True)
        manager.transport, manager.ip, manager.cache_ports = "ipc", f"{directory}/kernel", False
        return True
    # Keys need the client (jupyter_client 8.9), the kernel and libzmq.
    has_support = "curve" in (spec.metadata.get("supported_encryption") or ())
    if has_support and manager.has_trait("transport_encryption") and zmq.has("curve"):
        manager.transport_encryption = "auto"
        return True
    return False
