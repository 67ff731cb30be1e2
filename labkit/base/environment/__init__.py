"""Interfaces for time, network, disk and randomness, each with a real and a simulated
implementation.
"""
