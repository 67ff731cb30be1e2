"""What only the real kubectl can do, and how a user gets it."""

from __future__ import annotations

USE_REAL_KUBECTL = (
    "`labkit tools install kubectl` installs the real one, which is then `kubectl` in JupyterLab's "
    "terminals"
)
_EVERY_COMMAND = (
    "allow-missing-template-keys cache-dir disable-compression kuberc match-server-version "
    "show-managed-fields tls-server-name warnings-as-errors"
)
_MISSING_FLAGS = {
    "annotate": "field-manager resource-version template",
    "api-resources": "cached",
    "apply": "all cascade grace-period openapi-patch overwrite template timeout wait",
    "attach": "pod-running-timeout",
    "auth": "no-headers output",
    "certificate": "filename force output",
    "cp": "retries",
    "create": "aggregation-rule append-hash bound-object-kind bound-object-name bound-object-uid "
    "edit raw template",
    "debug": "arguments-only filename keep-annotations keep-init-containers keep-liveness "
    "keep-readiness keep-startup",
    "delete": "interactive raw",
    "describe": "chunk-size",
    "diff": "concurrency field-manager prune prune-allowlist selector",
    "drain": "chunk-size skip-wait-for-delete-timeout",
    "edit": "field-manager output-patch save-config validate windows-line-endings",
    "events": "chunk-size template watch",
    "exec": "filename pod-running-timeout",
    "explain": "output",
    "expose": "override-type overrides template",
    "get": "server-print",
    "kustomize": "enable-alpha-plugins enable-helm helm-command output",
    "label": "field-manager resource-version template",
    "logs": "ignore-errors insecure-skip-tls-verify-backend pod-running-timeout",
    "patch": "field-manager template",
    "port-forward": "pod-running-timeout",
    "proxy": "accept-hosts accept-paths api-prefix append-server-path disable-filter keepalive "
    "reject-methods reject-paths unix-socket www www-prefix",
    "replace": "cascade field-manager raw template timeout wait",
    "rollout": "field-manager output template",
    "rollout status": "revision",
    "run": "cascade force grace-period leave-stdin-open override-type pod-running-timeout template "
    "timeout wait",
    "scale": "resource-version template timeout",
    "set": "field-manager overwrite resolve resource-version template",
    "taint": "field-manager output template validate",
    "top": "field-selector show-capacity show-swap use-protocol-buffers",
    "wait": "local output template",
}
"""Flags of kubectl 1.34 that this client lacks. A flag that neither has is a typing mistake."""
_SHORT_FLAGS = {"f": "filename", "i": "interactive", "l": "selector", "o": "output", "w": "watch"}


def hint_for_flag(command: str, error: str) -> str | None:
    """Return a hint if a parser's error is about a flag that the real kubectl has."""
    name = error.removeprefix("unknown flag: --")
    if error.startswith("unknown shorthand flag: '"):
        name = _SHORT_FLAGS.get(error.split("'")[1], "")
    missing = _EVERY_COMMAND.split()
    for key in (command, command.partition(" ")[0]):
        missing += _MISSING_FLAGS.get(key, "").split()
    if name not in missing:
        return None
    return f"labkit's kubectl lacks --{name}. {USE_REAL_KUBECTL}"
