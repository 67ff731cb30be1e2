"""The simulator of the exercise "Your own Raft".

The learner's file runs under `driver`, in a process of its own, which only calls one function at a
time. The network, the faults and every verdict stay in the process that calls `search.examine`.

Unlike `cluster.raft_simulation`, this has no clock. A run is a list of actions, so any of them can
be left out, which is how a failing run becomes a short one.
"""
