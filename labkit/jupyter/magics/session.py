"""A kernel's lab session: API clients, the current chapter and background jobs."""

from __future__ import annotations

import threading
import time
from typing import TYPE_CHECKING, Any

from labkit.base.lab.paths import LabPaths

if TYPE_CHECKING:
    from labkit.client import Client, LabClient
    from labkit.client.controller.manual import Hold
    from labkit.client.selection import Selection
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
        self.left_chapter = ""
        """The chapter that `%lab leave` has ended, in case that cell runs twice."""

    def ensure(self, paths: LabPaths) -> None:
        """Start a lab's daemon if necessary. Raises Unavailable."""
        from labkit.client import ensure_daemon

        ensure_daemon(paths)

    def start_in_background(self, paths: LabPaths) -> threading.Thread:
        """Start the daemon in a background thread.

        The first command that needs the daemon waits for it and reports any failure.
        """

        def start() -> None:
            from labkit.base.errors import LabkitError

            time.sleep(_AFTER_THE_CELL_S)  # imports here would slow down the cell that loads us
            try:
                self.ensure(paths)
            except (LabkitError, OSError):
                return

        thread = threading.Thread(target=start, name="labkit-start", daemon=True)
        thread.start()
        return thread

    def docker(self, selection: Selection) -> Client:
        """Return a client of the selected engine. Lines share its connections."""
        from labkit.client import Client

        endpoint = selection.endpoint()
        settings = (endpoint and endpoint.fingerprint(), selection.paths, selection.engine)
        with self._lock:
            if self._client is None or settings != self._client_settings:
                self._client, self._client_settings = Client.selected(selection), settings
            client = self._client = self._client.with_selection(selection)
        if client.is_local_lab:
            self.ensure(selection.paths)
        return client

    def lab(self, selection: Selection) -> LabClient:
        """Return a client of the selected lab's own API."""
        from labkit.client import LabClient

        self.ensure(selection.paths)
        with self._lock:
            if self._lab is None or self._lab.selection.paths != selection.paths:
                self._lab = LabClient(selection)
            return self._lab.with_selection(selection)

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
