"""A mock internet in private namespaces: Docker Hub, package servers and a resolver."""
