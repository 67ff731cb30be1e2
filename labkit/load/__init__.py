"""The load generator: it sends requests to a service, and finds out why some were lost.

`sender` and `subject` observe, and `run` stores what they see in a `record`. `responses`,
`causes`, `settling` and `verdict` are pure functions of that record.
"""
