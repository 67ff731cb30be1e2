"""A new heartbeat period applies at once, not when the old timeout would have expired."""

from labkit.cluster.control import Update, View
from labkit.cluster.swarm.heartbeat import Heartbeat


def test_a_change_of_the_cluster_starts_a_pass_over_the_nodes():
    def keys(key):
        return tuple(Heartbeat().keys(View(), Update(key, None, None)))

    assert keys("clusters/c") == keys("nodes/n1") != ()
    assert keys("services/web") == ()
