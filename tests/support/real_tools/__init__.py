"""The chapters on Docker Engine and on the upstream control plane, with the real clients."""
