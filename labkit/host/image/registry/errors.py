"""The ways in which a registry can be unavailable, which a pull reports differently."""

from labkit.base.errors import Unavailable


class RegistryUnreachable(Unavailable):
    """A registry's name does not resolve, or the connection to it is refused."""


class RegistryBusy(Unavailable):
    """A registry fails in a way that passes, so that a stand-in would outlast the reason for it."""


class RegistryTimeout(RegistryBusy):
    """A registry did not answer in time."""


class RateLimited(RegistryBusy):
    """A registry answered 429 Too Many Requests."""


class Blocked(Unavailable):
    """A filter or proxy on the way to a registry answered 403 Forbidden."""
