"""Simulated implementations of the world interfaces: virtual time and seeded faults."""
