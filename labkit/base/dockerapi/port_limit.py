"""The limit on published ports. A range is expanded, and each port has a socket and a rule."""

PUBLISHED_PORTS_MAX = 16_384
"""Enough for the whole dynamic range, 49152-65535, which a TURN server publishes."""
TOO_MANY_PORTS = f"cannot publish more than {PUBLISHED_PORTS_MAX} ports"
FEWER_PORTS = "publish only the ports that the program listens on"
