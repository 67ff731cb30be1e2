"""The pause image of pod sandboxes, built on this machine on first use."""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING

from labkit.daemon.kube.kubelet.container_config import PAUSE

if TYPE_CHECKING:
    from labkit.host.image.store.image_store import ImageStore


_LOCK = threading.Lock()


def provide_pause(store: ImageStore) -> None:
    """Ensure that the pause image is in the shared store. Blocks; raises Unsupported."""
    from labkit.base.dockerapi.image_reference import parse
    from labkit.host.offline import catalog

    with _LOCK:
        if store.find_id(PAUSE) is None:
            built = catalog.Catalog().build(catalog.PAUSE, store)
            store.set_tag(parse(PAUSE), built.image_id)
