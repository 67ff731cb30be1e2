"""The cluster view: the nodes, services and tasks of a swarm."""
