"""The engine and the cluster that the environment selects, as data sources for views and checks.

Views read routes of labkit's own API. For any other engine or cluster, this package answers the
same routes from the Docker Engine API or the Kubernetes API, so a view has only one code path.
"""
