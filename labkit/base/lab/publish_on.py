"""The machine's addresses on which the ports of containers, services and Services listen."""

from __future__ import annotations

import ipaddress
import os


def publish_addresses() -> tuple[str, ...]:
    """Return the loopback addresses and those of LABKIT_PUBLISH_ON; for `none`, no address."""
    configured = os.getenv("LABKIT_PUBLISH_ON", "").replace(" ", "")
    if configured == "none":
        return ()
    addresses = [str(ipaddress.ip_address(text)) for text in configured.split(",") if text]
    for wildcard, loopback in (("0.0.0.0", "127.0.0.1"), ("::", "::1")):  # noqa: S104
        if wildcard not in addresses:
            addresses.append(loopback)
    return tuple(dict.fromkeys(addresses))
