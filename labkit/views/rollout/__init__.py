"""The rollout view: a rolling update."""
