"""Which protection a kernel's connection gets."""

from types import SimpleNamespace

import pytest
from jupyter_client.kernelspec import KernelSpec
from jupyter_client.manager import KernelManager

from labkit.jupyter.server.private_kernels import make_kernels_private


@pytest.mark.parametrize(
    ("program", "transport", "encryption"),
    [("python3", "ipc", "disabled"), ("wrapper.sh", "tcp", "auto")],
    ids=["a plain ipykernel needs no port", "a wrapped one gets keys"],
)
def test_a_kernel_gets_unix_sockets_or_else_keys(program, transport, encryption):
    def create_manager():
        manager = KernelManager()
        manager._kernel_spec = KernelSpec(
            argv=[program, "-m", "ipykernel_launcher"], metadata={"supported_encryption": ["curve"]}
        )
        return manager

    kernels = SimpleNamespace(kernel_manager_factory=create_manager)
    gateway = SimpleNamespace(gateway_enabled=False)
    make_kernels_private(SimpleNamespace(kernel_manager=kernels, gateway_config=gateway, config={}))
    manager = kernels.kernel_manager_factory()
    assert (manager.transport, manager.transport_encryption) == (transport, encryption)
    assert ("private_debugger" in manager.kernel_spec.argv[-1]) == (program == "python3")
