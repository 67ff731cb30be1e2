"""A kernel's lab session: API clients, the current chapter and background jobs."""

from __future__ import annotations

import os
import threading
import time
from typing import TYPE_CHECKING, Any

from labkit.base.lab.paths import LabPaths

if TYPE_CHECKING:
    from labkit.client import Client, LabClient
    from labkit.client.controller.manual import Hold
    from labkit.controller import Running
    from labkit.views.common.jobs import Jobs


CHAPTER_LABEL = "labkit.chapter"
_AFTER_THE_CELL_S = 0.05


class KernelSession:
    """The lab session of one IPython shell. Its methods are thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._client: Client | None = None
        self._client_settings: object = None
        self._lab: LabClient | None = None
        self._jobs: Jobs | None = None
        self.clusters: dict[Any, Any] = {}
        """Connections to Kubernetes' API, kept from one `%kubectl` to the next."""
        self.controller: Running | None = None
        """The learner's controller, if one is running on the cluster."""
        self.hold: Hold | None = None
        """The thread that keeps the cluster's own controllers off, or that last did."""
        self.missing_images: list[str] = []
        """The images that the latest start of a part could not fetch."""

    def ensure(self) -> LabPaths:
        """Start the daemon if necessary and return the lab's paths. Raises Unavailable."""
        from labkit.client import ensure_daemon

        return ensure_daemon()

    def start_in_background(self) -> threading.Thread:
        """Start the daemon in a background thread.

        The first command that needs the daemon waits for it and reports any failure.
        """

        def start() -> None:
            from labkit.base.errors import LabkitError

            time.sleep(_AFTER_THE_CELL_S)  # imports here would slow down the cell that loads us
            try:
                self.ensure()
            except (LabkitError, OSError):
                return

        thread = threading.Thread(target=start, name="labkit-start", daemon=True)
        thread.start()
        return thread

    def docker(self) -> Client:
        """Return a client for the engine that the environment selects, by default the lab's."""
        from labkit.client import Client
        from labkit.client.endpoint import resolve

        endpoint = resolve()
        settings = (
            endpoint.fingerprint() if endpoint else LabPaths.from_environment(),
            os.getenv("DOCKER_API_VERSION"),
        )
        with self._lock:
            if self._client is None or settings != self._client_settings:
                self._client, self._client_settings = Client.from_environment(), settings
            client = self._client
        if client.is_local_lab:
            self.ensure()
        return client

    def lab(self) -> LabClient:
        """Return a client of labkit's own API."""
        from labkit.client import LabClient

        address = f"unix://{self.ensure().lab_socket}"
        with self._lock:
            if self._lab is None or self._lab.address != address:
                self._lab = LabClient(address)
            return self._lab

    @property
    def jobs(self) -> Jobs:
        """Commands running in the background."""
        from labkit.views.common.jobs import Jobs

        with self._lock:
            if self._jobs is None:
                self._jobs = Jobs()
            return self._jobs

    @property
    def has_jobs(self) -> bool:
        """Return whether a background job was ever started."""
        return self._jobs is not None
