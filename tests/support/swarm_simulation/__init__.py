"""A fault simulation of Swarm: `python -m tests.support.swarm_simulation --seeds 1000`.

`nodes` simulates nodes that fail, `users` issues random operations, and `explore` runs one seed and
checks the invariants.
"""
