"""`load --disturb`: the changes that a workload should survive, made through the public APIs.

`run` takes a `workload` through them. Each change is first written to the `journal`, from which
`guard` undoes it if the command is killed.
"""
