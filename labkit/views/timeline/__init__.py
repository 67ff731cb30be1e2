"""The timeline view: the timings that `%explain` measured."""
