"""The rule that a lesson's programs reach the lab directly, and all else through the shell's proxy.

curl and Python send even a request for localhost to `http_proxy`, unless `no_proxy` names it.
"""

from __future__ import annotations

from collections.abc import Mapping

_PROXIES = ("http_proxy", "https_proxy", "all_proxy")
_SAVED = {"no_proxy": "SET_ASIDE_no_proxy", "NO_PROXY": "SET_ASIDE_NO_PROXY"}
VARIABLES = (*_SAVED, *_SAVED.values())
"""Every variable that this module changes."""
_NAMES = ("localhost", "127.0.0.1", "0.0.0.0", "::1", ".localhost", ".test")  # noqa: S104


def with_bypass(variables: Mapping[str, str]) -> dict[str, str]:
    """Add the lab's addresses to both spellings of `no_proxy`, if there is a proxy."""
    result = dict(variables)
    if not any(variables.get(name) or variables.get(name.upper()) for name in _PROXIES):
        return result
    # A program that prefers the spelling which was unset must not lose the other's entries.
    either = variables.get("no_proxy") or variables.get("NO_PROXY", "")
    for name, saved in _SAVED.items():
        own = variables.get(name, "")
        if (own or either) != "*" and not is_extended(name, variables):
            result[saved] = own
            result[name] = f"{own or either},{_lab_addresses()}".lstrip(",")
    return result


def without_bypass(variables: Mapping[str, str]) -> dict[str, str]:
    """Undo `with_bypass`. A value that the learner has set since then stays."""
    result = dict(variables)
    for name, saved in _SAVED.items():
        own = result.pop(saved, "")
        if is_extended(name, variables):
            del result[name]
            if own:
                result[name] = own
    return result


def is_extended(name: str, variables: Mapping[str, str]) -> bool:
    """Return whether a variable's value comes from `with_bypass`."""
    return name in _SAVED and name in variables and variables[name].endswith(_lab_addresses())


def _lab_addresses() -> str:
    from labkit.base.network.address_ranges import BRIDGE_POOLS, NODES, PODS, SERVICES

    ranges = (BRIDGE_POOLS[0].supernet(new_prefix=12), NODES, SERVICES, PODS)
    return ",".join((*_NAMES, *map(str, ranges)))
