"""The resources that are Pods or create them."""

from __future__ import annotations

WORKLOADS = (
    "deployments.apps",
    "statefulsets.apps",
    "daemonsets.apps",
    "cronjobs.batch",
    "jobs.batch",
    "replicasets.apps",
    "replicationcontrollers",
    "pods",
)
"""The workload resources, with owners before the resources that they own."""
