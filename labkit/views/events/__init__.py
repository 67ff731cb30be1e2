"""The events view: engine events by object."""
