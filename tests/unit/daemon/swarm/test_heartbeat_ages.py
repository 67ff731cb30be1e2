"""Nodes are judged by their silence, and only while somebody speaks for them."""

from labkit.daemon.swarm.dispatcher import HeartbeatAges


def test_heartbeat_age_excludes_the_time_that_labkitd_was_down():
    here_s = 1000.0
    silence = HeartbeatAges(lambda: here_s)
    silence._since -= 100.0
    assert silence["n1"] >= 100.0
    here_s = 0.0  # away, however long
    assert silence["n1"] == 0.0
    here_s = 0.3  # just back, and the node's agent is not there yet
    assert silence["n1"] == 0.3
    silence.heard("n1")
    assert silence["n1"] < 0.3


def test_a_new_leader_gives_unseen_nodes_a_longer_grace_period():
    silence = HeartbeatAges(lambda: 1000.0)
    silence.heard("n2")
    silence.reset_grace_period(15.0)
    silence.heard("n1")
    silence._since -= 20.0
    silence._last_heartbeats = {name: at - 20.0 for name, at in silence._last_heartbeats.items()}
    assert silence["n1"] >= 20.0
    assert 5.0 <= silence["n2"] < 20.0
    assert 5.0 <= silence["n3"] < 20.0
