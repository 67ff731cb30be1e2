"""The lifecycle view: container states and transitions."""
