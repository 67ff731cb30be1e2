"""The compose view: the services and connections of Compose projects, stacks and namespaces."""
