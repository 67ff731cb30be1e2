"""`explain`: from a name, a URL or nothing to the findings, causes before their effects.

`subjects` turns the question into the keys of objects, and `survey` visits these and what they
depend on. The other modules have the rules, which look for causes in one object each. Whether an
object is healthy does not depend on them: `labkit.client.diagnosis.health` decides that.
"""
