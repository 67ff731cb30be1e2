"""Replicas, losses and records for the tests of `load`. Times are seconds from the start."""

from labkit.load.record import LoadRecord, Loss, Replica

A = Replica("a", "node-1", "10.0.0.1", "v1", is_ready=True, grace_s=30)
B = A._replace(name="b", node="node-2", address="10.0.0.2")
NEW = A._replace(name="new", address="10.0.0.3")
CRASHED = A._replace(is_ready=False, crashes=1, exit_code=137)
TIMEOUT = "no answer within 3 s"


def stopping(replica, **fields):
    return replica._replace(is_ready=False, is_stopping=True, **fields)


def down(replica, **fields):
    return replica._replace(is_node_down=True, **fields)


def record_of(samples, answers=None):
    record = LoadRecord(answers={A.address: [1], B.address: [1], **(answers or {})})
    for at, replicas in samples.items():
        record.add_sample(at, replicas)
    return record


def refused(at, replica=None):
    return Loss(at, at, "connect", "connection refused", replica.address if replica else "")


def broken(sent_at, ended_at):
    return Loss(sent_at, ended_at, "interrupted", "the connection was interrupted", A.address)


def timed_out(sent_at, replica=None):
    return Loss(sent_at, sent_at + 3, "timeout", TIMEOUT, replica.address if replica else "")
