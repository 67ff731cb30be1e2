// Trace lookups and message names for the Raft view.

const BY_NAME = new Intl.Collator("en", { numeric: true });

// Returns the last index in an ascending list whose value is at most `target`, or -1.
export function upTo(list, target, of = (x) => x) {
  let low = 0,
    high = list.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (of(list[middle]) <= target) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

function linksOf({ from, to, both }) {
  const links = from.flatMap((a) => to.map((b) => `${a}:${b}`));
  return both ? [...links, ...linksOf({ from: to, to: from, both: false })] : links;
}

// An index of accumulated states (shared where unchanged), messages and partitions, so that stepping back is a lookup.
export class Trace {
  constructor(piece) {
    this.meta = piece.meta;
    this.first = piece.events.length ? piece.events[0].step : piece.next + 1;
    this.replay = piece.replay; // the steps of an election
    this.events = [];
    this.steps = new Map(); // node → positions at which it changed
    this.states = new Map(); // node → its states there
    this.flights = [];
    this.open = new Map(); // "sender:id" → flight that has not ended
    /** @type {[number, Set<string>][]} */
    this.cuts = [[-1, new Set((piece.cuts ?? []).flatMap(linksOf))]];
    this.entries = {}; // "index:term" → what the entry changes
    for (const [node, state] of Object.entries(piece.base)) {
      this.steps.set(Number(node), [-1]);
      this.states.set(Number(node), [state]);
    }
    this.add(piece);
  }

  add(piece) {
    const names = { ...this.meta.names, ...piece.meta.names }; // managers may have joined
    this.meta = { ...this.meta, names, elected_at: piece.meta.elected_at };
    this.news = piece.news; // about a live swarm, as of its last event
    Object.assign(this.entries, piece.entries);
    for (const event of piece.events) {
      if (event.step !== this.first + this.events.length) {
        if (event.step < this.first + this.events.length) continue;
        return false; // events are missing: the full trace must be requested again
      }
      this.events.push(event);
      this.take(event, this.events.length - 1);
    }
    return true;
  }

  take(event, at) {
    const { node, detail } = event;
    if (node && Object.keys(event.state).length) {
      if (!this.states.has(node)) {
        this.states.set(node, []);
        this.steps.set(node, []);
      }
      const states = this.states.get(node);
      states.push({ ...states[states.length - 1], ...event.state });
      this.steps.get(node).push(at);
    }
    if (event.kind === "send") {
      const flight = {
        from: node,
        to: detail.to,
        message: detail.message,
        start: at,
        sent: event.t_ns,
        end: Infinity,
        ended: Infinity,
        lost: false,
      };
      this.flights.push(flight);
      this.open.set(`${node}:${detail.id}`, flight);
    } else if (event.kind === "deliver" || (event.kind === "lost" && "id" in detail && !detail.message)) {
      const key = event.kind === "deliver" ? `${detail.from}:${detail.id}` : `${node}:${detail.id}`;
      const flight = this.open.get(key);
      if (flight) {
        flight.end = at;
        flight.ended = event.t_ns;
        flight.lost = event.kind === "lost";
        this.open.delete(key);
      }
    } else if (event.kind === "lost") {
      this.flights.push({
        from: node,
        to: detail.to,
        message: detail.message,
        start: at,
        sent: event.t_ns,
        end: at,
        ended: event.t_ns,
        lost: true,
      });
    } else if (event.kind === "heal") {
      this.cuts.push([at, new Set((detail.remaining ?? []).flatMap(linksOf))]);
    } else if (event.kind === "cut") {
      this.cuts.push([at, new Set([...this.cutAt(at), ...linksOf(detail)])]);
    }
  }

  get nodes() {
    // A manager's Raft ID depends on the order of joining, so it is neither shown nor sorted by.
    return [...this.states.keys()].sort((a, b) => BY_NAME.compare(this.name(a), this.name(b)));
  }
  // Returns the servers without those that have left the cluster by then.
  nodesAt(at) {
    return this.nodes.filter((node) => !this.lastState(node, at)?.left);
  }
  get tick() {
    return this.meta.tick_ns ?? 1e8;
  }
  unanswered(f, now) {
    return f.ended === Infinity && now - f.sent > 2 * this.tick;
  }
  get last() {
    return this.events.length - 1;
  }
  time(at) {
    return at >= 0 && this.events.length ? this.events[Math.min(at, this.last)].t_ns : 0;
  }
  name(node) {
    return this.meta.names?.[node] ?? `S${node}`;
  }
  state(node, at) {
    const state = this.lastState(node, at);
    return state?.left ? null : state;
  }
  // The same sentence as in trace.py.
  summary(at) {
    const leader = this.leaderAt(at);
    const count = this.membersAt(at).length;
    const quorum = `${count} server${count === 1 ? "" : "s"}; a quorum is ${Math.floor(count / 2) + 1}.`;
    return `${leader ? `${leader} is the leader.` : "There is no leader."} ${quorum}`;
  }
  membersAt(at) {
    return this.nodes.map((node) => ({ node, ...this.state(node, at) })).filter((s) => s.role && !s.removed);
  }
  // Returns the name of the running leader with the highest term, or "".
  leaderAt(at) {
    const leaders = this.membersAt(at).filter((s) => s.up && !s.paused && s.role === "leader");
    return leaders.length ? this.name(leaders.sort((a, b) => b.term - a.term)[0].node) : "";
  }
  lastState(node, at) {
    const position = upTo(this.steps.get(node) ?? [], at);
    return position < 0 ? null : this.states.get(node)[position];
  }
  cutAt(at) {
    return this.cuts[upTo(this.cuts, at, (c) => c[0])][1];
  }
  // Returns whether a cut stops a message, as seen at `at`. TCP may still deliver it after the repair.
  isBlocked({ from, to, end, lost }, at) {
    const link = `${from}:${to}`;
    return end !== Infinity && this.cutAt(end).has(link) ? lost : this.cutAt(at).has(link);
  }
  // Returns the "index:term" of the entries in any log, newest first.
  entriesAt(at) {
    const states = [...this.states.keys()].map((node) => this.state(node, at)).filter(Boolean);
    const entries = states.flatMap(({ first, log }) => log.map((term, offset) => [first + offset, term]));
    entries.sort((a, b) => b[0] - a[0] || b[1] - a[1]);
    return [...new Set(entries.map((entry) => entry.join(":")))];
  }
  describeEntry(key) {
    return `Entry ${key.replace(":", " of term ")}: ${this.entries[key] ?? "not recorded"}`;
  }
  atTime(t) {
    return upTo(this.events, t, (e) => e.t_ns);
  }
  caption(at) {
    if (this.meta.outcome) return this.meta.outcome;
    for (let i = Math.min(at, this.last); i >= 0; i--)
      if (["note", "chaos"].includes(this.events[i].kind)) return this.events[i].detail.text;
    return "";
  }
}

// The same names as in messages.py.
export function messageName(message) {
  const [kind, , , isAccepted, , field] = message;
  if (kind === "Vote") return field ? "PreVote" : "RequestVote";
  if (kind === "Append") return field.length ? "AppendEntries" : "heartbeat";
  if (kind === "VoteReply" || kind === "AppendReply")
    return !isAccepted ? "rejected" : kind === "VoteReply" ? "vote granted" : "success";
  return kind;
}

export const isRoutine = (message) => ["heartbeat", "success"].includes(messageName(message));
