// The SVG markup of the messages in flight on the ring. `places` maps each server to its position.

import { esc, n1 } from "./raftdrawing.js";
import { isRoutine, messageName, upTo } from "./rafttrace.js";
import { serverRadius } from "./server.js";

const FLIGHTS_MAX = 400;
const BEFORE_THE_CUT = 0.42; // the cross is at 0.5

// `buttons` are the positions of the scissors, which are drawn on top.
export function flightsMarkup(moment, places, buttons = []) {
  const { trace, at, isPlaying } = moment;
  const parts = [];
  const labelled = [];
  const deadEnds = new Set(); // what is sent there piles up, so only the newest message is drawn
  const newest = upTo(trace.flights, at, (flight) => flight.start);
  for (let i = newest; i >= 0 && i > newest - FLIGHTS_MAX; i--) {
    const flight = trace.flights[i];
    const arrow = arrowOf(moment, flight, places);
    const isGlance = moment.isPlain && moment.isFollowing; // replies and names would crowd the heartbeats
    if (!arrow || (isGlance && flight.message[0] === "AppendReply")) continue;
    const isDeadEnd = !trace.state(flight.to, at)?.up || trace.isBlocked(flight, at);
    const link = `${flight.from}:${flight.to}`;
    if (deadEnds.has(link)) continue;
    if (isDeadEnd) deadEnds.add(link);
    parts.push(arrowhead(arrow));
    if ((isDeadEnd && isPlaying) || isGlance) continue;
    if (isRoutine(flight.message) && (isPlaying || places.size > 5)) continue;
    if (arrow.name === "lost" && labelled.some(({ name }) => name === "lost")) continue; // they would hide the crosses
    if (labelled.every(({ x, y }) => Math.abs(x - arrow.x) > 108 || Math.abs(y - arrow.y) > 24)) {
      labelled.push(arrow);
    }
  }
  return [...parts, ...labelled.map((arrow) => label(arrow, places, buttons))].join("");
}

// Draws the messages of one step of a replay, each as an arrow from its sender to its receiver.
export function stepMarkup({ step, palette }, places) {
  const lines = [];
  const labels = [];
  for (const { from, to, name, fill, is_lost } of step.arrows) {
    if (!places.has(from) || !places.has(to)) continue;
    const [[x, y], [toX, toY]] = [places.get(from), places.get(to)];
    const [dx, dy] = [toX - x, toY - y];
    const margin = Math.min(0.45, (serverRadius(places.size) + 18) / Math.hypot(dx, dy));
    const at = (share) => ({ x: x + share * dx, y: y + share * dy });
    const [start, end] = [at(margin - 0.02), at(is_lost ? Math.min(0.7, 1 - margin) : 1 - margin)];
    const path = `M${n1(start.x)} ${n1(start.y)}L${n1(end.x)} ${n1(end.y)}`;
    lines.push(`<path class="lkr-arrow" d="${path}" pathLength="1" stroke="${fill}"/>`);
    const cross = `<path d="M${n1(end.x - 7)} ${n1(end.y - 7)}l14 14m0 -14l-14 14" stroke="${palette.failure}" stroke-width="4"/>`;
    const tip = is_lost ? cross : arrowhead({ ...end, degrees: (Math.atan2(dy, dx) * 180) / Math.PI, fill });
    lines.push(`<g class="lkr-tip">${tip}</g>`);
    const middle = at(0.5);
    if (labels.every((other) => Math.abs(other.x - middle.x) > 100 || Math.abs(other.y - middle.y) > 22))
      labels.push({ ...middle, fill, name });
  }
  return [...lines, ...labels.map(({ x, y, fill, name }) => tag(x, y - 10, fill, name))].join("");
}

const isLostAtOnce = (flight) => flight.lost && flight.end === flight.start;

// During playback every message is drawn long enough to be seen, however fast it was.
function minVisibleNs({ trace, isPlaying, isLive, speed }) {
  if (!isPlaying) return 0;
  const seconds = isLive ? Math.max(0.12, Math.min(0.3, trace.tick / 1e9)) : 0.3;
  return seconds * 1e9 * speed;
}

// Returns how far a message has come, from 0 to 1, or null if it is not in flight. A message that was never delivered
// (its receiver is down, or a cut stops it) is drawn for two ticks.
export function progressOf(moment, flight) {
  const { trace, at, time, isPlaying } = moment;
  const isBlocked = trace.isBlocked(flight, at);
  const isStuck = trace.unanswered(flight, time) || (isBlocked && !flight.lost);
  const took = isStuck ? 2 * trace.tick : flight.ended - flight.sent;
  const duration = Math.max(took, minVisibleNs(moment));
  const isFlying = isPlaying || duration === 2 * trace.tick ? time < flight.sent + duration : flight.end > at;
  if (!isFlying && !(isLostAtOnce(flight) && flight.start === at)) return null;
  const age = time - flight.sent;
  const share = duration === Infinity ? 1 - 1 / (1 + age / 2e8) : age / duration;
  if (isLostAtOnce(flight)) return share > 0 ? Math.min(share, BEFORE_THE_CUT) : 0.3;
  return share > 0 ? Math.min(share, isBlocked ? BEFORE_THE_CUT : 1) : 0;
}

function arrowOf(moment, flight, places) {
  const from = places.get(flight.from);
  const to = places.get(flight.to);
  const progress = progressOf(moment, flight);
  if (!from || !to || progress === null) return null;
  const [dx, dy] = [to[0] - from[0], to[1] - from[1]];
  const margin = Math.min(0.5, (serverRadius(places.size) + 16) / Math.hypot(dx, dy));
  const share = margin + (1 - 2 * margin) * progress;
  const isLost = isLostAtOnce(flight) || progress === BEFORE_THE_CUT || (flight.lost && share > 0.8);
  return {
    x: from[0] + share * dx,
    y: from[1] + share * dy,
    degrees: (Math.atan2(dy, dx) * 180) / Math.PI,
    fill: isLost ? moment.palette.failure : moment.palette.messageColour(flight.message),
    name: isLost ? "lost" : messageName(flight.message),
  };
}

function arrowhead({ x, y, degrees, fill }) {
  const transform = `translate(${n1(x)} ${n1(y)}) rotate(${n1(degrees)})`;
  return `<path d="M9 0L-7 8V-8z" fill="${fill}" stroke="var(--back)" transform="${transform}"/>`;
}

// A label lies above its arrowhead, or below it where a server or a button is in the way.
function label({ x, y, fill, name }, places, buttons) {
  const half = halfWidth(name);
  const clearance = (dy) =>
    Math.min(...[...places.values()].map(([sx, sy]) => Math.hypot(Math.max(0, Math.abs(sx - x) - half), sy - y - dy)));
  const isFree = (dy) => buttons.every(([bx, by]) => Math.abs(bx - x) > half + 13 || Math.abs(by - y - dy) > 23);
  const offsets = clearance(-24) >= clearance(24) ? [-24, 24] : [24, -24];
  return tag(x, y + (offsets.find(isFree) ?? offsets[0]) - 10, fill, name);
}

const halfWidth = (name) => 4 * name.length + 7;

function tag(x, top, fill, name) {
  const half = halfWidth(name);
  return (
    `<rect x="${n1(x - half)}" y="${n1(top)}" width="${2 * half}" height="20" rx="7" fill="${fill}"/>` +
    `<text x="${n1(x)}" y="${n1(top + 14)}" font-size="12" text-anchor="middle" class="b" style="fill:#111">${esc(name)}</text>`
  );
}
