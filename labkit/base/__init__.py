"""The lowest layer, which knows nothing of teaching and imports no other part of labkit.

Its modules have the errors, the version, polling and supervised tasks. `dockerapi` and `kubeapi`
have the formats that clients and servers share, and `environment` the clusters' clock, network and
disk. The docstring of each other package says what it groups.
"""
