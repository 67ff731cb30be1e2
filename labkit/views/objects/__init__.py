"""The objects view: a workload and the objects that it owns."""
