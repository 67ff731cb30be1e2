"""A history in words: a sentence for each step, and the details of its call."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.practice.raft.history import (
    FIELDS,
    MESSAGE_FIELDS,
    PROPERTIES,
    History,
    HistoryStep,
    RpcMessage,
)
from labkit.practice.raft.safety import common_length

_EVENTS = {"timeout": "times out", "crash": "crashes", "restart": "restarts from its disk"}


def headline(history: History) -> str:
    if history.violation is None:
        return "No property is broken in any run. This is one of them."
    return f"Broken: {history.violation.name} ({PROPERTIES[history.violation.name]})"


def sentence(history: History, position: int) -> str:
    """Return what a step's server received, and what became of it."""
    step = history.steps[position]
    event = _event(step)
    if message := step.message:
        received = [
            other.message
            for other in history.steps[:position]
            if other.message
            and (other.server, other.message.sender) == (step.server, message.sender)
        ]
        if message in received:
            event += " again"
        elif any(other.sent_at > message.sent_at for other in received):
            event += " out of order"
    results = "error" if step.has_failed else ", ".join(_results(step))
    return f"S{step.server} {event}" + (f": {results}" if results else "")


def _event(step: HistoryStep) -> str:
    message = step.message
    if message is None:
        if step.action.kind == "write":
            return f"gets {step.command} from a client"
        if step.action.kind == "heartbeat":
            return "sends AppendEntries" if step.sent else "sends no heartbeat"
        return _EVENTS[step.action.kind]
    sender = f"S{message.sender}"
    term = (message.request or message).term
    age = f" of term {term}" if term < step.before.term else ""
    if message.request:
        approval = "vote" if message.kind == "RequestVoteReply" else "success"
        return f"gets {sender}'s {approval if message.is_positive else 'refusal'}{age}"
    verb = "gets"
    if step.reply:
        verb = "accepts" if step.reply.is_positive else "refuses"
    if message.kind == "RequestVote":
        if verb == "accepts" and not age:
            return f"votes for {sender}"
        return f"{verb} {sender}'s RequestVote{age}"
    content = "heartbeat"
    if message.entries:
        previous = message.fields["prevLogIndex"]
        content = _entries(previous + 1, previous + len(message.entries))
    return f"{verb} {sender}'s {content}{age}"


def _entries(first: int, last: int) -> str:
    return f"entry {first}" if first == last else f"entries {first}\N{EN DASH}{last}"


def _results(step: HistoryStep) -> Iterator[str]:
    before, after = step.before, step.after
    if after.role != "down" and (before.role, before.term) != (after.role, after.term):
        yield f"now {after.role} of term {after.term}"
    unchanged = common_length(before.log, after.log)
    if unchanged < len(before.log):
        yield f"deletes {_entries(unchanged + 1, len(before.log))}"
    elif step.command and unchanged < len(after.log):
        yield f"entry {len(after.log)} of term {after.log[-1].term}"
    if after.commit_index > before.commit_index:
        yield f"commits {_entries(before.commit_index + 1, after.commit_index)}"


def details(step: HistoryStep) -> Iterator[tuple[str, str]]:
    """Yield the labelled arguments and effects of a call, with the learner's own names."""
    if message := step.message:
        yield "request", _fields(message.request or message)
        if message.request:
            yield "reply", _fields(message)
    if step.function:
        for name, old, new in zip(FIELDS, step.before, step.after, strict=True):
            if isinstance(old, dict) and isinstance(new, dict) and old.keys() == new.keys():
                for peer in new:
                    if old[peer] != new[peer]:
                        yield "sets", f"{name}[{peer}]: {old[peer]} → {new[peer]}"
            elif old != new:
                line = f" (line {step.lines[name]})" if name in step.lines else ""
                yield "sets", f"{name}: {_value(old)} → {_value(new)}{line}"
    if step.reply:
        yield "returns", _fields(step.reply)
    if step.output:
        yield "prints", step.output.strip().replace("\n", " ⏎ ")
    for kind in dict.fromkeys(sent.kind for sent in step.sent):
        receivers = dict.fromkeys(f"S{sent.receiver}" for sent in step.sent if sent.kind == kind)
        yield "sends", f"{kind} to {', '.join(receivers)}"
    if len(contents := {_fields(sent) for sent in step.sent}) == 1:
        yield "", contents.pop()
    if step.timeout_ms is not None:
        yield "timer", f"reset to {step.timeout_ms:.0f} ms"


def _value(value: object) -> str:
    if isinstance(value, tuple):
        return f"[{', '.join(entry.command for entry in value)}]"
    return f"{value!s:.60}"


def _fields(message: RpcMessage) -> str:
    fields = {**message.fields, "entries": message.entries}
    return " ".join(f"{name}={_value(fields[name])}" for name in MESSAGE_FIELDS[message.kind])


def describe_history(history: History) -> str:
    """Return the whole history as text."""
    facts = history.violation.facts if history.violation else ""
    steps = [f"{at + 1:>3}. {sentence(history, at)}" for at in range(len(history.steps))]
    return "\n".join(filter(None, [headline(history), facts, history.explanation, *steps]))
