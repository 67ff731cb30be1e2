"""The read-only view of a lab's state that checks receive as `world`."""
