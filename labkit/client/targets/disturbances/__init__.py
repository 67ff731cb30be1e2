"""`load --disturb` and `--release`: changes to an application, made through the public APIs.

`run` takes a `workload` through them. Each change is first written to the `journal`, from which
`guard` undoes it if the command is killed. If that fails too, `leftovers` does at the next start.
"""
