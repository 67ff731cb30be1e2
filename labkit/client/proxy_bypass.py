"""The rule that a lesson's programs reach the lab directly, and all else through the shell's proxy.

curl and Python send even a request for localhost to `http_proxy`, unless `no_proxy` names it.
"""

from __future__ import annotations

import os

_PROXIES = ("http_proxy", "https_proxy", "all_proxy")
_SAVED = {"no_proxy": "SET_ASIDE_no_proxy", "NO_PROXY": "SET_ASIDE_NO_PROXY"}
VARIABLES = (*_SAVED, *_SAVED.values())
"""Every variable that this module changes."""
_NAMES = ("localhost", "127.0.0.1", "0.0.0.0", "::1", ".localhost", ".test")  # noqa: S104


def bypass_proxy_for_lab() -> None:
    """Add the lab's addresses to both spellings of `no_proxy`, if there is a proxy."""
    if not any(os.environ.get(name) or os.environ.get(name.upper()) for name in _PROXIES):
        return
    # A program that prefers the spelling which was unset must not lose the other's entries.
    either = os.environ.get("no_proxy") or os.environ.get("NO_PROXY", "")
    for name, saved in _SAVED.items():
        own = os.environ.get(name, "")
        if (own or either) != "*" and not is_extended(name):
            os.environ[saved] = own
            os.environ[name] = f"{own or either},{_lab_addresses()}".lstrip(",")


def undo_bypass() -> None:
    """Undo `bypass_proxy_for_lab`. A value that the learner has set since then stays."""
    for name, saved in _SAVED.items():
        own = os.environ.pop(saved, "")
        if is_extended(name):
            del os.environ[name]
            if own:
                os.environ[name] = own


def is_extended(name: str) -> bool:
    """Return whether a variable's value comes from `bypass_proxy_for_lab`."""
    return name in _SAVED and name in os.environ and os.environ[name].endswith(_lab_addresses())


def _lab_addresses() -> str:
    from labkit.base.network.address_ranges import BRIDGE_POOLS, NODES, PODS, SERVICES

    ranges = (BRIDGE_POOLS[0].supernet(new_prefix=12), NODES, SERVICES, PODS)
    return ",".join((*_NAMES, *map(str, ranges)))
