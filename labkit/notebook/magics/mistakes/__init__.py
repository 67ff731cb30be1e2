"""Advice after a failed command, drawn from what was typed and from the lab's state.

A rule applies only if it can tell what went wrong. An unknown mistake gets no advice.
"""
