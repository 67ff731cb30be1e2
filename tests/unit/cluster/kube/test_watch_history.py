"""The API server's history of changes is as long as the cluster is large."""

import pytest

from labkit.cluster.control import Update
from labkit.cluster.kube.apiserver.registry.watch_history import WatchHistory


@pytest.mark.parametrize(("peak", "kept"), [(3, 1000), (100, 2000), (5000, 20_000)])
def test_the_history_has_room_for_the_most_objects_that_a_resource_has_had(peak, kept):
    history = WatchHistory()
    for revision in range(1, 25_001):
        history.add(revision, Update("pods/a", None, None), objects=peak if revision == 1 else 1)
    assert history.position("pods", 25_000 - kept) == history.first("pods") == 25_000 - kept
    assert history.position("pods", 25_000 - kept - 1) is None
