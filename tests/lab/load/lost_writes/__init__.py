"""Applications with a store, for `load --read`. Run this package to try them all."""
