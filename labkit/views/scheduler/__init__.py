"""The scheduler view: node filtering and scoring for a pod."""
