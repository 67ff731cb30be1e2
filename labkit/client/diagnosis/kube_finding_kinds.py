"""What the rules about a Kubernetes cluster can find."""

from __future__ import annotations

from enum import auto

from labkit.client.diagnosis.findings import Kind


class KubeKind(Kind):
    """The kind of a finding on a Kubernetes object."""

    # Any object
    DELETION_WAITS = auto()
    MISSING_REFERENCE = auto()
    SELECTS_NO_POD = auto()
    # Pods
    UNSCHEDULED = auto()
    NODE_DOWN = auto()
    POD_FAILED = auto()
    POD_COMPLETED = auto()
    SETUP_FAILED = auto()
    EARLIER_POD_WARNING = auto()
    # Their containers
    PULL_FAILED = auto()
    CANNOT_CREATE = auto()
    START_FAILED = auto()
    EXITED = auto()
    """It has exited with an error, about which only its log says more."""
    EXITED_SILENTLY = auto()
    PROGRAM_FAILED = auto()
    """It has exited with an error whose cause is known."""
    COMMAND_ENDS = auto()
    KILLED = auto()
    PROBE_FAILS = auto()
    INIT_RUNS = auto()
    PRE_STOP_HOOK = auto()
    LOCAL_IMAGE = auto()
    # Their variables and volumes
    STALE_VARIABLE = auto()
    ODD_VARIABLE = auto()
    UNEXPANDED_VARIABLE = auto()
    SERVICE_LINK = auto()
    UNUSED_VOLUME = auto()
    TEMPORARY_VOLUME = auto()
    WRONG_SUB_PATH = auto()
    UNBOUND_CLAIM = auto()
    # Workloads
    POD_REFUSED = auto()
    PODS_REPLACED = auto()
    PAUSED = auto()
    NO_REPLICAS = auto()
    ROLLOUT_HELD = auto()
    JOB_FAILED = auto()
    JOB_WAITS = auto()
    MISSING_REQUEST = auto()
    # Services and routes
    NO_ENDPOINTS = auto()
    PORT_UNREACHABLE = auto()
    UNDECLARED_PORT = auto()
    SEVERAL_WORKLOADS = auto()
    ISOLATED = auto()
    UNSERVED = auto()
    ROUTE_FAILS = auto()
    ROUTE_PATH = auto()
    CERTIFICATE_EXPIRED = auto()
    # Nodes
    NODE_PRESSURE = auto()
    CORDONED = auto()
    EVICTION_REFUSED = auto()
    # Files
    UNAPPLIED = auto()


ENDINGS = (
    KubeKind.START_FAILED,
    KubeKind.EXITED,
    KubeKind.EXITED_SILENTLY,
    KubeKind.PROGRAM_FAILED,
    KubeKind.COMMAND_ENDS,
    KubeKind.KILLED,
)
"""The kinds that say how a container has ended."""
SHOWN_UNASKED = (
    KubeKind.KILLED,
    KubeKind.PROBE_FAILS,
    KubeKind.NO_ENDPOINTS,
    KubeKind.UNDECLARED_PORT,
    KubeKind.ISOLATED,
)
"""The kinds that advice shows even if they are no fault."""
