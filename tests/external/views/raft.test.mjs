import assert from "node:assert/strict";
import { test } from "node:test";

import { flightsMarkup, progressOf } from "../../../labkit/views/raft/flights.js";
import { Trace } from "../../../labkit/views/raft/rafttrace.js";

const event = (step, kind, fields) => ({ step, kind, t_ns: step * 10, node: 1, state: {}, detail: {}, ...fields });
const piece = (...events) => ({ meta: {}, base: { 1: { term: 1, role: "follower" } }, events });

test("stepping back shows the state of that moment", () => {
  const trace = new Trace(piece(event(1, "tick"), event(2, "tick", { state: { term: 2 } })));
  assert.deepEqual(trace.state(1, 1), { term: 2, role: "follower" });
  assert.deepEqual(trace.state(1, 0), { term: 1, role: "follower" });
  assert.equal(trace.state(2, 1), null);
  assert.deepEqual(
    [9, 10, 19, 20, 99].map((time) => trace.atTime(time)),
    [-1, 0, 0, 1, 1],
  );
});

test("a live trace skips repeated events and refuses a gap", () => {
  const trace = new Trace(piece(event(5, "tick")));
  assert.equal(trace.add(piece(event(5, "tick"), event(6, "tick"))), true);
  assert.equal(trace.add(piece(event(8, "tick"))), false);
  assert.equal(trace.events.length, 2);
});

test("a message is in flight until it is delivered or lost", () => {
  const sends = [1, 2, 3].map((id) => event(id, "send", { detail: { id, to: 2 } }));
  const delivery = event(4, "deliver", { node: 2, detail: { id: 2, from: 1 } });
  const { flights } = new Trace(piece(...sends, delivery, event(5, "lost", { detail: { id: 1 } })));
  assert.deepEqual(
    flights.map(({ ended }) => ended),
    [50, 40, Infinity],
  );
  assert.deepEqual(
    flights.map(({ lost }) => lost),
    [true, false, false],
  );
});

test("partitions add up until the network heals", () => {
  const oneWay = event(1, "cut", { detail: { from: [1], to: [2] } });
  const bothWays = event(2, "cut", { detail: { from: [1], to: [3], both: true } });
  const trace = new Trace(piece(oneWay, bothWays, event(3, "heal")));
  assert.deepEqual(
    [0, 1, 2].map((at) => [...trace.cutAt(at)]),
    [["1:2"], ["1:2", "1:3", "3:1"], []],
  );
});

test("a message never passes a cut, also one that is older than the trace", () => {
  const send = event(1, "send", { detail: { id: 1, to: 2 } });
  const endings = [
    [event(2, "tick")],
    [event(2, "lost", { t_ns: 2e8, detail: { id: 1 } })],
    [event(2, "heal", { t_ns: 3e8 }), event(3, "deliver", { t_ns: 3e8, node: 2, detail: { id: 1, from: 1 } })],
  ];
  for (const ending of endings)
    for (const isPlaying of [true, false]) {
      const trace = new Trace({ ...piece(send, ...ending), cuts: [{ from: [2], to: [1], both: true }] });
      const progress = progressOf({ trace, at: 0, time: 1.9e8, isPlaying, speed: 1 }, trace.flights[0]);
      assert.ok(progress > 0.4 && progress < 0.5, String(progress));
    }
});

test("a server that has left counts only before that", () => {
  const member = { up: true, term: 1, role: "follower" };
  const base = { 1: { ...member, role: "leader" }, 2: member, 3: member };
  const events = [event(1, "tick"), event(2, "remove", { node: 3, state: { left: true } })];
  const trace = new Trace({ meta: {}, base, events });
  assert.deepEqual([trace.nodesAt(0), trace.nodesAt(1), trace.state(3, 1)], [[1, 2, 3], [1, 2], null]);
  assert.equal(trace.summary(1), "S1 is the leader. 2 servers; a quorum is 2.");
});

test("a message's label keeps clear of the scissors on its link", () => {
  const send = event(1, "send", { t_ns: 0, detail: { id: 1, to: 2, message: ["Vote"] } });
  const delivery = event(2, "deliver", { t_ns: 100, node: 2, detail: { id: 1, from: 1 } });
  const trace = new Trace(piece(send, delivery));
  const places = new Map().set(1, [285, 76]).set(2, [498, 188]);
  const [x, y, radius] = [391.5, 132, 12];
  for (let time = 0; time < 100; time++) {
    const markup = flightsMarkup({ trace, at: 0, time, palette: { messageColour: () => "" } }, places, [[x, y]]);
    const [, left, top, width] = markup.match(/<rect x="(.*?)" y="(.*?)" width="(.*?)"/).map(Number);
    assert.ok(left > x + radius || left + width < x - radius || top > y + radius || top + 20 < y - radius, markup);
  }
});
