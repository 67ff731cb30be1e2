"""The compose view: the services, networks and traffic of Compose projects."""
