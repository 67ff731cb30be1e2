"""`project check` without a number: every requirement that applies, and one report.

A developer wants to know whether their service is ready, and has no use for milestones. So `plan`
arranges the milestones' requirements by what they need: all those on Kubernetes share one
deployment. `labs` runs the plan in disposable labs, in which `examination` turns each requirement
into a `Result`, and `report` renders them.

Suppose that a database has no volume. The requirement `keeps_data` fails, as in milestone 10.
`traits` says that this loses data, so it comes before a server that runs as root, and `places`
finds the line on which the database is defined.
"""
