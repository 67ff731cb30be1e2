"""Drills: small applications that are generated from a seed, broken, and repaired by the learner.

`model` has the declarations and `catalog` the applications with their faults. `drill` selects
faults from a seed, and `runner` builds a drill in the lab. `cli` and `review` are the commands,
and `assignment` turns a drill into an exercise. `labkit.exam` builds its tasks from drills.

An incident is a drill that ends an exercise. `scene` has its declarations, `variants` selects one
from an edition's list, and the modules `incident*` build, judge and solve it.
"""
