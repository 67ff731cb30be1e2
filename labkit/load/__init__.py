"""The load generator: it sends requests to a service, and finds out why some were lost.

"12 requests failed" does not tell a learner what to change: a missing readiness probe and a missing
preStop hook both end in "connection refused". So a run records where each request went and what
each replica was doing, and derives the cause from those two.

Take `labkit load deployment/web --disturb rollout`, on a Deployment without a readiness probe:

    10.0 s  the new Pod web-b becomes ready, at 10.0.0.3    seen by `watcher`, which polls the API
    10.1 s  a request to 10.0.0.3 is refused                `sender`; `backends` finds the address
    13.0 s  10.0.0.3 answers for the first time             `sender`

These events go into a `record`. The rest are pure functions of that record. `causes` finds
that web-b was ready before its first answer, and calls the loss `not-listening`. `wording` adds the
remedy, a readiness probe. `settling` decides when the rollout is over. `verdict` then says
"failed", because a better manifest would have prevented the loss.

A `session` plays the run's `scenario`: it logs in, and then each `request` writes an ID of its own.
After a disturbance, `write_checker` has the `reader` ask for every acknowledged one, if `controls`
show that the reads can be believed. `writes` decides which are lost, `write_causes` finds why
from what each replica's `storage` kept, and `write_report` adds the remedy.

`run` connects the parts: `traffic` keeps a sender running, `tally` counts its results, and
`watcher` follows the workloads of a `subject`. `results` defines what a run reports.
"""
