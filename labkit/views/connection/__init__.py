"""The drawing of a diagnosis: the hops of one connection."""
