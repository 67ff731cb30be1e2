"""Applications with a store, for `load --read`. `python -m tests.wire.lost_writes` runs them."""
