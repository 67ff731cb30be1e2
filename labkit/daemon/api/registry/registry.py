"""The state shared by the registry's handlers."""

from __future__ import annotations

from labkit.daemon.api.registry.access import Access
from labkit.daemon.api.registry.errors import RegistryError
from labkit.daemon.api.registry.storage import Storage
from labkit.daemon.api.registry.uploads import Uploads


class Registry:
    """A registry's storage, uploads and access policy."""

    def __init__(self, storage: Storage, *, access: Access, can_delete: bool) -> None:
        self.storage = storage
        self.uploads = Uploads(storage)
        self.access = access
        self.can_delete = can_delete

    def allow_delete(self) -> None:
        """Check that deletion is enabled. Raises RegistryError UNSUPPORTED otherwise."""
        if not self.can_delete:
            raise RegistryError("UNSUPPORTED")
