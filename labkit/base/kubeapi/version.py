"""The release of Kubernetes that the built-in control plane follows.

CONTRIBUTING.md says how to raise it.
"""

MINOR = 36
VERSION = f"v1.{MINOR}.0"
PROBE_USER_AGENT = f"kube-probe/1.{MINOR}"
